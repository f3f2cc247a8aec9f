//! How this node is: what it says of itself to the other members, to callers, and to those who steer
//! callers.

mod notice;
mod steering;
mod warnings;

pub(crate) use notice::Notice;
pub use steering::Steering;
pub use warnings::{Setting, Warnings};

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::{Broken, Standing, view};
use model_types::{MemberRole, NodeId};
use raft_store::{Storage, StorageState};
use tokio::sync::watch;
use tokio::time::timeout;
use wrapping::Unwrapper;

use crate::handles::Handles;
use crate::lag::is_caught_up;
use crate::protocol::{NodeRecovery, NodeStatus, Phase, Role};

/// For so long nobody may lead before callers are better sent elsewhere: an election is over by then.
const ELECTION: Duration = Duration::from_secs(3);

const COPY: &str = "another process runs as this node, at the address where it was before: this one is a copy and \
                    does not vote. Stop it, and give the machine a data directory and a token of its own. If this \
                    is the right one, stop the other and start this one again";

/// Clones are of the same node.
#[derive(Clone, Debug)]
pub struct Condition(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    handles: Handles,
    unwrapper: Unwrapper,
    draining: AtomicBool,
    /// Callers who trust the cluster's CA can tell that this is a node of it.
    certified: AtomicBool,
    notice: Notice,
    steering: Steering,
    warnings: Warnings,
    /// Why the node is a member no more, and what helps.
    removed: watch::Sender<Option<&'static str>>,
    /// Why this node has no leader, and what to do.
    outage: watch::Sender<Option<String>>,
    /// Another process is this node.
    is_copy: AtomicBool,
}

#[derive(Clone, Debug)]
pub struct Health {
    pub node_id: NodeId,
    pub phase: Phase,
    pub role: Role,
    pub leader: Option<NodeId>,
    pub hsm_kind: &'static str,
    pub hsm_healthy: bool,
    pub storage: Storage,
    pub version: String,
    /// It was a member, and is none any more.
    pub removed: bool,
}

impl Condition {
    pub(crate) fn new(handles: Handles, unwrapper: Unwrapper, warnings: Warnings) -> Self {
        let (draining, certified) = (AtomicBool::new(false), AtomicBool::new(true));
        let (notice, steering) = (Notice::new(handles.local.now()), Steering::default());
        Self(Arc::new(Inner {
            handles,
            unwrapper,
            draining,
            certified,
            notice,
            steering,
            warnings,
            removed: watch::Sender::default(),
            outage: watch::Sender::default(),
            is_copy: AtomicBool::new(false),
        }))
    }

    /// Stops taking part in anything new; what is under way goes on.
    pub fn drain(&self) {
        self.0.draining.store(true, Ordering::Relaxed);
    }

    pub fn is_draining(&self) -> bool {
        self.0.draining.load(Ordering::Relaxed)
    }

    /// Whether this node was told to end, and when.
    pub(crate) fn notice(&self) -> &Notice {
        &self.0.notice
    }

    /// Whether a certificate of the cluster is the one that callers see. Until then the node is not
    /// ready.
    pub(crate) fn certify(&self, certified: bool) {
        self.0.certified.store(certified, Ordering::Relaxed);
    }

    /// Another member reaches this node in another process, where it was before. Two that vote as one could
    /// elect two leaders, so this one takes part in nothing until a person has looked.
    pub(crate) fn stand_aside(&self, by: NodeId) {
        if !self.0.is_copy.swap(true, Ordering::Relaxed) {
            self.0.handles.replica.withdraw();
            tracing::error!(told_by = by.0, "{COPY}");
        }
    }

    pub(crate) fn stands_aside(&self) -> bool {
        self.0.is_copy.load(Ordering::Relaxed)
    }

