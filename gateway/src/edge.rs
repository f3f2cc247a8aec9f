//! Takes a request to the node that leads, and repeats it where that is safe.
//!
//! A request has one operation id, which it keeps however often it is repeated: a change told to two
//! leaders happens once. [`Search`] decides what follows a failed attempt; the rest carries it out.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, NodeId};
use pipeline::{About, Ending, Error, Invocation};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::asked::{Asked, Attempted};
use crate::asks::Authenticate;
use crate::failures::Failures;
use crate::forwarded;
use crate::forwarder::{Form, ForwardError, Forwarder};
use crate::metrics::{Attempt, FORWARDED};
use crate::node::{Ask, Kind, Node, Record};
use crate::older::{Failed, Whole};
use crate::refusal::Refusal;
use crate::request::{Reach, Request};
use crate::search::{NO_LEADER, Search, Step};

/// An upgraded member is asked in the new form after this time at the latest.
const OLDER_FOR: Duration = Duration::from_secs(10);

/// A leader that hands over has finished its uses, but their answers may still be on their way.
const LAST_ANSWERS: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// How long a request waits for a leader, in all.
    pub leader_wait: Duration,
    /// For how long after the last word of a leader this node answers stale reads from its own state. What was
    /// revoked since then is not in it.
    pub stale_max: Duration,
    /// Credentials from one address that are refused before only one a second is; 0 for any number.
    pub failures_max: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            leader_wait: Duration::from_secs(1),
            stale_max: Duration::from_secs(10),
            failures_max: 20,
        }
    }
}

/// Clones are the same edge.
#[derive(Clone)]
pub struct Edge<N> {
    /// Shared, because each request clones the edge.
    node: Arc<N>,
    forwarder: Arc<dyn Forwarder>,
    options: Options,
    /// Members that were found to run a program older than format 4, and when.
    older: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
    pub(crate) failures: Arc<Failures>,
}

impl<N> std::fmt::Debug for Edge<N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Edge").field("options", &self.options).finish_non_exhaustive()
    }
}

/// What became of one attempt.
enum Outcome {
    Answered(Result<(), Refusal>),
    Failed(Failed),
}

impl<N: Node> Edge<N> {
    pub fn new(node: N, forwarder: Arc<dyn Forwarder>, options: Options) -> Self {
        let failures = Arc::new(Failures::new(options.failures_max));
        Self { node: Arc::new(node), forwarder, options, older: Arc::default(), failures }
    }

    /// The node that this edge stands on.
    pub fn node(&self) -> &N {
        &self.node
    }

    pub async fn ask<A: Ask<N>>(&self, request: &Request, ask: &A) -> Result<A::Answer, Refusal> {
        if request.stale && !self.may_answer_alone(A::ACTION) {
            return Err(NO_LEADER.into());
        }
        let mut asked = Asked::new(&*self.node, ask);
        let invocation =
            Invocation { about: ask.about(), ..request.invocation(A::ACTION, self.node.id()) };
        if request.stale || request.reach == Reach::Here {
            asked.serve(&invocation).await?;
        } else {
            self.search(request, invocation, &mut asked).await?;
            if matches!(A::KIND, Kind::Change | Kind::Once)
                && request.trace.leaf().is_none()
                && self.node.is_audited()
                && A::ACTION.right().is_some()
            {
                // Whoever did it leads no more. It is done, with a receipt or without.
                drop(Box::pin(self.record_served(request, A::ACTION, ask.about())).await);
            }
        }
        asked.into_answer().ok_or_else(|| Error::Internal("an answer is lost".into()).into())
    }

    pub(crate) async fn record_served(
        &self,
        request: &Request,
        action: Action,
        about: About,
    ) -> Result<u64, Refusal> {
        let request = Request { reach: Reach::Leader, older: None, ..request.clone() };
        let record = Record { action, about, ending: Ending::Served };
        let mut asked = Asked::new(&*self.node, &record);
        self.search(&request, request.invocation(Action::Record, self.node.id()), &mut asked)
            .await?;
        asked.into_answer().ok_or(NO_LEADER.into())
    }

    /// Whether a stale read is answered. The status of the cluster is needed most when the node is cut off.
    pub(crate) fn may_answer_alone(&self, action: Action) -> bool {
        let is_current = || self.node.led_ago().is_some_and(|ago| ago < self.options.stale_max);
        !self.node.was_removed() && (action == Action::ShowCluster || is_current())
    }

