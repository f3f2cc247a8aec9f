//! From an invocation to a permit and the facts that its verb asked for, all of one view.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use domain::{KekEpoch, Records, view};
use raft_store::{Replica, Subscriber, View};
use terms::{Lineage, NodeId, Time};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::first_token::FirstToken;
use crate::permit::{authenticate, authorize};
use crate::release::Release;
use crate::tagger::Tags;
use crate::{
    Caller, Counts, Credential, Direct, Error, Invocation, LogTime, NodeInfo, Permit, Seams, Seen,
    Sight, Tagger, Verb,
};

/// How long a leader may look for its quorum.
const BARRIER: Duration = Duration::from_secs(1);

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
    first_token: FirstToken,
}

impl fmt::Debug for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lane").field("node", &self.0.node.id).finish_non_exhaustive()
    }
}

impl Lane {
    pub fn new(replica: Replica, node: NodeInfo, lineage: Lineage, seams: Seams) -> Self {
        let release = Release::new(replica.clone(), seams.clone(), node.id);
        let (tags, counts, is_audited, first_token) = Default::default();
        Self(Arc::new(Inner {
            replica,
            node,
            lineage,
            seams,
            release,
            tags,
            counts,
            is_audited,
            first_token,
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

    pub fn counts(&self) -> &Counts {
        &self.0.counts
    }

    pub fn tag_with(&self, tagger: Arc<dyn Tagger>) {
        self.0.tags.set(tagger);
    }

    pub fn tag(&self, text: &[u8]) -> audit::Tag {
        self.0.tags.of(text)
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

    /// Whether this node's own state, however old, knows a credential. Not for granting anything.
    pub fn knows(&self, credential: &Credential) -> bool {
        let Credential::Bearer { digest } = credential else { return false };
        let token = self.0.replica.read(|view| view::token_by_digest(view, digest));
        token
            .ok()
            .flatten()
            .is_some_and(|token| token.expires_at.is_none_or(|end| end > self.now()))
    }

    /// Everything before the doing: the barrier, then caller, right and facts on one view.
    ///
    /// The barrier begins after the request arrived, so a revocation that was acknowledged before is
    /// in the view (promise P3).
    pub async fn facts<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        self.behind_barrier(invocation, look).await
    }

    pub(crate) async fn behind_barrier<V: Verb, T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        if !invocation.stale {
            // A leader without a quorum says so in time for the edge to ask another.
            let deadline = invocation.deadline.min(Instant::now() + BARRIER);
            self.0.replica.barrier(deadline).await?;
        }
        self.0.replica.read(|view| {
            let (permit, value) = self.decide(view, invocation, look)?;
            Ok((permit, Seen { value, index: view.index() }))
        })
    }

    /// The same for a change, without the barrier: the permit holds only for what is committed in the
    /// term that it carries, and that commit proves what the barrier would have proved.
    ///
    /// What is refused is not committed, so it is looked at again after a barrier; `look` may be
    /// called twice.
    pub async fn facts_to_commit<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl Fn(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let decide = |view: &View<'_>| self.decide(view, invocation, &look);
        if let Some((term, Ok((permit, value)))) = self.0.replica.read_leading(decide)
            && !invocation.dry_run
        {
            return Ok((permit.only_in(term), value));
        }
        let (permit, seen) = self.facts(invocation, look).await?;
        Ok((permit, seen.value))
    }

    /// A read.
    pub async fn look<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        let (_, seen) = self.facts::<V, T>(invocation, look).await?;
        if invocation.dry_run { Err(Error::DryRun) } else { Ok(seen) }
    }

    /// The right alone, for what needs no facts.
    pub async fn admit<V: Direct>(&self, invocation: &Invocation) -> Result<Permit<V>, Error> {
        Ok(self.facts::<V, ()>(invocation, |_| Ok(())).await?.0)
    }

    /// The right alone, on this node's own state: for a node that does not lead, and has just caught
    /// up with the leader.
    pub fn admit_here<V: Direct>(&self, invocation: &Invocation) -> Result<Permit<V>, Error> {
        let decide = |view: &View<'_>| self.decide(view, invocation, |_| Ok(()));
        self.0.replica.read(decide).map(|(permit, ())| permit)
    }

    /// On the leader: an index that holds everything acknowledged before.
    pub async fn barrier(&self) -> Result<u64, Error> {
        Ok(self.0.replica.barrier(Instant::now() + BARRIER).await?)
    }

    fn decide<V: Verb, T>(
        &self,
        view: &View<'_>,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let caller = self.identify(view, invocation)?;
        authorize(&caller, V::DUTIES)?;
        let value = look(&Sight::new(view, self.time_of(view)?))?;
        self.notice_first_token(view, &caller);
        Ok((Permit::new(caller), value))
    }

    /// By its own clock alone, a leader that is behind the log would have every use superseded.
    pub(crate) fn time_of(&self, view: &View<'_>) -> Result<Time, Error> {
        Ok(self.now().max(view::now(view)?))
    }

    pub(crate) fn identify(
        &self,
        records: &impl Records,
        invocation: &Invocation,
    ) -> Result<Caller, Error> {
        let caller = authenticate(records, &invocation.credential, self.now())?;
        invocation.trace.lock().caller = Some(caller.clone());
        Ok(caller)
    }

    pub(crate) fn notice_first_token(&self, view: &View<'_>, caller: &Caller) {
        if !self.0.first_token.is_settled() && self.is_leader() {
            self.0.first_token.notice(view, &caller.principal);
        }
    }
}

/// The epoch that new blobs are wrapped under.
pub fn active_epoch(records: &impl Records) -> Result<KekEpoch, Error> {
    let cluster = view::cluster(records)?.ok_or(Error::NotLeader { leader: None })?;
    view::epoch(records, cluster.active_epoch)?
        .ok_or_else(|| Error::Internal("the active epoch is missing".into()))
}
