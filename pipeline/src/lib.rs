//! The request pipeline: authenticate the caller, authorize the request, commit the outcome.
//!
//! Every request starts as a [`RequestContext`]. The pipeline opens one consistent view of the
//! replicated state, authenticates and authorizes the caller on it, and lets the service read what
//! it needs from the same view. The result is a [`Permit`], which is consumed by what it permits.
//!
//! Reads wait for a Raft read barrier. Changes and cryptographic operations use optimistic
//! concurrency control: their log entry carries the decision's read set, the state machine
//! validates it, and [`ConflictRetry`] has the request served again if it is out of date. The
//! result of a cryptographic operation stays inside a [`PendingResult`] until its audit record is committed.
//!
//! [`Pipeline`] lists the capability handles. A service receives only those that it needs.
//!
//! This crate does not depend on `hsm`, `crypto` or any protocol, so it cannot touch key material.
//! No other crate can create a `Permit`.
#![forbid(unsafe_code)]

mod audit;
mod authn;
mod authz;
mod cache;
mod cpu;
mod environment;
mod error;
mod handles;
mod log_time;
mod metrics;
mod node;
mod poll;
mod request;
mod retry;

pub use audit::batch::AuditRecord;
pub use audit::counts::RequestCounters;
pub use audit::pending_result::PendingResult;
pub use audit::plan::AuditKind;
pub use audit::remote::{REMOTE_COMMIT_TIMEOUT, RemoteCommitter, RemoteVerdict};
pub use audit::tagger::Tagger;
pub use authn::authenticator::verify_jwt;
pub use authn::caller::{
    Caller, MACHINE_ISSUER, VerifiedCredential, parse_policy_principal, policy_principal,
};
pub use authn::credential::{Credential, digests, key_fingerprint};
pub use authn::mint::{MintedToken, mint};
pub use authn::observed_groups::ObservedGroups;
pub use authn::signature::{SignatureFailure, SignedRequest};
pub use authz::consent::OperatorConsent;
pub use authz::context::{ApprovalTally, AuthorizationContext, approval_not_found};
pub use authz::permit::Permit;
pub use authz::permit_kinds::*;
pub use authz::resource::{ProtectedResource, key_facts};
#[cfg(feature = "testing")]
pub use authz::system_change::UncheckedChange;
pub use authz::system_change::{
    CreateExpiringSystemKey, CreateSystemKey, ScheduledRotation, SystemChange,
};
pub use cache::key_policy;
pub use cpu::{CpuQueues, StepRunner, spawn_blocking};
pub use environment::{Clock, Entropy, EntropyError, Environment};
pub use error::AcmeProblem;
pub use error::Error;
pub use error::detail::{ErrorDetail, ErrorMessage};
pub use handles::Pipeline;
pub use handles::follower_records::FollowerRecords;
pub use handles::local::{LocalState, active_epoch};
pub use handles::operations::{CryptoOperations, OperationInput};
pub use handles::recorder::{AuditRecorder, RemoteOutcome};
pub use handles::requests::CallerRequests;
pub use handles::requests::commit::SelfServiceChange;
pub use handles::system::SystemChanges;
pub use log_time::{ClockUpdate, LogTime};
pub use metrics::METRICS;
pub use model::EntityKind;
pub use node::{AuditLogOptions, NodeInfo};
pub use policy::{Context, stored_document_problem};
pub use poll::next_poll;
pub use raft_store::{Subscriber, View};
pub use request::approval::{ApprovalDemand, ApprovalProgress, OriginalRequest, PendingApproval};
pub use request::precondition::Precondition;
pub use request::progress::RequestProgress;
pub use request::resolved_key::ResolvedKey;
pub use request::{
    ChangeResponse, IdempotencyKey, Page, ProtocolHints, ReadResponse, RequestAttributes,
    RequestContext, RequestOrigin, RequestTarget, id_to_hex, paginate,
};
pub use retry::{ConflictRetry, RulesLease};
