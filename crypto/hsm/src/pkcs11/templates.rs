//! The attribute templates of all objects in the token.
//!
//! These templates protect the KEK. Weaker ones allow three extraction attacks: decrypting with the
//! enrolment key, unwrapping to a readable key, and wrapping with the KEK.
//!
//! Attributes that a device rejects are omitted where possible (`templates/optional.rs`).

pub(super) mod attack;
pub(super) mod kek;
pub(super) mod node_key;
pub(super) mod object;
pub(super) mod optional;
