//! Collects the reconciler's input from the replicated state, the HSM slot and the Raft membership.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{
    Cluster, EpochState, Exposure, KekEpoch, KekPolicy, Kit, Member, MembershipState, Succession,
    WrapCounts, view,
};
use model_types::{Epoch, KekId, KitId, NodeId, Time};
use pipeline::{Error, NodeInfo};
use tokio::time::Instant;
use trust::{KitStatement, MemberStatement, TrustRoot};
use wrapping::Unwrapper;

use super::damaged::DamagedVersions;
use super::observed_state::{ObservedState, RaftProgress, VersionCounts};
use super::presence::KekPresence;
use super::rejected_shares::RejectedShares;
use super::verification_cache::VerificationCache;
use super::{outgoing, verified_kits};
use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;

/// Collects the input to the KEK reconciler. Clones share its caches.
#[derive(Clone, Debug)]
pub(crate) struct StateObserver(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    handles: Handles,
    unwrapper: Unwrapper,
    roster: Arc<Roster>,
    damaged: DamagedVersions,
    rejected_shares: RejectedShares,
    presence: KekPresence,
    canary: Mutex<Option<KekId>>,
    members: Mutex<VerificationCache<Member, BTreeMap<NodeId, MemberStatement>>>,
    kits: Mutex<VerificationCache<Kit, BTreeMap<KitId, KitStatement>>>,
}

/// The records that the reconciler needs, from one consistent read of the replicated state.
struct StoredState {
    cluster: Cluster,
    epochs: Vec<KekEpoch>,
    version_counts: BTreeMap<Epoch, VersionCounts>,
    members: Vec<Member>,
    kits: Vec<Kit>,
    escrowed: BTreeSet<KitId>,
    succession: Option<Succession>,
    policy: KekPolicy,
    wraps: WrapCounts,
    now: Time,
    exposures: Vec<Exposure>,
    /// The number of remaining key versions that a lost HSM could unwrap.
    exposed: u64,
}

