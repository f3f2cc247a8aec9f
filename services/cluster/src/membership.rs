//! Cluster membership: joining, draining, removal, and the operator signatures that admit members.

pub(crate) mod drain;
pub(crate) mod joining;
pub(crate) mod members;
pub(crate) mod operators;
pub(crate) mod roster;
pub(crate) mod signature_error;
