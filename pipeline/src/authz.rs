//! Authorization: checks a caller's roles and policies, and tracks which records the decision read.

pub(crate) mod consent;
pub(crate) mod context;
pub(crate) mod permit;
pub(crate) mod permit_kinds;
#[cfg(test)]
mod property_tests;
pub(crate) mod rate_limits;
pub(crate) mod reader;
pub(crate) mod resource;
pub(crate) mod system_change;
pub(crate) mod tracking_view;
