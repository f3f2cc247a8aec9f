//! Moves KEKs between HSMs: wraps a KEK to a node's RSA public key (its enrolment key), and unwraps
//! KEKs that were wrapped to this node.

use crypto::kek_wrap::{self, OaepHash};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::cipher::oaep;
use super::faults::{classify, classify_decrypt_error, retry_ambiguous};
use super::objects::{TokenObjects, destroy_temporary};
use super::templates::node_key::{self, NodeKeyRole};
use super::templates::optional;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::spki;

/// Wraps a key in this session to an external RSA public key.
pub(super) fn wrap_to(
    raw: &Raw,
    hash: OaepHash,
    recipient: &[u8],
    key: ObjectHandle,
) -> Result<Vec<u8>, Fault> {
    let (modulus, exponent) = spki::rsa_parts(recipient)?;
    let template = node_key::recipient(modulus, exponent);
    let import = |[template]: [Vec<Attribute>; 1]| raw.create_object(&template);
    let destroy = |key| drop(destroy_temporary(raw, key));
    let public = optional::create_with_fallback([&template], import, destroy)?;
    let wrapped = retry_ambiguous(|| raw.wrap_key(&oaep(hash), public, key));
    let _ = destroy_temporary(raw, public);
    wrapped.map_err(|error| classify(&error))
}

/// Parses a wrapped KEK, and calls `open` to unwrap or decrypt it. `open` receives the OAEP
/// mechanism, the handle of the node's RSA private key and the ciphertext.
pub(super) fn open<T>(
    objects: &TokenObjects,
    name: &str,
    share: &[u8],
    open: impl Fn(&Mechanism<'_>, ObjectHandle, &[u8]) -> Result<T, Error>,
) -> Result<T, Fault> {
    let bad = |reason: String| Fault::Permanent(HsmError::BadShare(reason));
    let (hash, ciphertext) = kek_wrap::parse(share).map_err(|error| bad(error.to_string()))?;
    let private = objects.private_key(NodeKeyRole::Enrolment, name)?;
    let attempt =
        || open(&oaep(hash), private, ciphertext).map_err(|error| classify_decrypt_error(&error));
    // Retry once, because HSMs use the same error codes for a bad ciphertext and a transient
    // failure. If the retry fails too, blame the ciphertext: the key lookup above has just shown
    // that the HSM works.
    let result = match attempt() {
        Err(Fault::DecryptFailed(_)) => attempt(),
        first => first,
    };
    match result {
        Err(Fault::DecryptFailed(reason)) => Err(bad(reason)),
        result => result,
    }
}
