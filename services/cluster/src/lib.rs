//! Cluster management: bootstrap, membership, the KEK, the CA, leadership and backups.
//!
//! [`ClusterServices`] combines small services that each own their state. Background work runs in
//! reconciliation loops, which observe the cluster, call a pure function to choose the next step,
//! and execute it. All progress is in the replicated state, so a node may crash at any point.
#![forbid(unsafe_code)]

mod auto_bootstrap;
mod backup;
mod bootstrap;
mod ca;
mod cluster;
mod exposures;
mod formats;
mod handles;
mod kek;
mod leadership;
mod lock;
mod membership;
mod metrics;
mod peer;
mod protocol;
mod recovery_kits;
mod settings;
mod state;
mod status;
#[cfg(test)]
mod test_members;
#[cfg(test)]
mod tests;
mod token_cleanup;
mod wake;

pub use raft_store::{RecoveryPath, Storage, StorageState};

pub use auto_bootstrap::{
    Authorized, Candidate, Expected, Granted, Installation, InstallationStatus, Introduction,
    NoCharter, Outcast, Outcasts, Signed, Step, Stewardship, Takeover, Unattended, Unsigned,
    Volume, installation_token, next,
};
pub use backup::{Archive, Backup, BackupView, Backups, Schedule};
pub use bootstrap::{
    FIRST_NODE, Founded, InitError, Prepared, bootstrap_token, found, found_unattended,
    new_cluster_id, prepare, start,
};
pub use ca::{
    ApiProbe, Authorities, AuthorityView, CertificateOptions, Certificates, Issued, Naming,
};
pub use cluster::{ClusterServices, Options};
pub use exposures::{ExposedVersion, ExposureView, Exposures};
pub use formats::{FormatSwitch, Holdup};
pub use handles::ClusterHandles;
pub use kek::{Kek, KitSummary, Outgoing};
pub use leadership::Leadership;
pub use membership::drain::Leaving;
pub use membership::joining::{
    Admitted, Approvals, JoinError, JoinTokens, NewJoinToken, Newcomer, Progress, join, stranger,
};
pub use membership::members::Members;
pub use membership::operators::{OperatorRotation, OperatorsView};
pub use membership::roster::{Peer, Roster};
pub use metrics::METRICS;
pub use peer::handler::Answering;
pub use peer::identity::SlotIdentity;
pub use protocol::{
    ERRAND_PREFIX, LANE_PREFIX, NodeRecovery, NodeStatus, Phase, Role, Verified, Waits,
};
pub use recovery_kits::{Escrowed, KitView, Kits};
pub use settings::{ClusterSettings, ClusterSettingsPatch, Settings};
pub use state::{Forbidding, WholeState};
pub use status::condition::{Condition, Health, Setting, Steering, Warnings};
pub use status::overview::{ClusterStatus, KekStatus, Overview};
pub use status::poller::NodeView;
