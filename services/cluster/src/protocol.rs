//! The types of the messages that members exchange outside Raft. Their encoding must stay
//! compatible with released versions, so only ever append variants and fields.

mod backup;
mod challenge;
mod delegation;
mod drain;
#[cfg(test)]
mod golden_tests;
mod greeting;
mod joining;
mod location;
mod message;
mod node;
mod rpc;

pub(crate) use backup::BackupStatus;
pub use backup::Verified;
pub(crate) use challenge::Challenge;
pub(crate) use delegation::{Delegation, SignedDelegation};
pub use drain::Waits;
pub(crate) use drain::{Intent, Leave, LeavingAnswer, LeavingErrand};
pub(crate) use greeting::{Greeted, Greeting, Stage};
pub(crate) use joining::{Admission, Apply, Ask, JoinAnswer, JoinRequest, Proof, Vouched};
pub(crate) use location::{Here, Located, ProcessId};
pub use message::LANE_PREFIX;
pub(crate) use message::{Message, Reply, unexpected};
pub use node::{NodeRecovery, NodeStatus, Phase, Role};
pub use rpc::ERRAND_PREFIX;
pub(crate) use rpc::{ConditionErrand, Errand, ScalingErrand, TakeoverErrand, read, reply};
