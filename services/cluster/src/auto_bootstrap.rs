//! Auto-bootstrap: nodes that list each other in their configuration create, join and rejoin a
//! cluster without an operator.
//!
//! The nodes authenticate with a shared secret ([`Installation`]). [`Unattended`] decides which
//! nodes a running cluster admits, and [`next`] decides what a node without a cluster does.

mod admission;
mod config;
mod decision;
mod failed_bootstrap;
mod greeting;
mod removal;
mod scaling;
mod takeover;

pub use admission::{Granted, InstallationStatus, Unattended};
pub use config::{Authorized, Expected, Installation, NoCharter, installation_token};
pub use decision::{Step, Volume, next};
pub use greeting::Candidate;
pub(crate) use greeting::greeted;
pub use removal::{Outcast, Outcasts};
pub(crate) use scaling::Scaling;
pub use takeover::{Introduction, Signed, Stewardship, Takeover, Unsigned};
