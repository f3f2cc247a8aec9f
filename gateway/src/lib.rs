//! What every protocol goes through: a typed request is taken to the node that leads, and repeated where
//! that is safe.
//!
//! A door translates one protocol (`api` is the one for HTTP): it parses what came into a [`Request`] and
//! one of the [`asks`], gives both to [`Edge::ask`], and renders the typed answer. What can be asked is one
//! table. Where another node leads, the same typed request is forwarded to it ([`Edge::answer`]).
//!
//! Deliberately absent: every protocol. This crate can not name HTTP or JSON.
#![forbid(unsafe_code)]

mod asked;
pub mod asks;
mod edge;
mod encoding;
mod failures;
mod forwarded;
mod forwarder;
mod metrics;
mod node;
mod older;
mod recipient;
mod refusal;
mod request;
mod screen;
mod search;
mod services;
mod serving;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use cluster_service::{
    Backup, BackupView, ClusterSettings, ClusterSettingsPatch, ClusterStatus, Escrowed,
    ExposedVersion, ExposureView, Forbidding, FormatSwitch, Health, Holdup, InstallationStatus,
    KekStatus, KitSummary, KitView, NewJoinToken, NodeRecovery, NodeStatus, NodeView, Outgoing,
    Phase, RecoveryPath, Role, Storage, StorageState,
};
pub use key_service::{
    AgreeItem, CertificateItem, CsrItem, DecapsulateItem, DecryptItem, DeriveItem, EncryptItem,
    ExportItem, ImportItem, ImportParameters, KeyFilter, MacItem, NewKey, PublicVersion,
    ReencryptItem, Report, SeenKey, SeenVersion, SignItem, Signable, StoredChain, UnwrapItem,
    VerifyItem, VerifyMacItem, WrapItem,
};

pub use access_service::{Recovery, Shown};
pub use asks::kind;
pub use audit_service::{Found, Prune, Reader, Search};
pub use edge::{Edge, Options};
pub use encoding::Encoded;
pub use forwarded::{ASK_PREFIX, serve};
pub use forwarder::{Form, ForwardError, Forwarder};
pub use metrics::METRICS;
pub use node::{Answering, Ask, Kind, Node, Record, Serving};
pub use older::{Failed, Whole};
pub use pipeline::Consent;
pub use recipient::{Recipient, Secret, Used};
pub use refusal::Refusal;
pub use request::{Credential, OlderForm, Reach, Request};
pub use services::Services;
