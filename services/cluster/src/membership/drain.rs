//! Coordinates drains, so that stopping nodes never costs the cluster its quorum.
//!
//! An orchestrator stops nodes without regard to the quorum. A node that is asked to drain
//! therefore keeps voting and serving until the leader grants permission to stop (see `spare`).
//! Each member reports its own grant, so a new leader learns of earlier ones.
//!
//! Two leaders cannot issue conflicting grants. A leader polls all members before deciding and
//! confirms its leadership afterwards, and a member accepts a grant only from the node that polled
//! it last.
//!
//! Grants are advisory: this module neither stops a node nor prevents it from stopping.

mod quorum;
mod tracker;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Standing, view};
use model_types::NodeId;
use pipeline::Error;

use self::quorum::{Seats, Verdict, spare};
use self::tracker::Book;
use crate::auto_bootstrap::Scaling;
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::peer::client::{Leader, Messenger};
use crate::protocol::{Errand, Intent, Leave, LeavingAnswer, LeavingErrand, Waits};
use crate::status::condition::Condition;
use crate::status::poller::{FAN_OUT, Surveyor};

/// Requests permission for this node to stop and, on the leader, grants it to others.
#[derive(Clone, Debug)]
pub struct Leaving {
    handles: Handles,
    messenger: Messenger,
    condition: Condition,
    surveyor: Surveyor,
    leadership: Leadership,
    scaling: Scaling,
    /// Locked during each decision, so that concurrent drain requests are serialized.
    book: Arc<tokio::sync::Mutex<Book>>,
}

impl Leaving {
    pub(crate) fn new(
        handles: Handles,
        messenger: Messenger,
        condition: Condition,
        surveyor: Surveyor,
        leadership: Leadership,
        scaling: Scaling,
    ) -> Self {
        Self { handles, messenger, condition, surveyor, leadership, scaling, book: Arc::default() }
    }

    /// Requests permission for this node to stop. The error explains what blocks the drain and how
    /// to resolve it. The request expires unless the caller repeats it every few seconds.
    pub async fn leave(&self) -> Result<(), Waits> {
        let notice = self.condition.notice();
        notice.tell();
        if notice.is_let_go() || !self.is_voter() {
            return Ok(());
        }
        // Hand over leadership first, since stopping a follower is less disruptive.
        if self.handles.local.is_leader()
            && let Some(successor) = self.leadership.fit_successor().await
        {
            self.leadership.hand_over_to(successor).await;
        }
        let answer = match self.ask_leader().await {
            Err(Error::NotLeader { .. } | Error::Internal(_)) => self.decide_alone().await,
            answered => answered,
        };
        let waits = match answer {
            Ok(LeavingAnswer::Go { by }) if notice.go_by_word_of(by) => {
                tracing::info!(%by, "this node may now stop");
                return Ok(());
            }
            Ok(LeavingAnswer::Wait(waits)) => waits,
            Ok(LeavingAnswer::Go { .. } | LeavingAnswer::Standing(_)) => {
                because("the leader has changed")
            }
            Err(error) => because(&format!("the leader did not answer the drain request: {error}")),
        };
        notice.wait(waits.clone());
        Err(waits)
    }

    async fn ask_leader(&self) -> Result<LeavingAnswer, Error> {
        match self.messenger.leader()? {
            Leader::Here => self.decide(self.handles.local.node_id()).await,
            Leader::There(leader) => {
                self.messenger.errand(leader, &Errand::Leaving(LeavingErrand::MayEnd)).await
            }
        }
    }

    /// Returns the draining members and what blocks each from stopping.
    pub(crate) async fn told(&self) -> BTreeMap<NodeId, Waits> {
        let mut said = self.heard(|| Errand::Leaving(LeavingErrand::Look)).await;
        said.insert(self.handles.local.node_id(), self.said());
        let told = said.into_iter().filter(|(_, said)| said.intent != Intent::Stays);
        told.map(|(node, said)| (node, said.waits.unwrap_or_default())).collect()
    }

    pub(crate) async fn answer(
        &self,
        from: NodeId,
        errand: LeavingErrand,
    ) -> Result<LeavingAnswer, Error> {
        match errand {
            LeavingErrand::Look => Ok(LeavingAnswer::Standing(self.said())),
            LeavingErrand::Standing => {
                self.condition.notice().asked_by(from);
                Ok(LeavingAnswer::Standing(self.said()))
            }
            LeavingErrand::MayEnd => self.decide(from).await,
        }
    }

