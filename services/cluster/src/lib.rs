//! Cluster management: bootstrap, membership, the KEK, the CA, leadership and backups.
//!
//! [`ClusterServices`] combines small services that each own their state. Background work runs in
//! reconciliation loops, which observe the cluster, call a pure function to choose the next step,
//! and execute it. All progress is in the replicated state, so a node may crash at any point.
#![forbid(unsafe_code)]

mod answering;
mod backup;
mod ca;
mod cluster;
mod condition;
mod delegates;
mod expired;
mod exposures;
mod follow_ups;
mod formats;
mod founding;
mod handles;
mod identity;
mod installation;
mod introduction;
mod joining;
mod kek;
mod kits;
mod lag;
mod leadership;
mod leaving;
mod locations;
mod lock;
mod members;
mod messenger;
mod metrics;
mod monitor;
mod operators;
mod outage;
mod overview;
mod protocol;
mod reporter;
mod roster;
mod round_trips;
mod settings;
#[cfg(test)]
mod signed;
mod state;
mod surveyor;
#[cfg(test)]
mod tests;
mod unsigned;
mod wake;
mod whereabouts;

pub use raft_store::{RecoveryPath, Storage, StorageState};

pub use answering::Answering;
pub use backup::{Archive, Backup, BackupView, Backups, Schedule};
pub use ca::{
    ApiProbe, Authorities, AuthorityView, CertificateOptions, Certificates, Issued, Naming,
};
pub use cluster::{ClusterServices, Options};
pub use condition::{Condition, Health, Setting, Steering, Warnings};
pub use exposures::{ExposedVersion, ExposureView, Exposures};
pub use formats::{FormatSwitch, Holdup};
pub use founding::{
    FIRST_NODE, Founded, InitError, Prepared, bootstrap_token, found, found_unattended,
    new_cluster_id, prepare, start,
};
pub use handles::ClusterHandles;
pub use identity::SlotIdentity;
pub use installation::{
    Authorized, Candidate, Expected, Granted, Installation, InstallationStatus, Introduction,
    NoCharter, Outcast, Outcasts, Signed, Step, Stewardship, Takeover, Unattended, Unsigned,
    Volume, installation_token, next,
};
pub use joining::{
    Admitted, Approvals, JoinError, JoinTokens, NewJoinToken, Newcomer, Progress, join, stranger,
};
pub use kek::{Kek, KitSummary, Outgoing};
pub use kits::{Escrowed, KitView, Kits};
pub use leadership::Leadership;
pub use leaving::Leaving;
pub use members::Members;
pub use metrics::METRICS;
pub use operators::{OperatorRotation, OperatorsView};
pub use overview::{ClusterStatus, KekStatus, Overview};
pub use protocol::{
    ERRAND_PREFIX, LANE_PREFIX, NodeRecovery, NodeStatus, Phase, Role, Verified, Waits,
};
pub use roster::{Peer, Roster};
pub use settings::{ClusterSettings, ClusterSettingsPatch, Settings};
pub use state::{Forbidding, WholeState};
pub use surveyor::NodeView;
