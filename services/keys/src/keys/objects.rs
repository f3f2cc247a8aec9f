//! Keys together with their attributes, and the operations on the objects of KMIP clients.

pub(super) mod attributes;
pub(super) mod create;
pub(super) mod derive;
pub(super) mod fetch;
