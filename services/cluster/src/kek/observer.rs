//! Collects the reconciler's input from the replicated state, the HSM slot and the Raft membership.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{
    Cluster, EpochState, Exposure, KekEpoch, KekPolicy, Kit, Member, Standing, Succession, Wraps,
    view,
};
use model_types::{Epoch, KekId, KitId, Time};
use pipeline::{Error, NodeInfo};
use tokio::time::Instant;
use wrapping::Unwrapper;

use super::damaged::Damaged;
use super::observed_state::{Facts, Raft, Under};
use super::verified_kits::BelievedKits;
use super::{outgoing, verified_kits};
use crate::formats::Formats;
use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;

/// Collects the input to the KEK reconciler. Clones share its caches.
#[derive(Clone, Debug)]
pub(crate) struct Observer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    handles: Handles,
    unwrapper: Unwrapper,
    roster: Arc<Roster>,
    formats: Formats,
    damaged: Damaged,
    /// Caches whether the HSM slot holds each KEK.
    held: Mutex<BTreeMap<KekId, bool>>,
    canary: Mutex<Option<KekId>>,
    kits: Mutex<BelievedKits>,
}

/// The records that the reconciler needs, from one consistent read of the replicated state.
struct Found {
    cluster: Cluster,
    epochs: Vec<KekEpoch>,
    under: BTreeMap<Epoch, Under>,
    members: Vec<Member>,
    kits: Vec<Kit>,
    escrowed: BTreeSet<KitId>,
    succession: Option<Succession>,
    policy: KekPolicy,
    wraps: Wraps,
    now: Time,
    exposures: Vec<Exposure>,
    /// The number of key versions still exposed by lost HSMs.
    exposed: u64,
}

impl Observer {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        roster: Arc<Roster>,
        formats: Formats,
        damaged: Damaged,
    ) -> Self {
        let (held, canary, kits) = (Mutex::default(), Mutex::default(), Mutex::default());
        Self(Arc::new(Inner { handles, unwrapper, roster, formats, damaged, held, canary, kits }))
    }

    /// Collects the reconciler's input. Returns `None` until the cluster is initialized.
    pub(crate) async fn gather(&self) -> Result<Option<Facts>, Error> {
        let Some(found) = self.0.find()? else { return Ok(None) };
        let Inner { handles, unwrapper, roster, .. } = &*self.0;
        let slot_healthy = unwrapper.is_healthy();
        let held = self.0.held(&found.epochs, slot_healthy).await;
        let pinned = roster.pinned();
        let statements = found
            .members
            .iter()
            .filter_map(|member| member.verified(&pinned).ok())
            .map(|statement| (statement.node, statement))
            .collect();
        let alone = roster.peers().len() == 1;
        let is_confirmed = alone || roster.locations().is_own_confirmed();
        let status = handles.replica.status();
        let raft = Raft {
            voters: status.voters.iter().flatten().copied().collect(),
            learners: status.learners,
            joint: status.voters.len() > 1,
            matched: status.replication.unwrap_or_default(),
            committed: status.commit_index,
        };
        let facts = Facts {
            me: handles.local.node_id(),
            leads: handles.local.is_leader(),
            slot_healthy,
            cluster: found.cluster,
            epochs: found.epochs,
            under: found.under,
            moved: is_confirmed
                && found.members.iter().any(|member| is_elsewhere(handles.local.node(), member)),
            members: found.members,
            statements,
            held,
            raft,
            kits: found.kits.iter().filter_map(verified_kits::kit_id).collect(),
            believed_kits: lock(&self.0.kits).of(&pinned, &found.kits),
            escrowed: found.escrowed,
            formats: self.0.formats.heard(),
            succession: found.succession,
            policy: found.policy,
            wraps: found.wraps,
            now: found.now,
            exposures: found.exposures,
        };
        self.0.keep_watch(&facts);
        outgoing::publish(&facts, found.exposed);
        Ok(Some(facts))
    }

    /// Updates the cache after a KEK was imported or destroyed, to avoid querying the HSM again.
    pub(crate) fn note(&self, kek: KekId, held: bool) {
        lock(&self.0.held).insert(kek, held);
    }

    /// Waits up to one second for `done` to hold, since the leader's changes reach this node with a
    /// delay.
    pub(crate) async fn settled(&self, done: impl Fn(&Facts) -> bool) -> Result<(), Error> {
        let until = Instant::now() + Duration::from_secs(1);
        while Instant::now() < until {
            if self.gather().await?.is_none_or(|facts| done(&facts)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Err(Error::WrongState("the change has not been applied on this node yet".into()))
    }
}

impl Inner {
    /// Reads the replicated state. Returns `None` until the cluster is initialized.
    fn find(&self) -> Result<Option<Found>, Error> {
        let damaged = self.damaged.all();
        self.handles.local.read(|view| {
            let Some(cluster) = view::cluster(view)? else { return Ok(None) };
            let epochs = view::epochs(view)?;
            let mut under = BTreeMap::new();
            for epoch in epochs.iter().filter(|epoch| epoch.state == EpochState::Draining) {
                under.insert(epoch.epoch, outgoing::under(view, epoch.epoch, &damaged)?);
            }
            let exposures = view::exposures(view)?;
            let mut exposed = 0;
            for exposure in &exposures {
                exposed += view::count_exposed(view, exposure)?;
            }
            Ok(Some(Found {
                under,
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
    async fn held(&self, epochs: &[KekEpoch], healthy: bool) -> BTreeSet<KekId> {
        if !healthy {
            lock(&self.held).clear();
        }
        for epoch in epochs {
            let known = lock(&self.held).contains_key(&epoch.kek);
            if !known && healthy {
                match self.unwrapper.slot().holds(hsm::KekId(epoch.kek.0)).await {
                    Ok(held) => drop(lock(&self.held).insert(epoch.kek, held)),
                    Err(error) => {
                        tracing::debug!(%error, "cannot check whether the HSM slot holds a KEK")
                    }
                }
            }
        }
        lock(&self.held).iter().filter(|(_, held)| **held).map(|(kek, _)| *kek).collect()
    }

    /// Publishes whether the HSM slot has the required KEKs, and points the HSM health check at the
    /// active KEK.
    fn keep_watch(&self, facts: &Facts) {
        self.unwrapper.tell(facts.holds_active(), facts.able());
        if let Some(active) = facts.epoch(facts.cluster.active_epoch)
            && facts.held.contains(&active.kek)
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

/// Returns whether `member` is this node's record and has outdated addresses or an outdated zone.
fn is_elsewhere(node: &NodeInfo, member: &Member) -> bool {
    member.node == node.id
        && member.standing != Standing::Removed
        && (member.api_address != node.api_address
            || member.peer_address != node.peer_address
            || member.zone != node.zone)
}
