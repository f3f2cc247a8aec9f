//! Get: returns an object with its material.

use crypto::key::PublicKey;
use gateway::requests::{FetchObject, ShowPublicKey};
use gateway::{FetchOptions, FetchedMaterial, FetchedObject, KeyReference};
use model::KmipDescription;
use model_types::{Algorithm, Family, Purpose};
use ttlv::Item;
use ttlv::enums::{key_format, object_type};
use ttlv::tag;

use super::{Response, identifier, wrapping};
use crate::algorithms;
use crate::attributes::computed::properties_of;
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::key_block::{self, key_value, unsupported_format};
use crate::session::Session;

pub(super) async fn get(session: &mut Session<'_>, payload: &Item) -> Response {
    key_block::check_uncompressed(payload)?;
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let requested = payload.optional(tag::KEY_FORMAT_TYPE)?;
    let specification = payload.optional(tag::KEY_WRAPPING_SPECIFICATION)?;
    let (description, object) = if key.purpose != Purpose::PublicOnly {
        get_secret(session, &key, requested, specification).await?
    } else if specification.is_none() {
        get_public(session, &key, requested).await?
    } else {
        return Err(Reason::IllegalOperation.because("a public key cannot be wrapped"));
    };
    session.placeholder = Some(key.id);
    Ok(vec![tag::OBJECT_TYPE.enumeration(description.object_type), identifier(key.id), object])
}

async fn get_public(
    session: &Session<'_>,
    key: &KeyReference,
    requested: Option<u32>,
) -> Result<(KmipDescription, Item), Failure> {
    let format = choose_format(key, requested)?;
    let description = properties_of(&session.show(key.name.clone()).await?).description;
    let raw =
        session.call(&ShowPublicKey { name: key.name.clone(), version: None }).await?.value.raw;
    let bytes =
        if format == key_format::X509 { PublicKey::new(key.algorithm, raw).spki() } else { raw };
    Ok((description, key_block::render(&description, format, key_value(&bytes, format), None)?))
}

async fn get_secret(
    session: &mut Session<'_>,
    key: &KeyReference,
    requested: Option<u32>,
    specification: Option<&Item>,
) -> Result<(KmipDescription, Item), Failure> {
    let format = choose_format(key, requested)?;
    let wrapping = match specification {
        Some(_) if format == key_format::TRANSPARENT_SYMMETRIC_KEY => {
            return Err(unsupported_format());
        }
        Some(specification) => Some(wrapping::parse(session, specification).await?),
        None => None,
    };
    let is_ttlv = wrapping.as_ref().is_some_and(|it| it.is_ttlv);
    let is_traditional = key.algorithm.has_public_key() && format != key_format::PKCS8;
    let request =
        FetchObject { name: key.name.clone(), options: FetchOptions { is_traditional, wrapping } };
    let FetchedObject { algorithm, description, material } = session.call(&request).await?;
    let description = description.unwrap_or_else(|| algorithms::describe(algorithm));
    let (value, data) = match material {
        FetchedMaterial::Plain(secret) => (secret.expose(|bytes| key_value(bytes, format)), None),
        FetchedMaterial::Wrapped { ciphertext, iv } => {
            let value = if is_ttlv {
                tag::KEY_VALUE.bytes(&ciphertext)
            } else {
                key_value(&ciphertext, format)
            };
            (value, specification.map(|it| wrapping::describe(it, &iv, is_ttlv, session.version)))
        }
    };
    Ok((description, key_block::render(&description, format, value, data)?))
}

/// Returns the requested format, or else the one that the object was registered in, or else the
/// default for its algorithm.
fn choose_format(key: &KeyReference, requested: Option<u32>) -> Result<u32, Failure> {
    let registered = key.description.and_then(|it| it.key_format);
    let is_symmetric =
        key.description.is_some_and(|it| it.object_type == object_type::SYMMETRIC_KEY);
    let formats: &[u32] = match (key.algorithm.family(), key.purpose == Purpose::PublicOnly) {
        (Family::Rsa, true) => &[key_format::PKCS1, key_format::X509],
        (_, true) => &[key_format::X509, key_format::RAW],
        (Family::Rsa, false) => &[key_format::PKCS1, key_format::PKCS8],
        (Family::Ecdsa, false) => &[key_format::PKCS8, key_format::EC_PRIVATE_KEY],
        _ if key.algorithm.has_public_key() => &[key_format::PKCS8],
        _ if key.algorithm != Algorithm::Opaque || is_symmetric => {
            &[key_format::RAW, key_format::TRANSPARENT_SYMMETRIC_KEY]
        }
        // The cluster does not convert the keys that it cannot use.
        _ => match registered {
            Some(key_format::RAW | key_format::OPAQUE) | None => {
                &[key_format::OPAQUE, key_format::RAW]
            }
            Some(_) => registered.as_slice(),
        },
    };
    match requested {
        Some(format) => formats.contains(&format).then_some(format).ok_or_else(unsupported_format),
        None => Ok(registered.filter(|format| formats.contains(format)).unwrap_or(formats[0])),
    }
}
