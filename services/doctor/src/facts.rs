//! The input of the production checks. It contains no name that the caller may not read.

use model::{BackupRecord, Drill, MembershipState, ToleratedFailures};
use model_types::{MemberRole, Minting, NodeId, Span, Time, TokenId};
use raft_store::StorageState;
use values::KekProtection;

use super::expiry::ExpiringGroup;
use crate::backup::ContinuousView;
use crate::kek::KitSummary;
use crate::protocol::NodeStatus;
use crate::status::overview::ClusterStatus;
use crate::status::poller::NodeView;

/// Increments take seconds, even across a change of leader.
pub(super) const BACKUP_LAG_MAX: Span = Span(60_000);

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent of each other")]
pub(super) struct Facts {
    pub(super) now: Time,
    pub(super) members: Vec<MemberFacts>,
    pub(super) survives: ToleratedFailures,
    pub(super) has_exposed_keys: bool,
    pub(super) kits: Vec<KitSummary>,
    /// When the oldest of `kits` was registered.
    pub(super) first_kit_at: Option<Time>,
    /// The newest complete backup.
    pub(super) backup: Option<BackupRecord>,
    pub(super) backup_interval: Option<Span>,
    pub(super) backup_failure: Option<(NodeId, String)>,
    pub(super) continuous: Option<ContinuousView>,
    pub(super) foreign_backups: Vec<ForeignBackups>,
    pub(super) backup_before_use: bool,
    pub(super) drill: Option<Drill>,
    pub(super) operator_threshold: u16,
    /// `None` if the caller may not read them.
    pub(super) operator_keys: Option<Vec<[u8; 32]>>,
    /// Whether the operator key is the one that an automatic bootstrap generated.
    pub(super) has_generated_operator: bool,
    /// The join token through which the bootstrap secret still admits nodes.
    pub(super) bootstrap_join_token: Option<TokenId>,
    pub(super) bootstrap_token: Option<BootstrapToken>,
    pub(super) has_suspended_credentials: bool,
    pub(super) minting: Minting,
    pub(super) is_development: bool,
    pub(super) has_sink: bool,
    /// An id is `None` if the caller may not read it.
    pub(super) failing_sinks: Vec<Option<String>>,
    pub(super) ca_expires_at: Option<Time>,
    /// A CA is `None` if the caller may not list it.
    pub(super) expiring_cas: Vec<Option<super::authorities::ExpiringCa>>,
    /// The number of CRLs that expire soon, because the leader cannot sign new ones.
    pub(super) expiring_crls: usize,
    /// The number of linked versions that are not destroyed.
    pub(super) linked_versions: usize,
    /// The one node that the CRL's URL in new certificates leads to.
    pub(super) crl_node: Option<String>,
    pub(super) expiring: Vec<ExpiringGroup>,
    /// The number of expiring credentials that are not in `expiring`.
    pub(super) unnamed_expiring: usize,
    /// The destructions and expiries that a restore or recovery has inherited.
    pub(super) pending_erasures: Vec<model::PendingErasure>,
    pub(super) unnamed_erasures: usize,
}

#[derive(Debug, Default)]
pub(super) struct MemberFacts {
    pub(super) id: NodeId,
    pub(super) name: String,
    pub(super) is_voter_without_zone: bool,
    /// The zone in which the member votes. An arbiter votes, and a standby does not.
    pub(super) voting_zone: Option<String>,
    pub(super) is_arbiter: bool,
    /// `None` if the member has no HSM token or did not respond.
    pub(super) protection: Option<KekProtection>,
    /// Why the member did not respond.
    pub(super) silence: Option<String>,
    pub(super) hsm_failure: Option<String>,
    pub(super) is_short_of_space: bool,
    pub(super) warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BootstrapToken {
    /// `None` if the caller may not read it.
    pub(super) id: Option<TokenId>,
    pub(super) is_caller: bool,
}

/// The backups of a predecessor or successor of this cluster in one node's folder.
#[derive(Debug)]
pub(super) struct ForeignBackups {
    pub(super) node: NodeId,
    pub(super) count: u64,
    /// The first few names. Empty if the caller may not read them.
    pub(super) names: Vec<String>,
}

impl Facts {
    /// The continuous backup, if it has the present state. Its time does not show that, because an
    /// idle cluster writes no increments.
    pub(super) fn current_chain(&self) -> Option<&ContinuousView> {
        self.continuous
            .as_ref()
            .filter(|chain| chain.complete_at.is_some() && chain.lag <= BACKUP_LAG_MAX)
    }
}

impl MemberFacts {
    pub(super) fn all(status: &ClusterStatus) -> Vec<Self> {
        let member = |view: &NodeView| {
            let report = view.status.as_ref().filter(|_| view.role != MemberRole::Arbiter);
            Self {
                id: view.node,
                name: view.name.clone(),
                is_voter_without_zone: view.votes && view.zone.is_none(),
                voting_zone: view.zone.clone().filter(|_| view.votes),
                is_arbiter: view.role == MemberRole::Arbiter,
                protection: report.and_then(NodeStatus::protection),
                silence: view.silence.clone(),
                hsm_failure: report.and_then(|report| report.hsm_reason.clone()),
                is_short_of_space: view.storage.is_some_and(|disk| disk.state != StorageState::Ok),
                warnings: status.warnings.get(&view.node).cloned().unwrap_or_default(),
            }
        };
        let present = status.nodes.iter().filter(|view| view.standing != MembershipState::Removed);
        present.map(member).collect()
    }
}
