//! Tests against hostile clients, compromised members and leaks of secrets.

pub(crate) mod compromised_member;
pub(crate) mod defaults;
pub(crate) mod kek_extraction;
pub(crate) mod memory;
pub(crate) mod mutations;
pub(crate) mod safeguards;
pub(crate) mod secrets;
pub(crate) mod unauthenticated_clients;
