//! What all objects have in common: how long they exist, and how they are found.

use cryptoki::object::{Attribute, ObjectClass};

/// How long an object exists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    /// Until it is destroyed.
    Token,
    /// Until its session ends.
    Session,
}

impl Storage {
    pub(super) fn attribute(self) -> Attribute {
        Attribute::Token(self == Self::Token)
    }
}

/// Finds token objects only: session objects that an epoch left behind are not keys of this node.
pub(crate) fn search(class: ObjectClass, id: Vec<u8>) -> Vec<Attribute> {
    vec![Attribute::Class(class), Attribute::Token(true), Attribute::Id(id)]
}
