//! Types shared by clients, servers and the replicated state: ids, names, limits, algorithms and
//! actions.
//!
//! This crate only defines types and tables. It has no I/O, clock or randomness.
#![forbid(unsafe_code)]

mod access;
mod action;
mod algorithm;
mod attributes;
pub mod aws_specs;
mod certificate;
pub mod host;
mod ids;
pub mod issuer;
mod key;
mod label;
mod lifecycle;
pub mod limits;
mod long_wait;
mod names;
mod network;
mod new_key_context;
mod node_label;
mod retention;
mod salt_length;
mod scheme;
mod sealing;
mod serve_on;
#[cfg(test)]
mod tables;
pub mod text;
mod time;
mod words;
mod xks;

pub use access::approval::ApprovalState;
pub use access::aws_action::AwsAction;
pub use access::effect::Effect;
pub use access::grant::{GrantId, GrantOperation};
pub use access::right::{Right, RightGroup, ScopeLevel};
pub use access::roles::{AuthMethod, MemberRole, Minting, Roles, TokenRole};
pub use access::scope::Scope;
pub use access::source::AccessSource;
pub use action::{Action, ReportCategory, RequestKind, action_label, outcome_label};
pub use algorithm::{Algorithm, Family, Material, Protection, Purpose};
pub use attributes::{LinkKind, UsageMask};
pub use certificate::{
    CA_KEY_PREFIX, CERTIFICATE_NAMES_BYTES_MAX, CERTIFICATE_NAMES_MAX, CertificateNameError,
    CertificateUsage, NameRules, PROFILE_ENTRIES_MAX, PROFILE_TTL_MAX, RevocationReason, Serial,
    SubjectName, SubjectRules, ca_key_name,
};
pub use ids::{
    ApprovalId, BindingId, ClusterId, Epoch, KekId, KeyId, KitId, Lineage, MachineId, NodeId,
    OperationId, Revision, TokenId, Version,
};
pub use key::{Export, KeyDerivation, KeyFinding, KeyOrder, Origin, PlaintextExport};
pub use label::{Label, LabelError};
pub use lifecycle::{KeyUse, Operation, State, StateRule};
pub use long_wait::LongWait;
pub use names::{
    AWS_POLICY_PREFIX, KeyName, KeyNameError, Name, NameError, Namespace, NodeName, NodeNameError,
    is_alias_name,
};
pub use network::{Network, NetworkError};
pub use new_key_context::NewKeyContext;
pub use node_label::NodeLabel;
pub use retention::Retention;
pub use salt_length::SaltLength;
pub use scheme::{CipherMode, Encoding, HashAlgorithm, HashFunction, KeyFormat, Padding, Scheme};
pub use sealing::{migration_info, sealing_info};
pub use serve_on::ServeOn;
pub use time::{Span, Time};
pub use words::UnknownWord;
#[cfg(feature = "openapi")]
#[doc(hidden)]
pub use words::words_schema;
pub use xks::{AccessKeyKind, AwsCaller, XKS_KEYS_MAX, XKS_SERVICE};
