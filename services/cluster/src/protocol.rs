//! The types of the messages that members exchange outside Raft. Their encoding must stay
//! compatible with released versions, so only ever append variants and fields.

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

pub(crate) use challenge::Challenge;
pub(crate) use delegation::{Delegation, SignedDelegation};
pub use drain::DrainBlockers;
pub(crate) use drain::{DrainPhase, DrainResponse, DrainRpc, DrainStatus};
pub(crate) use greeting::{BootstrapStage, Greeting, GreetingResponse};
pub(crate) use joining::{
    Admission, ApplyRequest, ChallengeResponse, GrantSignature, JoinDetails, JoinRequest,
    JoinResponse,
};
pub(crate) use location::{AddressAnnouncement, AddressCheck, ProcessId};
pub use message::MESSAGE_PREFIX;
pub(crate) use message::{MemberRequest, MemberResponse, unexpected_response};
pub use node::{NodeRecovery, NodeStatus, Phase, Role};
pub(crate) use rpc::{
    ConditionRpc, DigestReport, PeerRpc, RewrapCheck, ScalingRpc, TakeoverRpc, decode_response,
    encode_response,
};
pub use rpc::{NodeFacts, RPC_PREFIX};
