//! Auto-bootstrap: nodes that list each other in their configuration create, join and rejoin a
//! cluster without an operator.
//!
//! The nodes authenticate with a shared secret ([`Installation`]). [`Unattended`] decides which
//! nodes a running cluster admits, and [`next`] decides what a node without a cluster does.

mod founding;
mod greeting;
mod outcast;
mod scaling;
mod shared;
mod stillborn;
mod takeover;
mod unattended;

pub use founding::{Step, Volume, next};
pub use greeting::Candidate;
pub(crate) use greeting::greeted;
pub use outcast::{Outcast, Outcasts};
pub(crate) use scaling::Scaling;
pub use shared::{Authorized, Expected, Installation, NoCharter, installation_token};
pub use takeover::{Introduction, Signed, Stewardship, Takeover, Unsigned};
pub use unattended::{Granted, InstallationStatus, Unattended};
