//! A member that is told to end, and the leader that lets one go at a time.
//!
//! Whoever orchestrates the nodes ends them without asking whether the cluster can spare them. A node
//! that is told so goes on voting and serving until the leader lets it go; `spare` says when. Who was
//! let go is known by that member's own word, so a leader that was just elected knows it too.
//!
//! Two are not let go by two leaders: a leader asks all members before it decides and proves afterwards
//! that it still leads, and a member takes no other word than that of the leader that asked it last.
//!
//! Nothing here ends a node, and nothing keeps it from ending: that is up to whoever told it.

mod book;
mod seats;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Standing, view};
use model_types::NodeId;
use pipeline::Error;

use self::book::Book;
use self::seats::{Seats, Verdict, spare};
use crate::condition::Condition;
use crate::handles::Handles;
use crate::installation::Scaling;
use crate::leadership::Leadership;
use crate::messenger::{Leader, Messenger};
use crate::protocol::{Errand, Intent, Leave, LeavingAnswer, LeavingErrand, Waits};
use crate::surveyor::{FAN_OUT, Surveyor};

#[derive(Clone, Debug)]
pub struct Leaving {
    handles: Handles,
    messenger: Messenger,
    condition: Condition,
    surveyor: Surveyor,
    leadership: Leadership,
    scaling: Scaling,
    /// Held while it is decided: of two that ask at once one is first.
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

    /// This node is told to end: may it? The error says whom or what it waits for, and the way out.
    /// Who does not ask again within some seconds is an ordinary node again.
    pub async fn leave(&self) -> Result<(), Waits> {
        let notice = self.condition.notice();
        notice.tell();
        if notice.is_let_go() || !self.is_voter() {
            return Ok(());
        }
        // Who does not lead is easier to spare.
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
                tracing::info!(%by, "this node may end");
                return Ok(());
            }
            Ok(LeavingAnswer::Wait(waits)) => waits,
            Ok(LeavingAnswer::Go { .. } | LeavingAnswer::Standing(_)) => {
                because("another node leads since")
            }
            Err(error) => because(&format!("the leader does not say whether it may: {error}")),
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

    /// Members that were told to end, and what each waits for.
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

    /// On the leader: whether a member may end.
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
        tracing::info!(node = %asks, "a member that is told to end may do so");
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

    /// Where nobody leads, or a member whose program does not know the question.
    async fn decide_alone(&self) -> Result<LeavingAnswer, Error> {
        let mut book = self.book.lock().await;
        let me = self.handles.local.node_id();
        let mut seats = self.seats(&mut book).await?;
        // Nobody says who is first: the lowest is.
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
                    .map_or("no node leads", |_| "the leader does not say whether it may"),
            ))),
        }
    }

    /// Every voter as it stands now. From here on no member takes the word of who asked before.
    async fn seats(&self, book: &mut Book) -> Result<Seats, Error> {
        self.condition.notice().asked_by(self.handles.local.node_id());
        let heard = self.heard(|| Errand::Leaving(LeavingErrand::Standing));
        let (survey, mut said) = tokio::join!(self.surveyor.survey(), heard);
        let survey = survey?;
        said.insert(self.handles.local.node_id(), self.said());
        book.hear(&survey.nodes, &said);
        Ok(Seats::of(&survey, &said, book))
    }

    /// What the other members say of their leaving. Older programs do not know the question.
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
