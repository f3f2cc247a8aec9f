//! Carries requests from a follower to the leader, and responses back.

pub(crate) mod audit_records;
pub(crate) mod encoding;
pub(crate) mod envelope;
pub(crate) mod forwarder;
