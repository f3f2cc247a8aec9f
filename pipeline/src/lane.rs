//! What all decisions of a node share.

mod decide;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::{KekEpoch, Records, view};
use model_types::{Lineage, NodeId, Time};
use raft_store::{Replica, Subscriber};
use tokio::sync::{RwLock, watch};

use crate::derived::Derived;
use crate::first_token::FirstToken;
use crate::rates::Rates;
use crate::release::Release;
use crate::sightings::Sightings;
use crate::tagger::Tags;
use crate::{Counts, Error, LogTime, NodeInfo, Seams, Tagger};

/// What every decision on this node goes through. Clones are the same lane.
#[derive(Clone)]
pub struct Lane(Arc<Inner>);

struct Inner {
    replica: Replica,
    node: NodeInfo,
    lineage: Lineage,
    seams: Seams,
    release: Arc<Release>,
    tags: Tags,
    counts: Counts,
    /// The audit log has begun, which is for good.
    is_audited: AtomicBool,
    /// So has access control by bindings.
    has_access: AtomicBool,
    first_token: FirstToken,
    derived: Derived,
    rates: Rates,
    sightings: Sightings,
    turns: Arc<RwLock<()>>,
}

impl fmt::Debug for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lane").field("node", &self.0.node.id).finish_non_exhaustive()
    }
}

impl Lane {
    pub fn new(replica: Replica, node: NodeInfo, lineage: Lineage, seams: Seams) -> Self {
        let release = Release::new(replica.clone(), seams.clone(), node.id);
        let (tags, counts, is_audited, has_access, first_token) = Default::default();
        let (derived, rates, sightings, turns) = Default::default();
        Self(Arc::new(Inner {
            replica,
            node,
            lineage,
            seams,
            release,
            tags,
            counts,
            is_audited,
            has_access,
            first_token,
            derived,
            rates,
            sightings,
            turns,
        }))
    }

    pub fn replica(&self) -> &Replica {
        &self.0.replica
    }

    pub fn node(&self) -> &NodeInfo {
        &self.0.node
    }

    pub fn node_id(&self) -> NodeId {
        self.0.node.id
    }

    pub fn lineage(&self) -> Lineage {
        self.0.lineage
    }

    pub fn seams(&self) -> &Seams {
        &self.0.seams
    }

    /// This node's clock.
    pub fn now(&self) -> Time {
        self.0.seams.now()
    }

    pub fn log_time(&self) -> &LogTime {
        &self.0.release.log_time
    }

    pub(crate) fn releasing(&self) -> &Arc<Release> {
        &self.0.release
    }

    pub(crate) fn turns(&self) -> &Arc<RwLock<()>> {
        &self.0.turns
    }

    pub fn sightings(&self) -> &Sightings {
        &self.0.sightings
    }

    /// Whether this node's state has bindings and namespaces.
    pub fn has_access(&self) -> bool {
        if !self.0.has_access.load(Ordering::Relaxed)
            && self.0.replica.read(|view| matches!(view::access(view), Ok(Some(_))))
        {
            self.0.has_access.store(true, Ordering::Relaxed);
        }
        self.0.has_access.load(Ordering::Relaxed)
    }

    pub fn counts(&self) -> &Counts {
        &self.0.counts
    }

    pub fn tag_with(&self, tagger: Arc<dyn Tagger>) {
        self.0.tags.set(tagger);
    }

    pub fn tag(&self, text: &[u8]) -> merkle_log::Tag {
        self.0.tags.of(text)
    }

    /// The format in force in this node's state.
    pub fn state_format(&self) -> Result<u16, Error> {
        let cluster = self.0.replica.read(|view| view::cluster(view))?;
        Ok(cluster.map_or(model::FORMAT_OLDEST, |cluster| cluster.format))
    }

    /// Whether this node's state has an audit log.
    pub fn is_audited(&self) -> bool {
        if !self.0.is_audited.load(Ordering::Relaxed)
            && self.0.node.audit.is_some()
            && self.0.replica.read(|view| matches!(view::audit_head(view), Ok(Some(_))))
        {
            self.0.is_audited.store(true, Ordering::Relaxed);
        }
        self.0.is_audited.load(Ordering::Relaxed)
    }

    /// Whether this node could tell a repeated use from a new one. Without that it serves none.
    pub fn knows_recent_uses(&self) -> bool {
        self.0.release.recent.is_complete()
    }

    /// Reads the recent uses from the audit files, if they are not known and the files have them.
    pub async fn learn_recent_uses(&self) {
        if !self.knows_recent_uses() {
            let (recent, files) = (Arc::clone(&self.0.release.recent), self.0.replica.audit());
            drop(tokio::task::spawn_blocking(move || recent.fill(&files)).await);
        }
    }

    /// Returns when a caller uses the first token of a cluster that founded itself.
    pub async fn first_token_used(&self) {
        self.0.first_token.used().await;
    }

    pub fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.0.replica.watch_leader()
    }

    /// Has a service told what this node applies, whoever asked for it.
    pub fn subscribe(&self, subscriber: Arc<dyn Subscriber>) {
        self.0.replica.subscribe(subscriber);
    }

    pub fn leader(&self) -> Option<NodeId> {
        self.watch_leader().borrow().map(|(_, leader)| leader)
    }

    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.node_id())
    }

    /// Where a node answers callers.
    pub fn api_address(&self, node: NodeId) -> Option<String> {
        let member = self.0.replica.read(|view| view::member(view, node)).ok().flatten();
        member.map(|member| member.api_address)
    }
}

/// The epoch that new blobs are wrapped under.
pub fn active_epoch(records: &impl Records) -> Result<KekEpoch, Error> {
    let cluster = view::cluster(records)?.ok_or(Error::NotLeader { leader: None })?;
    view::epoch(records, cluster.active_epoch)?
        .ok_or_else(|| Error::Internal("the active epoch is missing".into()))
}
