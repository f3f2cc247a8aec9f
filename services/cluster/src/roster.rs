//! Who is admitted now, and where they are.
//!
//! Three sources, all behind the pinned operators: the replica's state; the *seeds*, the members as
//! this node last knew them, or those who admitted it, while its own state does not know it (it is
//! new, or its state is lost); and the *introduced*, members whose
//! signed statements arrived before the log did. The last are needed when a node returns and the
//! leader was admitted while it was away: without them it could not take the log that would tell it.
//! Whoever this node's state says was removed is in none, and neither is a member of a cluster that this
//! one took the place of: the operators signed for it once, and its id is below all ids here.

mod known;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use model::{Member, Standing, view};
use model_types::{Lineage, NodeId, Time};
use pipeline::Error;
use raft_store::State;
use trust::{OperatorsLink, Pinned};

pub use self::known::Peer;
use self::known::{Known, Sources, Written};
use crate::delegates::Delegates;
use crate::locations::Locations;
use crate::protocol::{Here, SignedDelegation};

/// The roster of this node; asked at every handshake and every request.
#[derive(Debug)]
pub struct Roster {
    state: OnceLock<State>,
    known: RwLock<Arc<Known>>,
    /// An applied index whose members `known` has taken in.
    checked: AtomicU64,
    /// By name, where members are that the state has elsewhere.
    moved: BTreeMap<String, String>,
    delegates: Delegates,
    locations: Locations,
}

impl Roster {
    /// `seeds` are the members as this node last knew them, or those that admitted it; they are
    /// verified like everyone else.
    pub fn new(me: NodeId, pinned: Pinned, seeds: Vec<Member>) -> Self {
        let (pinned, introduced, written) = (Arc::new(pinned), BTreeMap::new(), Written::default());
        Self {
            state: OnceLock::new(),
            known: RwLock::new(Arc::new(Sources { me, pinned, seeds, introduced, written }.into())),
            checked: AtomicU64::new(u64::MAX),
            moved: BTreeMap::new(),
            delegates: Delegates::default(),
            locations: Locations::default(),
        }
    }

    pub(crate) fn locations(&self) -> &Locations {
        &self.locations
    }

    /// The member was reached where it says that it is.
    pub(crate) fn locate(&self, node: NodeId, here: Here) {
        let written = self.known(|known| Some(known.peers.get(&node)?.peer_address.clone()));
        if let Some(written) = written {
            self.locations.note(node, here, written);
        }
    }

    pub(crate) fn delegates(&self) -> &Delegates {
        &self.delegates
    }

    /// Takes up a key that stands for a member.
    pub(crate) fn believe(&self, signed: &SignedDelegation, now: Time) -> Result<(), Error> {
        let node = signed.delegation.node;
        let peer = self.peer(node).ok_or_else(|| Error::NotFound(format!("node {node}").into()))?;
        let believed =
            self.delegates.believe(signed, &peer.statement.identity, self.lineage(), now);
        believed
            .map_err(|why| Error::Invalid(format!("a key in place of node {node}'s: {why}").into()))
    }

    /// With the new addresses of members, by name. After all have moved at once nobody can say so in the log,
    /// since nobody reaches a quorum at the old ones.
    #[must_use]
    pub fn with_moved(self, moved: BTreeMap<String, String>) -> Self {
        Self { moved, ..self }
    }

    /// Where this node found the member; else where the configuration has it, else the state.
    fn address(&self, peer: &Peer) -> String {
        let Peer { statement, peer_address: written } = peer;
        let found = self.locations.address(statement.node, written);
        found.unwrap_or_else(|| self.moved.get(&*statement.name).unwrap_or(written).clone())
    }

    /// From here on the replica's state is asked. The replica needs the roster to exist, so it comes
    /// second.
    pub fn attach(&self, state: State) {
        let _ = self.state.set(state);
    }

    pub fn pinned(&self) -> Arc<Pinned> {
        self.known(|known| Arc::clone(&known.sources.pinned))
    }

    /// The same whoever the operators are, and so asked of nobody: not of the state either.
    pub fn lineage(&self) -> Lineage {
        self.published().sources.pinned.lineage
    }

