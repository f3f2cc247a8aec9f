//! Attributes common to all PKCS#11 objects: their lifetime and their search template.

use cryptoki::object::{Attribute, ObjectClass};

/// The lifetime of a PKCS#11 object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectLifetime {
    /// The object is stored in the token until it is destroyed.
    Token,
    /// The object is destroyed when its session ends.
    Session,
}

impl ObjectLifetime {
    pub(super) fn attribute(self) -> Attribute {
        Attribute::Token(self == Self::Token)
    }
}

/// A search template that matches only persistent objects (`CKA_TOKEN`), so that temporary session
/// objects left over from KEK generation are ignored.
pub(crate) fn search(class: ObjectClass, id: Vec<u8>) -> Vec<Attribute> {
    vec![Attribute::Class(class), Attribute::Token(true), Attribute::Id(id)]
}
