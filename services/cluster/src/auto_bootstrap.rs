//! Auto-bootstrap: nodes that list each other in their configuration create, join and rejoin a
//! cluster without an operator.
//!
//! The nodes authenticate with a shared secret ([`AutoBootstrap`]). [`AutoAdmission`] decides which
//! nodes a running cluster admits, and [`next_bootstrap_step`] decides what a node without a cluster does.

mod admission;
mod config;
mod decision;
mod failed_bootstrap;
mod greeting;
mod removal;
mod scaling;
mod takeover;

pub use admission::{AutoAdmission, AutoBootstrapStatus, GrantStatus};
pub use config::{AutoBootstrap, BootstrapConfigError, ExpectedMembers, OperatorAuthorization};
pub use decision::{BootstrapStep, VolumeState, next_bootstrap_step};
pub use greeting::GreetingServer;
pub(crate) use greeting::handle_greeting;
pub use removal::{RejoinReason, RemovalDetector};
pub(crate) use scaling::ScaleDown;
pub use takeover::{
    ConnectionInfo, OperatorTakeover, TakeoverSignatures, TakeoverStatements, TakeoverStatus,
};
