//! Derive Key.

use std::num::NonZeroU32;

use crypto::kdf::{Kdf, KdfHash, KdfMethod};
use gateway::requests::DeriveObject;
use gateway::{Derivation, MaterialSource};
use model::Restrictions;
use model_types::limits::{AAD_MAX, OPAQUE_MAX};
use model_types::{Algorithm, LinkKind};
use ttlv::Item;
use ttlv::enums::{derivation, hash, key_format, object_type, secret_type};
use ttlv::tag;

use super::create::{store, symmetric_key};
use super::{Response, identifier, plaintext};
use crate::attributes::computed::properties_of;
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::Session;
use crate::template::{OBJECT, Template};

pub(super) async fn derive_key(session: &mut Session<'_>, payload: &Item) -> Response {
    if payload.all(tag::UNIQUE_IDENTIFIER).count() > 1 {
        return Err(Reason::FeatureNotSupported
            .because("a key can be derived from only one object: send Derivation Data"));
    }
    let base = session.load(payload).await?;
    let Restrictions { is_sensitive, is_unextractable, .. } = properties_of(&base).restrictions;
    let mut template = Template::default();
    template.restrictions =
        Restrictions { is_sensitive, is_unextractable, ..Restrictions::default() };
    template.stored.push(model::Attribute::link(LinkKind::DerivationBase, base.key.id));
    let mut template = template.with(payload, OBJECT)?;
    let new_type = payload.required(tag::OBJECT_TYPE)?;
    let (algorithm, bytes) = match new_type {
        object_type::SYMMETRIC_KEY => symmetric_key(&mut template)?,
        object_type::SECRET_DATA => (Algorithm::Opaque, secret_length(&mut template)?),
        _ => {
            return Err(Reason::InvalidField
                .because("the Object Type must be Symmetric Key or Secret Data"));
        }
    };
    let object = template.finish(new_type, algorithm);
    let kdf = kdf(payload, bytes)?;
    let request = DeriveObject {
        name: base.key.name,
        derivation: Derivation { kdf, export: object.export() },
    };
    let material = plaintext(Some(session.call(&request).await?))?;
    Ok(vec![identifier(store(session, object, MaterialSource::Supplied(material)).await?)])
}

fn secret_length(Template { description, .. }: &mut Template) -> Result<usize, Failure> {
    (description.subtype, description.key_format) =
        (Some(secret_type::SEED), Some(key_format::OPAQUE));
    let bits = description.bits.and_then(|bits| usize::try_from(bits).ok());
    let bytes = bits
        .filter(|bits| bits.is_multiple_of(8))
        .map(|bits| bits / 8)
        .filter(|length| (1..=OPAQUE_MAX).contains(length));
    bytes.ok_or_else(|| {
        Reason::InvalidField.because(format!(
            "the Cryptographic Length must be a multiple of 8, up to {}",
            OPAQUE_MAX * 8
        ))
    })
}

fn kdf(payload: &Item, bytes: usize) -> Result<Kdf, Failure> {
    let bad = |message| Reason::BadParameters.because(message);
    let parameters: &Item = payload.required(tag::DERIVATION_PARAMETERS)?;
    let hash = match parameters
        .required::<&Item>(tag::CRYPTOGRAPHIC_PARAMETERS)?
        .optional(tag::HASHING_ALGORITHM)?
    {
        Some(hash::SHA1) => Some(KdfHash::Sha1),
        Some(hash::SHA256) => Some(KdfHash::Sha256),
        Some(hash::SHA384) => Some(KdfHash::Sha384),
        Some(hash::SHA512) => Some(KdfHash::Sha512),
        Some(_) | None => None,
    };
    let salt = parameters.bytes_or_empty(tag::SALT)?;
    let data = parameters.bytes_or_empty(tag::DERIVATION_DATA)?;
    if salt.len().max(data.len()) > AAD_MAX {
        return Err(Reason::LimitExceeded
            .because(format!("Salt and Derivation Data may have at most {AAD_MAX} bytes")));
    }
    let method = match payload.required(tag::DERIVATION_METHOD)? {
        derivation::PBKDF2 => {
            let count = u32::try_from(parameters.required::<i32>(tag::ITERATION_COUNT)?)
                .ok()
                .and_then(NonZeroU32::new);
            KdfMethod::Pbkdf2 {
                salt,
                iterations: count.ok_or_else(|| bad("the Iteration Count must be at least 1"))?,
            }
        }
        // PyKMIP's server defines the method HMAC as HKDF.
        derivation::HMAC | derivation::HKDF => KdfMethod::Hkdf { salt, info: data },
        derivation::HASH if data.is_empty() => KdfMethod::Hash,
        derivation::HASH => {
            return Err(bad("the method HASH hashes the key, and takes no Derivation Data"));
        }
        derivation::NIST_800_108_COUNTER => KdfMethod::Counter { fixed_input: data },
        _ => {
            return Err(Reason::FeatureNotSupported.because(
                "the Derivation Method must be PBKDF2, HASH, HMAC, HKDF or NIST800-108-C",
            ));
        }
    };
    Ok(Kdf {
        method,
        hash: hash.ok_or_else(|| {
            bad("the Hashing Algorithm must be SHA-1, SHA-256, SHA-384 or SHA-512")
        })?,
        bytes,
    })
}
