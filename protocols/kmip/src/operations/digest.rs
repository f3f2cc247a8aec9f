//! The attribute Digest: the SHA-256 of the material that Get returns.
//!
//! A digest can reveal a secret. It lets a reader test guesses of a password, and it is the effective
//! key of an HMAC whose key is longer than a block. So only a client that may Get an object sees it.

use gateway::KeyObject;
use gateway::requests::ShowDigest;
use model_types::Purpose;
use ttlv::enums::{hash, key_format};
use ttlv::tag;

use super::get::public_key_bytes;
use crate::attributes::Attribute;
use crate::attributes::computed::key_format_of;
use crate::failure::{Failure, Reason};
use crate::session::Session;

/// Returns `None` if the client may not see the digest.
pub(super) async fn digest_of(
    session: &Session<'_>,
    object: &KeyObject,
) -> Result<Option<Attribute>, Failure> {
    if !object.may_fetch {
        return Ok(None);
    }
    let key = &object.key;
    let format = match key_format_of(object) {
        key_format::TRANSPARENT_SYMMETRIC_KEY => key_format::RAW,
        format => format,
    };
    let digest = if key.purpose == Purpose::PublicOnly {
        let public_key = public_key_bytes(session, (&key.name, key.algorithm), format).await;
        public_key.map(|bytes| crypto::sha256(&bytes))
    } else {
        let is_traditional = key.algorithm.has_public_key() && format != key_format::PKCS8;
        session.call(&ShowDigest { name: key.name.clone(), is_traditional }).await
    };
    let digest = match digest {
        Ok(digest) => digest,
        // An approval rule can still forbid it. The other attributes do not need the material.
        Err(Failure {
            reason: Reason::PermissionDenied | Reason::HsmUnavailable | Reason::NotBackedUp,
            ..
        }) => return Ok(None),
        Err(failure) => return Err(failure),
    };
    Ok(Some(Attribute::standard(tag::DIGEST.structure([
        tag::HASHING_ALGORITHM.enumeration(hash::SHA256),
        tag::DIGEST_VALUE.bytes(&digest),
        // KMIP 1.1 added this field, but PyKMIP demands it in 1.0 too.
        tag::KEY_FORMAT_TYPE.enumeration(format),
    ]))))
}
