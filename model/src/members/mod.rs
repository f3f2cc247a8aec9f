//! Members, and the operators who admit them.

mod apply;
mod change;
mod operators;
mod purges;
pub(crate) mod record_keys;
mod state;
mod tolerance;
pub(crate) mod view;

pub use change::{
    MemberChange, MoveMember, NameOperators, PurgeCopies, RecordPurge, RecordStandbyProgress,
    RotateOperators, SetRole, SetStanding,
};
pub use purges::{Purge, PurgeState};
pub use state::{Member, MembershipState};
pub use tolerance::{ToleratedFailures, Voter, critical_zones, has_quorum, tolerated_failures};