    /// Why this node takes part in nothing, and what helps.
    pub fn outside(&self) -> Option<&'static str> {
        self.removed().or_else(|| self.stands_aside().then_some(COPY))
    }

    /// Why a node that was removed goes on waiting.
    pub fn removed(&self) -> Option<&'static str> {
        *self.0.removed.borrow()
    }

    /// Returns why, when that has been so for this long.
    pub async fn stays_removed(&self, span: Duration) -> &'static str {
        let mut removed = self.0.removed.subscribe();
        loop {
            let why = removed.wait_for(Option::is_some).await.ok().and_then(|why| *why);
            let stayed = timeout(span, removed.wait_for(Option::is_none)).await.is_err();
            if let Some(why) = why.filter(|_| stayed) {
                return why;
            }
        }
    }

    /// Why this node neither votes nor acknowledges for now, and what helps.
    pub fn doubt(&self) -> Option<String> {
        self.0.handles.replica.watch_doubt().borrow().as_ref().map(ToString::to_string)
    }

    /// Has `status` and the metrics show a doubt while it lasts.
    pub(crate) async fn warn_of_doubts(self) {
        let mut doubts = self.0.handles.replica.watch_doubt();
        doubts.mark_changed();
        while doubts.changed().await.is_ok() {
            self.0.warnings.tell(Setting::Doubt, self.doubt().map_or(Ok(()), Err));
        }
    }

    pub(crate) fn show_removed(&self, why: Option<&'static str>) {
        if self.0.removed.send_replace(why) != why
            && let Some(why) = why
        {
            tracing::warn!("{why}");
        }
    }

    pub(crate) fn show_outage(&self, why: Option<String>) {
        self.0.outage.send_replace(why);
    }

    /// What this node lacks to be ready, unless it is only draining.
    pub fn why_not_ready(&self) -> Option<String> {
        let replica = &self.0.handles.replica;
        if !replica.was_led_within(ELECTION) {
            let outage = self.0.outage.borrow().clone();
            Some(outage.unwrap_or_else(|| "it is waiting for a leader".into()))
        } else if !replica.is_recovered() {
            Some("it is catching up with the leader's log".into())
        } else if !self.0.certified.load(Ordering::Relaxed) {
            Some("it is waiting for its certificate from the cluster's CA".into())
        } else {
            None
        }
    }

    /// What those who steer callers are told when they ask.
    pub fn steering(&self) -> &Steering {
        &self.0.steering
    }

    pub(crate) fn warnings(&self) -> &Warnings {
        &self.0.warnings
    }

    pub fn health(&self) -> Health {
        let Inner { handles, unwrapper, .. } = &*self.0;
        let status = handles.replica.status();
        let phase = if self.is_draining() || self.0.notice.is_told() {
            Phase::Draining
        } else if status.role == raft_store::Role::Learner && !self.is_permanent_learner() {
            Phase::Joining
        } else if !self.can_serve() {
            Phase::Recovering
        } else {
            Phase::Serving
        };
        let role = match status.role {
            raft_store::Role::Leader if unwrapper.can_unwrap() => Role::Leader,
            raft_store::Role::Leader => Role::Caretaker,
            raft_store::Role::Learner => Role::Learner,
            raft_store::Role::Follower
            | raft_store::Role::Candidate
            | raft_store::Role::Stopped => Role::Follower,
        };
        Health {
            node_id: handles.local.node_id(),
            phase,
            role,
            // The last one that was heard of may be dead.
            leader: handles.local.leader().filter(|_| handles.replica.was_led_within(ELECTION)),
            hsm_kind: unwrapper.slot().info().kind,
            hsm_healthy: unwrapper.is_healthy(),
            storage: status.storage,
            version: handles.local.node().version.clone(),
            removed: self.removed().is_some(),
        }
    }

    /// Whether requests are served, by this node or by forwarding. One that has not applied yet what it
    /// had before it was started would answer with what was long ago.
    pub fn can_serve(&self) -> bool {
        let replica = &self.0.handles.replica;
        !self.is_draining()
            && !self.stands_aside()
            && replica.was_led_within(ELECTION)
            && replica.is_recovered()
    }

    /// Whether requests should be sent here. Those that come to a node which is told to end are served.
    pub fn is_ready(&self) -> bool {
        self.can_serve() && self.0.certified.load(Ordering::Relaxed) && !self.0.notice.is_told()
    }

    /// Whether a rollout may go on past this node: it has caught up, can serve, and votes if it is meant to.
    pub fn is_settled(&self) -> bool {
        let status = self.0.handles.replica.status();
        let me = self.0.handles.local.node_id();
        self.is_ready()
            && self.doubt().is_none()
            && !status.voters.is_empty()
            && (status.voters.iter().all(|half| half.contains(&me)) || self.is_permanent_learner())
            && is_caught_up(status.applied_index, status.commit_index)
    }

    /// Whether this node was admitted as a learner, and so is not waiting to become a voter.
    fn is_permanent_learner(&self) -> bool {
        let handles = &self.0.handles;
        let member =
            handles.local.read(|view| view::member(view, handles.local.node_id())).ok().flatten();
        member.is_some_and(|member| {
            member.role == MemberRole::Learner && member.standing != Standing::Removed
        })
    }

    /// Whether this node serves, as a voter or as a permanent learner.
    pub fn has_joined(&self) -> bool {
        self.health().phase == Phase::Serving
    }

    /// Whether this node should lead, if it gets to.
    pub(crate) fn is_fit(&self) -> bool {
        let Inner { handles, unwrapper, .. } = &*self.0;
        // Who is about to stop is nobody to hand the leadership to.
        let healthy = unwrapper.is_healthy()
            && handles.local.knows_recent_uses()
            && self.doubt().is_none()
            && !self.is_draining()
            && !self.0.notice.is_told()
            && handles.replica.storage().state == StorageState::Ok;
        let found = handles.local.read(|view| {
            let cluster = view::cluster(view)?;
            Ok::<_, Broken>((cluster.is_some(), view::member(view, handles.local.node_id())?))
        });
        match found {
            // Before there is a cluster there is no KEK to hold.
            Ok((false, _)) => healthy,
            Ok((true, member)) => {
                let admitted = member.is_none_or(|member| member.standing == Standing::Admitted);
                healthy && admitted && unwrapper.holds_all()
            }
            Err(_) => false,
        }
    }

    /// What the other members are told.
    pub(crate) fn status(&self) -> NodeStatus {
        let Inner { handles, unwrapper, .. } = &*self.0;
        let health = self.health();
        let status = handles.replica.status();
        let reason = match &*unwrapper.slot().health().borrow() {
            hsm::Health::Healthy => None,
            hsm::Health::Unhealthy(reason) => Some(reason.clone()),
        };
        NodeStatus {
            // It serves, and must not be counted on for a quorum.
            phase: if self.doubt().is_some() { Phase::Recovering } else { health.phase },
            role: health.role,
            hsm_kind: health.hsm_kind.to_owned(),
            hsm_healthy: health.hsm_healthy,
            hsm_reason: reason,
            hsm_profile: unwrapper.slot().info().profile,
            applied_index: status.applied_index,
            digest_index: status.state_digest.index,
            digest: status.state_digest.value,
            version: health.version,
            fit: self.is_fit(),
        }
    }

    /// How the last start found the state.
    pub(crate) fn recovery(&self) -> NodeRecovery {
        let replica = &self.0.handles.replica;
        let report = replica.status().recovery;
        NodeRecovery {
            path: report.path,
            quarantined: report.quarantined,
            in_quarantine: replica.quarantined(),
        }
    }

    /// From which index on this node keeps the log; its snapshots are no older.
    pub(crate) fn keeps_from(&self) -> u64 {
        self.0.handles.replica.status().purged_index
    }
}