    /// Whether somebody vouches for the caller of a request that could not be read: one whom nobody knows
    /// learns nothing of what is wrong with it.
    pub async fn authenticate(&self, request: &Request) -> Result<(), Refusal>
    where
        Authenticate: Ask<N, Answer = ()>,
    {
        match self.ask(request, &Authenticate {}).await {
            Err(refusal @ Refusal::Failed(Error::Unauthenticated)) => Err(refusal),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Serves a request that another node forwarded: here or not at all. What follows
    /// [`ASK_PREFIX`](crate::ASK_PREFIX) holds a credential: whoever has it wipes it when it is dropped.
    pub async fn answer(&self, from: NodeId, payload: Bytes) -> Bytes {
        let answer = match forwarded::decode_request(from, &payload, Instant::now()) {
            Some((body, invocation)) => self.node.serve(body, invocation).await,
            None => None,
        };
        Bytes::from_owner(answer.unwrap_or_else(|| {
            tracing::warn!(
                "a forwarded request is not known here: its sender runs a newer version"
            );
            forwarded::not_served()
        }))
    }

    /// Attempts until there is an answer, which `ask` keeps, or no hope of one in time.
    async fn search(
        &self,
        request: &Request,
        mut invocation: Invocation,
        ask: &mut dyn Attempted,
    ) -> Result<(), Refusal> {
        let here = self.node.id();
        let redirect = request.reach == Reach::Told;
        let mut watch = self.node.watch_leader();
        let mut search = Search::new(ask.kind(), request.dry_run, self.options.leader_wait);
        let mut target = leader(&mut watch);
        loop {
            let began = Instant::now();
            let outcome = match target {
                None => Outcome::Failed(Failed::NoLeader),
                Some(to) if to == here => {
                    let kind = ask.kind();
                    let answer = unless_moved(ask.serve(&invocation), &watch, to, kind).await;
                    answer.map_or(Outcome::Failed(Failed::Unknown), settle)
                }
                // Sent elsewhere it would be another operation, which must not follow a lost one.
                Some(_) if redirect && search.may_have_happened() => {
                    return Err(Error::OutcomeUnknown.into());
                }
                Some(to) if redirect => {
                    let address = self.node.api_address(to);
                    return Err(
                        address.map_or(NO_LEADER.into(), |address| Refusal::Elsewhere { address })
                    );
                }
                Some(to) => self.forward(to, request, invocation.attempt, ask, &watch).await,
            };
            let failed = match outcome {
                // A refusal is about this attempt; an earlier one may have done it.
                Outcome::Answered(Err(refusal))
                    if search.may_have_happened() && refusal.says_nothing_was_done() =>
                {
                    return Err(Error::OutcomeUnknown.into());
                }
                Outcome::Answered(answer) => return answer,
                Outcome::Failed(failed) => failed,
            };
            request.trace.set_leaf(None);
            invocation.attempt =
                invocation.attempt.saturating_add((failed == Failed::Unknown).into());
            let was_cut_off = ask.kind() == Kind::Use
                && watch.borrow().is_none()
                && began.elapsed() > self.options.leader_wait;
            if was_cut_off || matches!(failed, Failed::NotLeader { .. } | Failed::NotSent) {
                // A leader that is cut off takes its time to find out: that is waiting too.
                search.waited(began.elapsed());
            }
            target = match search.next(target, failed, Instant::now() >= request.deadline) {
                Step::Try(node) => Some(node),
                Step::GiveUp(error) => return Err(error.into()),
                Step::Wait(wait) => {
                    let began = Instant::now();
                    // Woken at once when a leader appears; a dropped sender means the end is near.
                    if let Ok(Err(_)) = timeout(wait, watch.changed()).await {
                        let lost = search.may_have_happened();
                        let error = if lost { Error::OutcomeUnknown } else { Error::ShuttingDown };
                        return Err(error.into());
                    }
                    search.waited(began.elapsed());
                    leader(&mut watch)
                }
            };
        }
    }

    async fn forward(
        &self,
        to: NodeId,
        request: &Request,
        number: u16,
        ask: &mut dyn Attempted,
        watch: &watch::Receiver<Option<(u64, NodeId)>>,
    ) -> Outcome {
        let kind = ask.kind();
        let attempt = pin!(timeout_at(request.deadline, self.attempt(to, request, number, ask)));
        let outcome = match unless_moved(attempt, watch, to, kind).await {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) | None => Outcome::Failed(Failed::Unknown),
        };
        let attempt = match &outcome {
            Outcome::Answered(_) => Attempt::Answered,
            Outcome::Failed(Failed::NoLeader | Failed::NotLeader { .. }) => Attempt::NotLeader,
            Outcome::Failed(Failed::NotSent) => Attempt::NotSent,
            Outcome::Failed(Failed::Unknown) => Attempt::Unknown,
        };
        FORWARDED[attempt].inc();
        outcome
    }

    async fn attempt(
        &self,
        to: NodeId,
        request: &Request,
        number: u16,
        ask: &mut dyn Attempted,
    ) -> Outcome {
        if !self.is_older(to) {
            let payload = ask.encode(request, number, Instant::now());
            match self.forwarder.forward(to, Form::Typed, payload, request.deadline).await {
                Ok(answer) => {
                    return match ask.read(&answer, &request.trace) {
                        Ok(Some(answer)) => settle(answer),
                        Ok(None) => Outcome::Answered(Err(Refusal::NotServed)),
                        Err(_) => Outcome::Failed(Failed::Unknown),
                    };
                }
                Err(ForwardError::UnknownForm) => self.note_older(to, true),
                Err(ForwardError::NotSent) => return Outcome::Failed(Failed::NotSent),
                Err(ForwardError::Unknown) => return Outcome::Failed(Failed::Unknown),
            }
        }
        let Some(older) = &request.older else {
            return Outcome::Answered(Err(Refusal::NotServed));
        };
        let payload = older.encode(request, forwarded::remaining(request.deadline, Instant::now()));
        match self.forwarder.forward(to, Form::Older, payload, request.deadline).await {
            Ok(answer) => match older.read(answer) {
                Ok(whole) => Outcome::Answered(Err(Refusal::Whole(whole))),
                Err(failed) => Outcome::Failed(failed),
            },
            // It was upgraded meanwhile, and format 4 came into force.
            Err(ForwardError::UnknownForm) => {
                self.note_older(to, false);
                Outcome::Failed(Failed::NotSent)
            }
            Err(ForwardError::NotSent) => Outcome::Failed(Failed::NotSent),
            Err(ForwardError::Unknown) => Outcome::Failed(Failed::Unknown),
        }
    }

    fn is_older(&self, node: NodeId) -> bool {
        let older = self.older.lock().unwrap_or_else(PoisonError::into_inner);
        older.get(&node).is_some_and(|found| found.elapsed() < OLDER_FOR)
    }

    fn note_older(&self, node: NodeId, is_older: bool) {
        let mut older = self.older.lock().unwrap_or_else(PoisonError::into_inner);
        if is_older {
            older.insert(node, Instant::now());
        } else {
            older.remove(&node);
        }
    }
}

impl Refusal {
    /// That it was done before is no such thing.
    fn says_nothing_was_done(&self) -> bool {
        match self {
            Self::Failed(Error::AlreadyDone { .. } | Error::DryRun) => false,
            Self::Failed(_) | Self::Elsewhere { .. } | Self::NotServed | Self::TooManyFailures => {
                true
            }
            Self::Whole(Whole { refuses, .. }) => *refuses,
        }
    }
}

fn settle(answer: Result<(), Error>) -> Outcome {
    match answer {
        Err(Error::NotLeader { leader }) => Outcome::Failed(Failed::NotLeader { leader }),
        Err(Error::OutcomeUnknown) => Outcome::Failed(Failed::Unknown),
        answer => Outcome::Answered(answer.map_err(Refusal::Failed)),
    }
}

fn leader(watch: &mut watch::Receiver<Option<(u64, NodeId)>>) -> Option<NodeId> {
    watch.borrow_and_update().map(|(_, leader)| leader)
}

/// The answer of `at`, unless another node leads before it comes: a paused or cut-off leader would
/// keep the caller waiting for nothing. Requests that would happen twice wait it out.
async fn unless_moved<T>(
    attempt: impl Future<Output = T> + Unpin,
    watch: &watch::Receiver<Option<(u64, NodeId)>>,
    at: NodeId,
    kind: Kind,
) -> Option<T> {
    if kind == Kind::Once {
        return Some(attempt.await);
    }
    let mut watch = watch.clone();
    let moved = async {
        // Only news counts: the attempt may have been made on a better hint than this node's own.
        while watch.changed().await.is_ok() {
            if watch.borrow_and_update().is_some_and(|(_, leader)| leader != at) {
                if kind == Kind::Use {
                    tokio::time::sleep(LAST_ANSWERS).await;
                }
                return;
            }
        }
        // Nobody will tell any more, which is no reason to drop the attempt.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        done = attempt => Some(done),
        () = moved => None,
    }
}
