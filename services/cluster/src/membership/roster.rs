//! The roster: the members that this node trusts, and their addresses.
//!
//! Members come from three sources, all verified against the pinned operator keys:
//!
//! - The replicated state.
//! - *Seeds*: the members that this node last knew or was given when it joined. They apply until
//!   the state contains this node, for example while it is new or after its state was lost.
//! - *Introduced* members, whose signed statements arrived ahead of the log. A node that was
//!   offline needs them to accept the log from a leader that joined in the meantime.
//!
//! Removed members are always excluded. So are members of a cluster that this one was restored
//! from: their signatures are still valid, but their node IDs are below those of this cluster.

mod snapshot;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use model::{Member, MembershipState, view};
use model_types::{Lineage, NodeId, NodeLabel, Time};
use pipeline::Error;
use raft_store::StateReader;
use trust::{OperatorsLink, TrustRoot};

pub use self::snapshot::Peer;
use self::snapshot::{RosterSnapshot, RosterSources, StoredMembers};
use crate::peer::delegates::DelegateKeys;
use crate::peer::locations::DiscoveredAddresses;
use crate::protocol::{AddressAnnouncement, SignedDelegation};

/// The members that this node trusts. Consulted on every peer handshake and request.
#[derive(Debug)]
pub struct Roster {
    state: OnceLock<StateReader>,
    snapshot: RwLock<Arc<RosterSnapshot>>,
    /// The applied log index at which the cached members were last refreshed.
    refreshed_index: AtomicU64,
    /// Configured peer addresses, by member name, that override those in the replicated state.
    address_overrides: BTreeMap<String, String>,
    delegates: DelegateKeys,
    locations: DiscoveredAddresses,
}

impl Roster {
    /// Creates a roster. `seeds` are the members that this node last knew or was given when it
    /// joined. Their operator signatures are verified like any others.
    pub fn new(me: NodeId, pinned: TrustRoot, seeds: Vec<Member>) -> Self {
        let pinned = Arc::new(pinned);
        let introduced = BTreeMap::new();
        let stored = StoredMembers::default();
        Self {
            state: OnceLock::new(),
            snapshot: RwLock::new(Arc::new(
                RosterSources { me, pinned, seeds, introduced, stored }.into(),
            )),
            refreshed_index: AtomicU64::new(u64::MAX),
            address_overrides: BTreeMap::new(),
            delegates: DelegateKeys::default(),
            locations: DiscoveredAddresses::default(),
        }
    }

    pub(crate) fn locations(&self) -> &DiscoveredAddresses {
        &self.locations
    }

    /// Records a member's announced address after it has been verified.
    pub(crate) fn record_address(&self, node: NodeId, announcement: AddressAnnouncement) {
        let stored =
            self.snapshot(|snapshot| Some(snapshot.peers.get(&node)?.peer_address.clone()));
        if let Some(stored) = stored {
            self.locations.record(node, announcement, stored);
        }
    }

    /// If this node has address overrides, returns the verified addresses that are not committed yet.
    pub(crate) fn announcements_to_relay(&self) -> Vec<AddressAnnouncement> {
        if self.address_overrides.is_empty() {
            return Vec::new();
        }
        self.snapshot(|snapshot| {
            let peers = snapshot.peers.iter();
            peers
                .filter_map(|(node, peer)| self.locations.uncommitted(*node, &peer.peer_address))
                .collect()
        })
    }

    pub(crate) fn delegates(&self) -> &DelegateKeys {
        &self.delegates
    }

    /// Verifies and stores the public half of the fallback key with which a member authenticates
    /// while its HSM is unavailable.
    pub(crate) fn accept_delegation(
        &self,
        signed: &SignedDelegation,
        now: Time,
    ) -> Result<(), Error> {
        let node = signed.delegation.node;
        let peer = self.peer(node).ok_or_else(|| Error::NotFound(format!("node {node}").into()))?;
        let accepted = self.delegates.accept(signed, &peer.statement.identity, self.lineage(), now);
        accepted.map_err(|reason| {
            let node = NodeLabel::named(node.0, &peer.statement.name);
            Error::Invalid(format!("invalid delegate key for {node}: {reason}").into())
        })
    }