    /// Takes up members that the state does not know yet. What is not signed is left out.
    pub fn introduce(&self, members: &[Member]) {
        self.change(|sources| {
            let is_news = |member: &&Member| {
                member.standing != Standing::Removed
                    && sources.written.standing(member.node).is_none()
                    && sources.introduced.get(&member.node) != Some(member)
                    && member.verified(&sources.pinned).is_ok()
            };
            let mut introduced = sources.introduced.clone();
            introduced.extend(members.iter().filter(is_news).map(|new| (new.node, new.clone())));
            (introduced != sources.introduced).then(|| Sources { introduced, ..sources.clone() })
        });
    }

    /// Moves the pins along changes of the operators that the state does not know yet.
    pub fn follow(&self, links: &[OperatorsLink]) {
        self.change(|sources| {
            let (after, _) = sources.pinned.after(links);
            (after != *sources.pinned).then(|| {
                tracing::info!(number = after.number, "the operators handed over");
                Sources { pinned: Arc::new(after), ..sources.clone() }
            })
        });
    }

    /// All who are believed, this node included.
    pub fn peers(&self) -> BTreeMap<NodeId, Peer> {
        let mut peers = self.known(|known| known.peers.clone());
        for peer in peers.values_mut() {
            peer.peer_address = self.address(peer);
        }
        peers
    }

    pub fn peer(&self, node: NodeId) -> Option<Peer> {
        let peer = self.known(|known| known.peers.get(&node).cloned())?;
        Some(Peer { peer_address: self.address(&peer), ..peer })
    }

    /// The members that this node's state has and that are believed: the seeds of a later start.
    pub fn seeds(&self) -> Option<Vec<Member>> {
        let mut members = self.state.get()?.read(|view| view::members(view)).ok()?;
        let peers = self.peers();
        members.retain(|member| peers.contains_key(&member.node));
        Some(members)
    }

    /// Whether a node of this id can be of this cluster, and not of one before it.
    pub(crate) fn may_be_ours(&self, node: NodeId) -> bool {
        self.known(|known| node >= known.sources.first())
    }

    pub(crate) fn was_removed(&self, node: NodeId) -> bool {
        self.known(|known| known.sources.written.standing(node) == Some(Standing::Removed))
    }

    fn known<T>(&self, see: impl FnOnce(&Known) -> T) -> T {
        if let Some(state) = self.state.get() {
            self.refresh(state);
        }
        see(&self.published())
    }

    /// Nothing is verified again while the members are the same.
    fn refresh(&self, state: &State) {
        #[expect(
            clippy::redundant_closure_for_method_calls,
            reason = "the method is of one lifetime only"
        )]
        let index = state.read(|view| view.index());
        if self.checked.load(Ordering::Acquire) == index {
            return;
        }
        self.change(|sources| {
            // A state that can not be read stops the replica; until then the last answer stands.
            let written = state.read(|view| Written::since(sources.written.revision, view));
            Some(Sources { written: written.ok()??, ..sources.clone() })
        });
        self.checked.store(index, Ordering::Release);
    }

    /// Compare and set: signatures are verified without the lock, and no roster takes the place of
    /// one that was made from more.
    fn change(&self, change: impl Fn(&Sources) -> Option<Sources>) {
        loop {
            let before = self.published();
            let Some(after) = change(&before.sources).map(Known::from) else { return };
            let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
            if Arc::ptr_eq(&known, &before) {
                *known = Arc::new(after);
                return;
            }
        }
    }

    fn published(&self) -> Arc<Known> {
        Arc::clone(&self.known.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl transport::Roster for Roster {
    fn node(&self, spki: &[u8]) -> Option<transport::NodeId> {
        self.known(|known| {
            let delegate =
                || self.delegates.node(spki).filter(|node| known.peers.contains_key(node));
            known.by_identity.get(spki).copied().or_else(delegate).map(|node| node.0)
        })
    }

    fn addresses(&self) -> Vec<String> {
        self.known(|known| known.peers.values().map(|peer| self.address(peer)).collect())
    }

    fn spki(&self, node: transport::NodeId) -> Option<Vec<u8>> {
        self.known(|known| {
            known.peers.get(&NodeId(node)).map(|peer| peer.statement.identity.clone())
        })
    }
}

impl raft_store::Addresses for Roster {
    fn peer_address(&self, node: NodeId) -> Option<String> {
        self.known(|known| known.peers.get(&node).map(|peer| self.address(peer)))
    }

    fn members(&self) -> Vec<NodeId> {
        self.known(|known| known.peers.keys().copied().collect())
    }
}

#[cfg(test)]
mod tests;
