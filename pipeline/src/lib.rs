//! How a request is decided: who asks, whether they may, on which view, and what is committed.
//!
//! Every verb of the service is the same straight line. It begins with an [`Invocation`]. The
//! [`Lane`] proves that this node leads, opens one view of the state, authenticates and authorizes the
//! caller on it, and lets the verb read its facts from the same view. What comes back is a [`Permit`],
//! which can be spent once, on what it permits.
//!
//! A use of a key needs no such proof beforehand. Its result is [`Held`] until its record is committed, and
//! `apply` has found that all the decision rested on still holds ([`Lane::release`]).
//!
//! Deliberately absent: slots, key bytes and every protocol. This crate can not name `hsm` or
//! `crypto`, and nothing else makes a `Permit` or proposes a change for a caller.
#![forbid(unsafe_code)]

mod authenticate;
mod batch;
mod caller;
mod consent;
mod counts;
mod credential;
mod derived;
mod error;
mod first_token;
mod held;
mod invocation;
mod lane;
#[cfg(test)]
mod laws;
mod log_time;
mod memo;
mod metrics;
mod mint;
mod node;
mod noting;
mod own;
mod permit;
mod precondition;
mod propose;
mod rates;
mod recent;
mod record;
mod release;
mod rights;
mod seams;
mod sight;
mod sightings;
mod site;
mod tagger;
mod trace;
mod turn;
mod uses;

pub use authenticate::verify_jwt;
pub use caller::{Caller, MACHINES, Verified, principal_of};
pub use consent::Consent;
pub use counts::Counts;
pub use credential::{Credential, digests};
pub use error::Error;
pub use held::Held;
pub use invocation::{About, Changed, IdempotencyKey, Invocation, Origin, Page, Place, Seen};
pub use lane::{Lane, active_epoch};
pub use log_time::{Kept, LogTime};
pub use metrics::METRICS;
pub use mint::{Minted, mint};
pub use node::{AuditShape, NodeInfo};
pub use own::Own;
pub use permit::Permit;
pub use policy::Context;
pub use precondition::Precondition;
pub use propose::TRIES;
pub use raft_store::Subscriber;
pub use record::{Ending, Nature};
pub use rights::*;
pub use seams::{Clock, Entropy, NoEntropy, Seams};
pub use sight::Sight;
pub use sightings::Sightings;
pub use site::Site;
pub use tagger::Tagger;
pub use trace::Trace;
pub use turn::Turn;
pub use uses::Asking;
