//! The access service on an in-process node: each test sends typed requests and checks the responses.

mod bindings;
mod escalation;
mod analysis;
mod issuer;
mod issuer_checks;
mod namespaces;
mod policies;
mod support;
mod credentials;
