//! An installation: nodes whose configurations name one another, and which found a cluster, join it and come
//! back to it without a person at hand.
//!
//! What they share is a secret ([`Installation`]). While a cluster runs, [`Unattended`] says whom it admits;
//! [`next`] says what a node does that has no cluster yet.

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
