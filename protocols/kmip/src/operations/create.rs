//! Create, Create Key Pair, Re-key and Re-key Key Pair: the operations that generate keys.

use std::time::Duration;

use gateway::requests::CreateObject;
use gateway::{KeyObject, MaterialSource, ObjectTemplate};
use model::AttributeValue;
use model_types::{Algorithm, Family, KeyId, LinkKind, Span, Time};
use ttlv::Item;
use ttlv::enums::object_type;
use ttlv::tag;

use super::{Response, identifier};
use crate::algorithms;
use crate::attributes::computed::properties_of;
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::{Session, unexpected};
use crate::template::{COMMON, OBJECT, PRIVATE, PUBLIC, Template};

pub(super) async fn create(session: &mut Session<'_>, payload: &Item) -> Response {
    if payload.required::<u32>(tag::OBJECT_TYPE)? != object_type::SYMMETRIC_KEY {
        return Err(Reason::InvalidField
            .because("the Object Type must be Symmetric Key: use Register for other objects"));
    }
    let id = generate_symmetric(session, Template::parse(payload, OBJECT)?).await?;
    Ok(vec![tag::OBJECT_TYPE.enumeration(object_type::SYMMETRIC_KEY), identifier(id)])
}

pub(super) async fn rekey(session: &mut Session<'_>, payload: &Item) -> Response {
    let old = session.load(payload).await?;
    let template = replacement(&old, object_type::SYMMETRIC_KEY, payload, session.now())?
        .with(payload, OBJECT)?;
    Ok(vec![identifier(generate_symmetric(session, template).await?)])
}

pub(super) async fn create_key_pair(session: &mut Session<'_>, payload: &Item) -> Response {
    let private = Template::parse(payload, COMMON)?;
    // Names are unique, so a common one goes to the private key alone.
    let mut public = private.clone();
    public.stored.retain(|attribute| !attribute.is_name());
    let private = private.with(payload, PRIVATE)?;
    let public = public.with(payload, PUBLIC)?;
    let curve = private.curve.or(public.curve);
    let number = private.description.algorithm.or(public.description.algorithm);
    let algorithm = number.and_then(|number| {
        algorithms::asymmetric(number, private.description.bits.or(public.description.bits), curve)
    });
    let algorithm = algorithm.ok_or_else(|| {
        Reason::InvalidField.because("a key pair must be RSA with 2048, 3072 or 4096 bits, EC on P-256, P-384, P-521 or secp256k1, or Ed25519")
    })?;
    generate_pair(session, algorithm, number, [private, public]).await
}

pub(super) async fn rekey_key_pair(session: &mut Session<'_>, payload: &Item) -> Response {
    let found = session.find(payload, tag::PRIVATE_KEY_UNIQUE_IDENTIFIER).await?;
    let old = session.show(found.name).await?;
    let now = session.now();
    let private = replacement(&old, object_type::PRIVATE_KEY, payload, now)?
        .with(payload, COMMON)?
        .with(payload, PRIVATE)?;
    let linked = old.stored.attributes.iter().find_map(|attribute| match &attribute.value {
        AttributeValue::Link(LinkKind::PublicKey, target) => Some(KeyId::parse_any(target)),
        AttributeValue::Link(..) | AttributeValue::Text(_) | AttributeValue::Binary(_) => None,
    });
    let linked = linked.ok_or_else(|| {
        Reason::IllegalOperation.because("the private key has no Link to its public key")
    })?;
    let found_public = session.find_id(linked).await?;
    let old_public = session.show(found_public.name).await?;
    let public = replacement(&old_public, object_type::PUBLIC_KEY, payload, now)?
        .with(payload, COMMON)?
        .with(payload, PUBLIC)?;
    generate_pair(session, old.key.algorithm, private.description.algorithm, [private, public])
        .await
}

/// The template for the key that replaces `old`, which must have this object type.
fn replacement(
    old: &KeyObject,
    expected_type: u32,
    payload: &Item,
    now: Time,
) -> Result<Template, Failure> {
    let is_generated_here = old.key.traits.is_kmip_object && old.key.algorithm != Algorithm::Opaque;
    if !is_generated_here || properties_of(old).description.object_type != expected_type {
        let message = "only keys that a KMIP client could create can be replaced: symmetric ones with Re-key, and pairs with Re-key Key Pair";
        return Err(Reason::IllegalOperation.because(message));
    }
    let offset = payload.optional::<Duration>(tag::OFFSET)?;
    Ok(Template::replacing(old, offset.map(|offset| now.plus(Span(offset.as_secs() * 1000))), now))
}

/// The algorithm of the symmetric key that `template` describes, and its length in bytes.
pub(super) fn symmetric_key(template: &mut Template) -> Result<(Algorithm, usize), Failure> {
    let description = &mut template.description;
    let algorithm =
        description.algorithm.and_then(|number| algorithms::symmetric(number, description.bits));
    let invalid = || {
        Reason::InvalidField.because("a symmetric key must be AES with 128, 192 or 256 bits, or HMAC with SHA-2 and 128 to 8192 bits")
    };
    let algorithm = algorithm.ok_or_else(invalid)?;
    let bits = *description.bits.get_or_insert(i32::from(algorithm.material().bytes) * 8);
    let bits = usize::try_from(bits)
        .ok()
        .filter(|bits| bits.is_multiple_of(8) && (128..=8192).contains(bits));
    Ok((algorithm, bits.ok_or_else(invalid)? / 8))
}

async fn generate_symmetric(
    session: &mut Session<'_>,
    mut template: Template,
) -> Result<KeyId, Failure> {
    let (algorithm, bytes) = symmetric_key(&mut template)?;
    let has_other_length =
        algorithm.family() == Family::Hmac && bytes != usize::from(algorithm.material().bytes);
    let material =
        if has_other_length { MaterialSource::Random(bytes) } else { MaterialSource::Generated };
    store(session, template.finish(object_type::SYMMETRIC_KEY, algorithm), material).await
}

/// `number` is the client's name for the algorithm, which can be EC as well as ECDSA.
async fn generate_pair(
    session: &mut Session<'_>,
    algorithm: Algorithm,
    number: Option<u32>,
    mut templates: [Template; 2],
) -> Response {
    for Template { description, .. } in &mut templates {
        (description.algorithm, description.bits) = (number, algorithms::describe(algorithm).bits);
    }
    let [private, public] = templates;
    let object = private.finish(object_type::PRIVATE_KEY, algorithm);
    let public = public.finish(object_type::PUBLIC_KEY, algorithm);
    let request =
        CreateObject { object, public: Some(public), material: MaterialSource::Generated };
    let (private, public) = session.call(&request).await?.value;
    session.placeholder = Some(private);
    Ok(vec![
        tag::PRIVATE_KEY_UNIQUE_IDENTIFIER.text(private.to_uuid()),
        tag::PUBLIC_KEY_UNIQUE_IDENTIFIER.text(public.ok_or_else(unexpected)?.to_uuid()),
    ])
}

/// Creates one object, and puts its id in the ID Placeholder.
pub(super) async fn store(
    session: &mut Session<'_>,
    object: ObjectTemplate,
    material: MaterialSource,
) -> Result<KeyId, Failure> {
    let (id, _) = session.call(&CreateObject { object, public: None, material }).await?.value;
    Ok(*session.placeholder.insert(id))
}
