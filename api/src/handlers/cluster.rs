//! Handlers for `/v1/cluster`.

pub(crate) mod backup;
pub(crate) mod kits;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod settings;
pub(crate) mod status;
