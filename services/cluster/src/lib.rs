//! Cluster management: bootstrap, membership, the KEK, the CA and leadership.
//!
//! [`ClusterServices`] combines small services that each own their state. Background work runs in
//! reconciliation loops, which observe the cluster, call a pure function to choose the next step,
//! and execute it. All progress is in the replicated state, so a node may crash at any point.
#![forbid(unsafe_code)]

// The tests include files of the gateway, which use this name.
#[cfg(test)]
extern crate self as cluster_service;

mod auto_bootstrap;
mod backups;
mod bootstrap;
mod cluster;
mod cluster_ca;
mod divergence;
mod exposures;
mod handles;
mod kek;
mod leadership;
mod lock;
mod membership;
mod metrics;
mod peer;
mod protocol;
mod purge;
mod recovery_kits;
mod settings;
mod state;
mod status;
#[cfg(test)]
mod test_members;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod token_cleanup;
mod upgrade;
mod wake;

pub use raft_store::{DiskStatus, RecoveryPath, StorageState};

pub use auto_bootstrap::{
    AutoAdmission, AutoBootstrap, AutoBootstrapStatus, BootstrapConfigError, BootstrapStep,
    ConnectionInfo, ExpectedMembers, GrantStatus, GreetingServer, OperatorAuthorization,
    OperatorTakeover, RejoinReason, RemovalDetector, TakeoverSignatures, TakeoverStatements,
    TakeoverStatus, VolumeState, next_bootstrap_step,
};
pub use backups::{BackupPeers, Backups};
pub use bootstrap::{
    BootstrapPlan, FIRST_NODE, InitError, NewClusterOptions, PreparedBootstrap, bootstrap_token,
    new_cluster_id, plan_auto_bootstrap, plan_bootstrap, prepare, start,
};
pub use cluster::{ClusterServices, TaskOptions};
pub use cluster_ca::{
    ApiProbe, CaRotation, CertificateManager, CertificateNaming, CertificateOptions, ClusterCaView,
    IssuedCertificate, SignedClientCertificate,
};
pub use exposures::{ExposedVersion, ExposureService, ExposureView};
pub use handles::ClusterHandles;
pub use kek::{KekService, KitSummary, OutgoingEpoch, PendingEpoch};
pub use leadership::Leadership;
pub use membership::drain::DrainCoordinator;
pub use membership::joining::{
    AdmittedNode, JoinApprovals, JoinError, JoinProgress, JoinTokens, JoiningNode, NewJoinToken,
    join, non_member_transport,
};
pub use membership::members::MemberService;
pub use membership::operators::{OperatorRotation, OperatorsView};
pub use membership::roster::{Peer, Roster};
pub use metrics::METRICS;
pub use peer::handler::PeerHandler;
pub use peer::identity::SlotIdentity;
pub use protocol::{
    DrainBlockers, MESSAGE_PREFIX, NodeFacts, NodeRecovery, NodeStatus, Phase, RPC_PREFIX, Role,
};
pub use purge::PurgeService;
pub use recovery_kits::{EscrowedKek, KitView, RecoveryKits};
pub use settings::{ClusterSettings, ClusterSettingsPatch, SettingsService};
pub use state::{StateService, TombstonePage};
pub use status::condition::{NodeCondition, NodeHealth, ReadinessProbes, WarningKind, Warnings};
pub use status::fleet::{Fleet, FleetHealth};
pub use status::overview::{ClusterStatus, KekStatus, StatusService};
pub use status::poller::NodeView;
pub use status::protection::SEALED_PIN_REMARK;
pub use upgrade::{FormatSwitch, Upgrade, UpgradeBlocker};