    /// Overrides the peer addresses of members, by name. This is needed when all members move at
    /// once, because no quorum is left at the old addresses to commit the new ones.
    #[must_use]
    pub fn with_address_overrides(self, address_overrides: BTreeMap<String, String>) -> Self {
        Self { address_overrides, ..self }
    }

    /// Returns a member's address. A discovered address takes precedence, then a configured
    /// override, then the replicated state.
    fn address(&self, peer: &Peer) -> String {
        let Peer { statement, peer_address: stored, .. } = peer;
        let discovered = self.locations.address(statement.node, stored);
        discovered.unwrap_or_else(|| {
            self.address_overrides.get(&*statement.name).unwrap_or(stored).clone()
        })
    }

    /// Connects the roster to the replicated state. This is a separate step because opening the
    /// replica requires a roster.
    pub fn attach(&self, state: StateReader) {
        let _ = self.state.set(state);
    }

    /// Returns the operator keys that this node currently trusts.
    pub fn pinned(&self) -> Arc<TrustRoot> {
        self.snapshot(|snapshot| Arc::clone(&snapshot.sources.pinned))
    }

    /// Returns the lineage ID, which this cluster shares with all clusters restored from it. It
    /// never changes, so this does not read the replicated state.
    pub fn lineage(&self) -> Lineage {
        self.cached_snapshot().sources.pinned.lineage
    }

    /// Adds members that are not in the local state yet. Records without valid operator signatures
    /// are ignored.
    pub fn introduce(&self, members: &[Member]) {
        self.update(|sources| {
            let is_new = |member: &&Member| {
                member.standing != MembershipState::Removed
                    && sources.stored.standing(member.node).is_none()
                    && sources.introduced.get(&member.node) != Some(member)
                    && member.verified(&sources.pinned).is_ok()
            };
            let mut introduced = sources.introduced.clone();
            introduced.extend(members.iter().filter(is_new).map(|new| (new.node, new.clone())));
            (introduced != sources.introduced)
                .then(|| RosterSources { introduced, ..sources.clone() })
        });
    }

    /// Updates the operator keys that this node trusts, from signed key rotations that it has not
    /// yet received through the Raft log.
    pub fn apply_operator_changes(&self, links: &[OperatorsLink]) {
        self.update(|sources| {
            let (after, _) = sources.pinned.follow_links(links);
            (after != *sources.pinned).then(|| {
                tracing::info!(number = after.number, "the operator keys were rotated");
                RosterSources { pinned: Arc::new(after), ..sources.clone() }
            })
        });
    }

    /// Returns all trusted members, including this node.
    pub fn peers(&self) -> BTreeMap<NodeId, Peer> {
        let mut peers = self.snapshot(|snapshot| snapshot.peers.clone());
        for peer in peers.values_mut() {
            peer.peer_address = self.address(peer);
        }
        peers
    }

    /// Returns a trusted member and its current address, or `None` if the node is not trusted.
    pub fn peer(&self, node: NodeId) -> Option<Peer> {
        let peer = self.snapshot(|snapshot| snapshot.peers.get(&node).cloned())?;
        Some(Peer { peer_address: self.address(&peer), ..peer })
    }

    /// Whether the operators admitted this member as an arbiter, which must not be sent any secret.
    pub fn is_arbiter(&self, node: NodeId) -> bool {
        self.snapshot(|snapshot| {
            snapshot.peers.get(&node).is_some_and(|peer| peer.statement.is_arbiter())
        })
    }

    /// Returns the trusted members in the local state, to be saved as the initial peers for the
    /// next startup.
    pub fn seeds(&self) -> Option<Vec<Member>> {
        let mut members = self.state.get()?.read(|view| view::members(view)).ok()?;
        let peers = self.peers();
        members.retain(|member| peers.contains_key(&member.node));
        Some(members)
    }

