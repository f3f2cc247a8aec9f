//! The attribute templates of all objects in the token.
//!
//! The protection of the KEK rests on them. With weaker templates it was extracted in three ways:
//! by an enrolment key that decrypts, by an unwrap that asks for a readable key, and by a KEK that
//! wraps.
//!
//! Attributes that a device refuses are left out where that is possible (`templates/optional.rs`).

pub(super) mod attack;
pub(super) mod kek;
pub(super) mod node_key;
pub(super) mod object;
pub(super) mod optional;
