//! Templates for the attacks that `enforcement.rs` tries on the device.

use cryptoki::object::{Attribute, KeyType, ObjectClass};
use cryptoki::types::Ulong;

/// The key that is attacked. It protects nothing.
pub(crate) fn throwaway() -> Vec<Attribute> {
    vec![
        Attribute::ValueLen(Ulong::new(32)),
        Attribute::Token(false),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(true),
    ]
}

/// An unwrapped key that stays secret, and could be wrapped to somebody else.
pub(crate) fn exportable() -> Vec<Attribute> {
    unwrapped(true)
}

/// An unwrapped key that could be read, or wrapped again. The unwrap template of the enrolment key
/// has to prevent it.
pub(crate) fn readable() -> Vec<Attribute> {
    unwrapped(false)
}

fn unwrapped(is_sensitive: bool) -> Vec<Attribute> {
    vec![
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::Token(false),
        Attribute::Private(true),
        Attribute::Sensitive(is_sensitive),
        Attribute::Extractable(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
    ]
}
