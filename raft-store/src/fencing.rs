//! Protects Raft from members that have lost votes or log entries, or that send invalid messages.

pub(crate) mod durable_state;
pub(crate) mod fence;
pub(crate) mod invalid_messages;
pub(crate) mod promises;
pub(crate) mod resync;
pub(crate) mod validation;
