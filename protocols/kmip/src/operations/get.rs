//! Get: returns an object with its material.

use crypto::key::PublicKey;
use gateway::requests::{FetchObject, ShowPublicKey};
use gateway::{FetchOptions, FetchedMaterial, FetchedObject, KeyReference};
use model::KmipDescription;
use model_types::{Algorithm, KeyName, Purpose};
use ttlv::Item;
use ttlv::enums::key_format;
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
    let bytes = public_key_bytes(session, (&key.name, key.algorithm), format).await?;
    Ok((description, key_block::render(&description, format, key_value(&bytes, format), None)?))
}

pub(super) async fn public_key_bytes(
    session: &Session<'_>,
    (name, algorithm): (&KeyName, Algorithm),
    format: u32,
) -> Result<Vec<u8>, Failure> {
    let raw = session.call(&ShowPublicKey { name: name.clone(), version: None }).await?.value.raw;
    Ok(if format == key_format::X509 { PublicKey::new(algorithm, raw).spki() } else { raw })
}

async fn get_secret(
    session: &mut Session<'_>,
    key: &KeyReference,
    requested: Option<u32>,
    specification: Option<&Item>,
) -> Result<(KmipDescription, Item), Failure> {
    let mut format = choose_format(key, requested)?;
    // A transparent key is a structure, which cannot be wrapped.
    if specification.is_some()
        && requested.is_none()
        && format == key_format::TRANSPARENT_SYMMETRIC_KEY
    {
        format = key_format::RAW;
    }
    let wrapping = match specification {
        Some(_) if format >= key_format::TRANSPARENT_SYMMETRIC_KEY => {
            return Err(unsupported_format());
        }
        Some(specification) => Some(wrapping::parse(session, specification).await?),
        None => None,
    };
    let is_ttlv = wrapping.as_ref().is_some_and(|wrapping| wrapping.is_ttlv);
    let is_traditional = key.algorithm.has_public_key() && format != key_format::PKCS8;
    let request =
        FetchObject { name: key.name.clone(), options: FetchOptions { is_traditional, wrapping } };
    let FetchedObject { algorithm, description, material } = session.call(&request).await?;
    let description = description.unwrap_or_else(|| algorithms::describe(algorithm));
    // To save a read, the description of an AES or HMAC key is not known before this point.
    if requested.is_none() && specification.is_none() {
        format = key_block::formats(algorithm, key.purpose, Some(description))[0];
    }
    let (value, data) = match material {
        FetchedMaterial::Plain(secret) => (secret.expose(|bytes| key_value(bytes, format)), None),
        FetchedMaterial::Wrapped { ciphertext, iv } => {
            let value = if is_ttlv {
                tag::KEY_VALUE.bytes(&ciphertext)
            } else {
                key_value(&ciphertext, format)
            };
            (
                value,
                specification.map(|specification| {
                    wrapping::describe(specification, &iv, is_ttlv, session.version)
                }),
            )
        }
    };
    Ok((description, key_block::render(&description, format, value, data)?))
}

fn choose_format(key: &KeyReference, requested: Option<u32>) -> Result<u32, Failure> {
    let formats = key_block::formats(key.algorithm, key.purpose, key.description);
    let format = requested.unwrap_or(formats[0]);
    formats.contains(&format).then_some(format).ok_or_else(unsupported_format)
}
