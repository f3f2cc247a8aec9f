//! Templates for the attacks that `enforcement.rs` tries on the device.

use cryptoki::object::{Attribute, KeyType, ObjectClass};
use cryptoki::types::Ulong;

/// The template of a throwaway key that serves as the target of the test attacks.
pub(crate) fn throwaway() -> Vec<Attribute> {
    vec![
        Attribute::ValueLen(Ulong::new(32)),
        Attribute::Token(false),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(true),
    ]
}

/// The template of an unwrapped key that is unreadable but can be exported by wrapping it again.
pub(crate) fn exportable() -> Vec<Attribute> {
    unwrapped(true)
}

/// The attributes that an attacker would request to unwrap a KEK into a readable key. A secure HSM
/// rejects them, because they violate the unwrapping key's `CKA_UNWRAP_TEMPLATE`.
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