    /// Returns `false` if the node ID belongs to an earlier cluster that this one was restored or
    /// recovered from.
    pub(crate) fn may_belong_to_cluster(&self, node: NodeId) -> bool {
        self.snapshot(|snapshot| node >= snapshot.sources.first_node_id())
    }

    pub(crate) fn was_removed(&self, node: NodeId) -> bool {
        self.snapshot(|snapshot| {
            snapshot.sources.stored.standing(node) == Some(MembershipState::Removed)
        })
    }

    fn snapshot<T>(&self, read: impl FnOnce(&RosterSnapshot) -> T) -> T {
        if let Some(state) = self.state.get() {
            self.refresh(state);
        }
        read(&self.cached_snapshot())
    }

    /// Reloads the trusted members from the replicated state. The operators' signatures on them are
    /// verified again only if the revision of the cluster's metadata has changed.
    fn refresh(&self, state: &StateReader) {
        #[expect(
            clippy::redundant_closure_for_method_calls,
            reason = "the method path is not generic over the view's lifetime"
        )]
        let index = state.read(|view| view.index());
        if self.refreshed_index.load(Ordering::Acquire) == index {
            return;
        }
        self.update(|sources| {
            // Keep the previous roster on a read error. The error stops the replica anyway.
            let stored =
                state.read(|view| StoredMembers::load_if_changed(sources.stored.revision, view));
            Some(RosterSources { stored: stored.ok()??, ..sources.clone() })
        });
        self.refreshed_index.store(index, Ordering::Release);
    }

    /// Updates the roster with compare-and-swap, so that signatures are verified outside the lock
    /// and no concurrent update is lost.
    fn update(&self, change: impl Fn(&RosterSources) -> Option<RosterSources>) {
        loop {
            let before = self.cached_snapshot();
            let Some(after) = change(&before.sources).map(RosterSnapshot::from) else { return };
            let mut snapshot = self.snapshot.write().unwrap_or_else(PoisonError::into_inner);
            if Arc::ptr_eq(&snapshot, &before) {
                *snapshot = Arc::new(after);
                return;
            }
        }
    }

    fn cached_snapshot(&self) -> Arc<RosterSnapshot> {
        Arc::clone(&self.snapshot.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl transport::Roster for Roster {
    fn node(&self, spki: &[u8]) -> Option<transport::NodeId> {
        self.snapshot(|snapshot| {
            let delegate =
                || self.delegates.node(spki).filter(|node| snapshot.peers.contains_key(node));
            snapshot.by_identity.get(spki).copied().or_else(delegate).map(|node| node.0)
        })
    }

    fn addresses(&self) -> Vec<String> {
        self.snapshot(|snapshot| snapshot.peers.values().map(|peer| self.address(peer)).collect())
    }

    fn spki(&self, node: transport::NodeId) -> Option<Vec<u8>> {
        self.snapshot(|snapshot| {
            snapshot.peers.get(&NodeId(node)).map(|peer| peer.statement.identity.clone())
        })
    }
}

impl raft_store::AddressBook for Roster {
    fn peer_address(&self, node: NodeId) -> Option<String> {
        self.snapshot(|snapshot| snapshot.peers.get(&node).map(|peer| self.address(peer)))
    }

    fn is_standby(&self, node: NodeId) -> bool {
        self.snapshot(|snapshot| snapshot.peers.get(&node).is_some_and(|peer| peer.is_standby))
    }

    fn label(&self, id: NodeId) -> NodeLabel {
        // Use the cached members, because the caller may hold the lock of the state.
        let name = self.cached_snapshot().peers.get(&id).map(|peer| peer.statement.name.clone());
        NodeLabel { id, name }
    }

    fn members(&self) -> Vec<NodeId> {
        self.snapshot(|snapshot| snapshot.peers.keys().copied().collect())
    }
}

#[cfg(test)]
mod tests;
