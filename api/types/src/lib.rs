//! The requests, responses and error codes of the REST API.
//!
//! These types only parse and serialize. Limits that depend on a setting are checked by the crate
//! that owns the setting. Doc comments appear in the OpenAPI document, so notes for maintainers
//! belong in plain comments.
//!
//! Requests reject unknown fields. Responses ignore unknown fields and read new enum values as
//! `Unknown`, so that an older client works with a newer server.

#![forbid(unsafe_code)]

mod agreement;
mod audit_log;
mod auth;
mod backup;
mod binding;
pub mod body;
mod ca;
mod certificate;
mod cluster;
mod distinct;
mod either;
mod explain;
mod exposure;
mod extended;
mod format;
mod installation;
mod issuer;
mod join;
mod join_token;
mod kek;
mod key;
mod kit;
mod lifecycle;
mod machine;
mod namespace;
mod node;
mod operation;
mod operators;
mod page;
mod policy;
mod problem;
pub mod recipient;
mod remains;
mod settings;
mod signing;
mod sink;
mod succession;
mod system;
mod token;
mod transfer;
mod witness;

pub use agreement::*;
pub use audit_log::*;
pub use auth::*;
pub use backup::{BackupStatus, MakeBackup, Tombstone, TombstoneState, Tombstones};
pub use binding::*;
pub use ca::{ClusterCa, RotateCa};
pub use certificate::*;
pub use cluster::{ClusterStatus, KeyToRotate, Snapshot, Survives, TransferLeader};
pub use explain::*;
pub use exposure::{ExposedVersion, ExposedVersions, Exposure};
pub use extended::{Extended, Extension};
pub use format::{FormatSwitch, FormatWait, FormatWaitReason};
pub use installation::{Installation, InstallationGrant};
pub use issuer::*;
pub use join::{Approve, Join, Joins};
pub use join_token::{CreateJoinToken, GrantJoins, JoinToken, JoinTokenStatus, JoinTokens};
pub use kek::{Kek, KekState, OutgoingEpoch};
pub use key::{
    CreateKey, Key, KeyState, Keys, Rotation, RotationPatch, RotationRequest, ScheduleDestruction,
    UpdateKey, Version, VersionState, Versions,
};
pub use kit::{Escrow, PinRecoveryKit, RecoveryKit, RecoveryKitStatus, RecoveryKits};
pub use lifecycle::*;
pub use machine::*;
pub use model_types::issuer::{IssuerKind, JwtAlgorithm, SubjectSource, SubjectType};
pub use model_types::limits::{
    AAD_MAX, BATCH_MAX, BODY_MAX, CIPHERTEXTS_BODY_MAX, PAGE_SIZE_MAX, PLAINTEXT_MAX, RANDOM_MAX,
};
pub use model_types::{
    Algorithm, AuthMethod, Encoding, Export, HashAlgorithm, KeyFormat, KeyOrder, MemberRole,
    Minting, Origin, Protection, Purpose, Scheme, TokenRole, UnknownWord,
};
pub use namespace::*;
pub use node::{NodeHsm, NodeLeaving, NodeRecovery, NodeStatus, RecoveryPath, StateDigest};
pub use operation::{
    Answer, Ciphertext, DataKey, DataKeyRequest, Decrypt, DryRun, Encrypt, Input, Items, Outcome,
    Plaintext, Random, RandomRequest, Reencrypt,
};
pub use operators::{ClusterOperators, RotateOperators};
pub use page::{Consistency, ListKeys, PAGE_SIZE_DEFAULT, Page};
pub use policy::*;
pub use problem::{Code, Problem};
pub use remains::{LastDestruction, Remains};
pub use settings::{Settings, SettingsPatch};
pub use signing::*;
pub use sink::*;
pub use succession::{Succession, SuccessionCause};
pub use system::{
    Health, HsmKind, HsmSlot, HsmState, Live, Phase, Ready, Role, Settled, Storage, StorageState,
};
pub use token::*;
pub use transfer::*;
pub use values::{
    AuditAnchor, AuditEntry, AuditKey, Bytes64, JSON_LINES, LoginMethod, NamespaceState, NotBase64,
    Patch, SecretBase64, SecretText, SinkKind, Span, SpanError, SyslogFraming, Time, TimeError,
    TokenKind, TokenParent, Word,
};
pub use witness::*;

/// Names of the headers that the API reads and writes, in lower case as HTTP/2 requires.
pub mod header {
    pub const AUDIT: &str = "x-strongroom-audit";
    pub const INDEX: &str = "x-strongroom-index";
    pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
    pub const IDEMPOTENT_REPLAYED: &str = "idempotent-replayed";
    pub const NODE: &str = "x-strongroom-node";
    pub const NO_FORWARD: &str = "x-strongroom-no-forward";
    pub const REQUEST_ID: &str = "x-request-id";
}

/// The media type of a backup.
pub const OCTETS: &str = "application/octet-stream";

/// The media type of a [`Problem`].
pub const PROBLEM_JSON: &str = "application/problem+json";

/// The id that the cluster assigned to a node. Ids are never reused.
pub type NodeId = u64;
