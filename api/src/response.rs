//! Renders typed responses as JSON and HTTP.

pub(crate) mod json;
pub(crate) mod jwk;
pub(crate) mod node_names;
pub(crate) mod render;
pub(crate) mod reply;
