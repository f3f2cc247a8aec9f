//! Commands that administer the cluster: members, operators, the KEK and settings.

pub(crate) mod cluster;
pub(crate) mod enrolment;
pub(crate) mod grant;
pub(crate) mod kek;
pub(crate) mod node;
pub(crate) mod operators;
pub(crate) mod operators_pem;
pub(crate) mod overview;
pub(crate) mod quorum;
pub(crate) mod removal;
pub(crate) mod roles;
pub(crate) mod settings;
pub(crate) mod snapshot;