    fn is_voter(&self) -> bool {
        let me = self.handles.local.node_id();
        let member = self.handles.local.read(|view| view::member(view, me)).ok().flatten();
        member.is_none_or(|member| member.standing != Standing::Removed)
            && self.handles.replica.status().voters.iter().any(|half| half.contains(&me))
    }

    fn said(&self) -> Leave {
        self.condition.notice().said(self.condition.is_draining())
    }

    /// Decides on the leader whether a member may stop.
    async fn decide(&self, asks: NodeId) -> Result<LeavingAnswer, Error> {
        let mut book = self.book.lock().await;
        if !self.handles.local.is_leader() {
            return Err(Error::NotLeader { leader: self.handles.local.leader() });
        }
        let seats = self.seats(&mut book).await?;
        match spare(&seats.halves, &seats.coming, asks) {
            Verdict::AllEnd => {}
            Verdict::Spared => {
                if let Some(waits) = self.hold_for_scale_down(&seats, asks).await? {
                    return Ok(LeavingAnswer::Wait(waits));
                }
                self.handles.local.barrier().await?;
                if let Some(run) = seats.runs.get(&asks) {
                    book.let_go(asks, *run);
                }
            }
            Verdict::Waits(missing) => return Ok(LeavingAnswer::Wait(seats.in_words(missing))),
        }
        tracing::info!(node = %asks, "granted a member permission to stop");
        Ok(LeavingAnswer::Go { by: self.handles.local.node_id() })
    }

    /// A scale-down looks like a restart until the leader reads the new configuration, which Kubernetes
    /// delivers up to 90 s late. So only one voter may stop meanwhile, and the others stay until they are
    /// removed. Otherwise stopped pods would count towards the size of the quorum.
    async fn hold_for_scale_down(
        &self,
        seats: &Seats,
        node: NodeId,
    ) -> Result<Option<Waits>, Error> {
        if !self.scaling.is_configured() {
            return Ok(None);
        }
        if let Some(waits) = seats.wait_for_released(node) {
            return Ok(Some(waits));
        }
        let is_removed = self.scaling.will_remove(node).await?;
        Ok(is_removed.then(|| because("it is no longer expected, and is being removed first")))
    }

    /// Decides locally whether this node may stop. Used when there is no leader, or the leader's
    /// release does not support drain requests.
    async fn decide_alone(&self) -> Result<LeavingAnswer, Error> {
        let mut book = self.book.lock().await;
        let me = self.handles.local.node_id();
        let mut seats = self.seats(&mut book).await?;
        // Without a leader to order concurrent drains, the lowest node ID goes first.
        for seat in seats.halves.iter_mut().flatten() {
            if seat.intent == Intent::Told && seat.node < me {
                seat.intent = Intent::Goes;
            }
        }
        let led = self.handles.local.leader().is_some_and(|leader| seats.older.contains(&leader));
        match spare(&seats.halves, &seats.coming, me) {
            Verdict::AllEnd => Ok(LeavingAnswer::Go { by: me }),
            Verdict::Spared if led => Ok(LeavingAnswer::Go { by: me }),
            Verdict::Waits(missing) if led => Ok(LeavingAnswer::Wait(seats.in_words(missing))),
            Verdict::Spared | Verdict::Waits(_) => Ok(LeavingAnswer::Wait(because(
                self.handles
                    .local
                    .leader()
                    .map_or("no node leads", |_| "the leader did not answer the drain request"),
            ))),
        }
    }

    /// Polls the health and drain status of every voter. Once polled, members reject drain grants
    /// from any earlier leader.
    async fn seats(&self, book: &mut Book) -> Result<Seats, Error> {
        self.condition.notice().asked_by(self.handles.local.node_id());
        let heard = self.heard(|| Errand::Leaving(LeavingErrand::Standing));
        let (survey, mut said) = tokio::join!(self.surveyor.survey(), heard);
        let survey = survey?;
        said.insert(self.handles.local.node_id(), self.said());
        book.hear(&survey.nodes, &said);
        Ok(Seats::of(&survey, &said, book))
    }

    /// Polls the other members for their drain status. Members on older releases do not support the
    /// RPC and are omitted.
    async fn heard(&self, errand: fn() -> Errand) -> BTreeMap<NodeId, Leave> {
        let said = self.messenger.errand_to_others(errand, FAN_OUT).await.into_iter();
        said.filter_map(|(node, answer)| match answer {
            LeavingAnswer::Standing(said) => Some((node, said)),
            LeavingAnswer::Go { .. } | LeavingAnswer::Wait(_) => None,
        })
        .collect()
    }
}

fn because(why: &str) -> Waits {
    Waits { nodes: Vec::new(), why: Some(why.to_owned()) }
}
