//! Wrapping a KEK to the enrolment key of a slot, and using the own enrolment key on a share.

use crypto::share::{self, Hash};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::cipher::oaep;
use super::faults::{classify, suspect};
use super::objects::Objects;
use super::templates::node_key::{self, Role};
use super::templates::optional;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::spki;

/// Wraps a key of this session to a public key that is not in this device.
pub(super) fn wrap_to(
    raw: &Raw,
    hash: Hash,
    recipient: &[u8],
    key: ObjectHandle,
) -> Result<Vec<u8>, Fault> {
    let (modulus, exponent) = spki::rsa_parts(recipient)?;
    let template = node_key::recipient(modulus, exponent);
    let import = |[template]: [Vec<Attribute>; 1]| raw.create_object(&template);
    let destroy = |key| drop(raw.destroy_object(key));
    let public = optional::make([&template], import, destroy)?;
    let wrapped = raw.wrap_key(&oaep(hash), public, key);
    let _ = raw.destroy_object(public);
    wrapped.map_err(|error| classify(&error))
}

/// Calls `open` with the mechanism, the enrolment key and the ciphertext of a share: to unwrap the
/// share, or to decrypt it.
pub(super) fn open<T>(
    objects: &Objects,
    name: &str,
    share: &[u8],
    open: impl Fn(&Mechanism<'_>, ObjectHandle, &[u8]) -> Result<T, Error>,
) -> Result<T, Fault> {
    let bad = |what: String| Fault::Final(HsmError::BadShare(what));
    let (hash, ciphertext) = share::parse(share).map_err(|error| bad(error.to_string()))?;
    let private = objects.private_key(Role::Enrolment, name)?;
    let attempt = || open(&oaep(hash), private, ciphertext).map_err(|error| suspect(&error));
    // A device reports a bad share and a failure of its own with the same codes. The enrolment key
    // was found just now, so a share that fails twice is bad.
    let opened = match attempt() {
        Err(Fault::Suspect(_)) => attempt(),
        first => first,
    };
    match opened {
        Err(Fault::Suspect(what)) => Err(bad(what)),
        opened => opened,
    }
}