impl StateObserver {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        roster: Arc<Roster>,
        damaged: DamagedVersions,
        rejected_shares: RejectedShares,
    ) -> Self {
        Self(Arc::new(Inner {
            handles,
            unwrapper,
            roster,
            damaged,
            rejected_shares,
            presence: KekPresence::default(),
            canary: Mutex::default(),
            members: Mutex::new(VerificationCache::new(verify_members)),
            kits: Mutex::new(VerificationCache::new(verified_kits::verify_kits)),
        }))
    }

    /// Collects the reconciler's input. Returns `None` until the cluster is initialized.
    pub(crate) async fn gather(&self) -> Result<Option<ObservedState>, Error> {
        let Some(stored) = self.0.read_state()? else { return Ok(None) };
        let Inner { handles, unwrapper, roster, .. } = &*self.0;
        let slot_healthy = unwrapper.is_healthy();
        let present = self.0.keks_in_slot(&stored.epochs, slot_healthy).await;
        let pinned = roster.pinned();
        let statements = lock(&self.0.members).get(&pinned, &stored.members);
        let alone = roster.peers().len() == 1;
        let is_confirmed = alone || roster.locations().is_own_confirmed();
        let status = handles.replica.status();
        let raft = RaftProgress {
            voters: status.voters.iter().flatten().copied().collect(),
            silent_learners: status
                .learners
                .iter()
                .copied()
                .filter(|node| !handles.replica.is_responding(*node))
                .collect(),
            learners: status.learners,
            joint: status.voters.len() > 1,
            matched: status.replication.unwrap_or_default(),
            committed: status.commit_index,
        };
        let observed = ObservedState {
            me: handles.local.node_id(),
            // A leader of last resort leaves all work to its successor.
            is_leader: handles.local.is_leader()
                && !handles.local.node().is_arbiter()
                && !handles.replica.is_diverged(),
            slot_healthy,
            is_latest_rejected: self
                .0
                .rejected_shares
                .needs_replacement(stored.cluster.latest_epoch),
            cluster: stored.cluster,
            epochs: stored.epochs,
            version_counts: stored.version_counts,
            moved: is_confirmed
                && stored.members.iter().any(|member| has_moved(handles.local.node(), member)),
            members: stored.members,
            statements,
            keks_in_slot: present,
            raft,
            kits: stored.kits.iter().filter_map(verified_kits::kit_id).collect(),
            verified_kits: lock(&self.0.kits).get(&pinned, &stored.kits),
            escrowed: stored.escrowed,
            succession: stored.succession,
            policy: stored.policy,
            wraps: stored.wraps,
            now: stored.now,
            exposures: stored.exposures,
        };
        self.0.publish_slot_state(&observed);
        outgoing::publish_metrics(&observed, stored.exposed);
        Ok(Some(observed))
    }

    /// Records whether this node's HSM holds `kek`. Called after importing or destroying it, to
    /// avoid querying the HSM again.
    pub(crate) fn set_kek_present(&self, kek: KekId, present: bool) {
        self.0.presence.set(kek, present);
    }

    /// Waits up to one second for `done` to hold, since the leader's changes reach this node with a
    /// delay.
    pub(crate) async fn wait_until(
        &self,
        done: impl Fn(&ObservedState) -> bool,
    ) -> Result<(), Error> {
        let deadline = Instant::now() + Duration::from_secs(1);
        while Instant::now() < deadline {
            if self.gather().await?.is_none_or(|observed| done(&observed)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Err(Error::WrongState("the change has not been applied on this node yet".into()))
    }
}

impl Inner {
    /// Reads the replicated state. Returns `None` until the cluster is initialized.
    fn read_state(&self) -> Result<Option<StoredState>, Error> {
        let damaged = self.damaged.all();
        self.handles.local.read(|view| {
            let Some(cluster) = view::cluster(view)? else { return Ok(None) };
            let epochs = view::epochs(view)?;
            let mut version_counts = BTreeMap::new();
            for epoch in epochs.iter().filter(|epoch| epoch.state == EpochState::Draining) {
                version_counts
                    .insert(epoch.epoch, outgoing::count_versions(view, epoch.epoch, &damaged)?);
            }
            let exposures = view::exposures(view)?;
            let mut exposed = 0;
            for exposure in &exposures {
                exposed += view::count_exposed(view, exposure)?;
            }
            Ok(Some(StoredState {
                version_counts,
                members: view::members(view)?,
                kits: view::kits(view)?,
                escrowed: view::escrow(view, cluster.latest_epoch)?.into_keys().collect(),
                succession: view::successions(view)?.pop(),
                policy: view::kek_policy(view)?,
                wraps: view::wraps(view, cluster.active_epoch)?,
                now: view::now(view)?,
                exposures,
                exposed,
                cluster,
                epochs,
            }))
        })
    }

    /// Returns the KEKs in the HSM slot. Results are cached until the slot becomes unhealthy.
    async fn keks_in_slot(&self, epochs: &[KekEpoch], healthy: bool) -> BTreeSet<KekId> {
        if !healthy {
            self.presence.clear();
            return BTreeSet::new();
        }
        for epoch in epochs {
            let query = self.unwrapper.slot().has_kek(hsm::KekId(epoch.kek.0));
            if let Err(error) = self.presence.query_if_unknown(epoch.kek, query).await {
                tracing::debug!(%error, "cannot check whether the HSM slot holds a KEK");
            }
        }
        self.presence.present()
    }

    /// Publishes whether the HSM slot has the required KEKs, gives it their canaries, and points
    /// the HSM health check at the active KEK.
    fn publish_slot_state(&self, observed: &ObservedState) {
        for epoch in observed.required_epochs() {
            self.unwrapper.slot().add_canary(hsm::KekId(epoch.kek.0), epoch.canary.clone());
        }
        self.unwrapper.report_keks(observed.holds_active(), observed.holds_required_keks());
        if let Some(active) = observed.epoch(observed.cluster.active_epoch)
            && observed.keks_in_slot.contains(&active.kek)
        {
            let mut watched = lock(&self.canary);
            if *watched != Some(active.kek) {
                let kek = hsm::KekId(active.kek.0);
                self.unwrapper.slot().set_canary(kek, active.canary.clone());
                *watched = Some(active.kek);
            }
        }
    }
}

/// Returns the statements of the members whose operator signatures are valid.
fn verify_members(pinned: &TrustRoot, members: &[Member]) -> BTreeMap<NodeId, MemberStatement> {
    members
        .iter()
        .filter_map(|member| member.verified(pinned).ok())
        .map(|statement| (statement.node, statement))
        .collect()
}

/// Returns whether `member` is this node's record and has outdated addresses or an outdated zone.
fn has_moved(node: &NodeInfo, member: &Member) -> bool {
    member.node == node.id
        && member.standing != MembershipState::Removed
        && (member.api_address != node.api_address
            || member.peer_address != node.peer_address
            || member.zone != node.zone)
}
