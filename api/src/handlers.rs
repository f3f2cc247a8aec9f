//! One handler per route. Each builds a typed request, dispatches it and renders the response.

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod authorities;
pub(crate) mod cluster;
pub(crate) mod keys;
pub(crate) mod sys;
