//! Continuous backup: extends the current chain, or stays ready to take it over.
//!
//! The replicated state names the chain's head and its writer. The node that wrote the full backup
//! is the first writer. The leader takes over if it finds the chain in its own destination, because
//! it learns of changes first. Every node keeps the changes since the head in memory for that.
//!
//! Safety does not depend on having one writer: an increment holds only committed changes, has a
//! unique name, and is recorded only after it is stored.

use std::time::Duration;

use backup_store::StoredIncrement;
use backup_store::messages::{ChainReport, ChainRpc, WriterFailure};
use model::{ChainHead, DestinationReport};
use model_types::NodeId;
use tokio::time::Instant;

use super::monitor::may_be_unmounted;
use super::state::CurrentChain;
use super::timing::{Backoff, is_within};
use super::{Action, Event, Failure, Input, Output};

/// The pause after an increment, so that a burst of changes needs few files.
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// The pause after a request to another member that has had no effect yet.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Usage counts and audit records alone are stored at most this often.
const USAGE_INTERVAL: Duration = Duration::from_mins(1);
/// How often the writer checks the whole chain.
const CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// How long a confirmation of the chain's ends is trusted. New key material always needs its own.
const FOLDER_CONFIRM_INTERVAL: Duration = Duration::from_secs(2);
const BUCKET_CONFIRM_INTERVAL: Duration = Duration::from_secs(10);
/// How long a leader trusts its last check of another node's chain.
const TAKEOVER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A writer that has failed for this long lets another node try with a new chain.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader whose last write failed leaves the chain with a writer that responds.
const TAKEOVER_DELAY: Duration = Duration::from_mins(10);
/// A new chain that has no increment after this time has probably failed.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(crate) struct Writer {
    chain: ChainMemory,
    /// Another node has asked for an increment that reaches this index.
    requested_index: u64,
    /// The leader that has asked to become the writer.
    successor: Option<NodeId>,
    is_check_requested: bool,
    /// When this node's last attempt to write failed, if it did.
    write_failed_at: Option<Instant>,
    /// No request goes to another member before this time.
    paused_until: Option<Instant>,
    loss: Option<Loss>,
}

/// What this node remembers about the current chain.
#[derive(Debug, Default)]
struct ChainMemory {
    base_index: u64,
    tip: Option<Tip>,
    /// The index of the recorded head, and when this node first saw it.
    recorded: Option<(u64, Instant)>,
    stored_at: Option<Instant>,
    failure: Option<ChainFailure>,
    /// When the writer last failed to respond to this node.
    writer_silent_at: Option<Instant>,
    /// When this node learned that a newer chain is being started.
    replaced_since: Option<Instant>,
}

/// The last increment that this node has stored or found. It is ahead of the recorded head while
/// the cluster has no leader.
#[derive(Debug)]
struct Tip {
    head: ChainHead,
    /// The increments that the next confirmation must find. The last one is `head`.
    increments: Vec<StoredIncrement>,
    /// When the whole chain was last found intact.
    checked_at: Instant,
    confirmed_at: Instant,
    /// The chain was found intact after the changes up to this log index were made.
    confirmed_index: u64,
}

#[derive(Debug)]
struct ChainFailure {
    reason: String,
    /// Retrying is unlikely to help.
    is_permanent: bool,
    backoff: Backoff,
}

/// How far the writer is with reporting that files have disappeared.
#[derive(Debug)]
enum Loss {
    /// The folder may be unmounted instead. The action repeats the check that has failed.
    Suspected(Action),
    /// The folder is mounted, but may not have been during that check.
    Rechecking(Action),
    Unreported,
}

impl Writer {
    pub(super) fn step(
        &mut self,
        input: Input<'_>,
        event: Option<&Event>,
        is_destination_failing: bool,
    ) -> Action {
        if let Some(event) = event {
            self.observe(input, event);
        }
        // A node that is still replaying its log would extend a chain that has moved on.
        let chain = input.state.chain.as_ref().filter(|_| input.may_write);
        let action = chain.map_or(Action::IDLE, |chain| {
            self.follow(chain.head, input.now);
            let successor = self.successor.take();
            self.report_loss(input).unwrap_or_else(|| {
                if chain.head.writer == input.config.node {
                    self.extend(input, chain, successor)
                } else {
                    self.stand_by(input, chain, is_destination_failing)
                }
            })
        });
        self.is_check_requested &= !matches!(action, Action::Wait(_));
        action
    }

    /// Notes the recorded head, and forgets an older chain.
    fn follow(&mut self, head: ChainHead, now: Instant) {
        if self.chain.base_index != head.base_index {
            self.chain = ChainMemory { base_index: head.base_index, ..ChainMemory::default() };
        }
        self.chain.recorded.take_if(|(index, _)| *index != head.index);
        self.chain.recorded.get_or_insert((head.index, now));
    }

    /// On the writer, stores, confirms and records the next increment.
    fn extend(
        &mut self,
        input: Input<'_>,
        current: &CurrentChain,
        successor: Option<NodeId>,
    ) -> Action {
        let Input { now, config, state, .. } = input;
        let recorded = current.head;
        let tip = self.chain.tip.as_ref();
        let tip =
            tip.filter(|tip| tip.head.index > recorded.index || tip.head.hash == recorded.hash);
        let head = tip.map_or(recorded, |tip| tip.head);
        let is_confirmed = tip.is_none_or(|tip| !tip.needs_confirmation(input));
        if let Some(writer) = successor.filter(|node| input.leader == Some(*node) && is_confirmed) {
            let head = if head.index > recorded.index { head } else { recorded };
            return Action::Report(ChainReport::Stored(ChainHead { writer, ..head }));
        }
        if let Some(reason) = obstacle(input, current, head) {
            self.fail(reason, true, now, now);
            return Action::IDLE;
        }
        let failure = self.chain.failure.as_ref();
        if let Some(failure) = failure.filter(|failure| now < failure.backoff.retry_at) {
            return Action::wait_until(failure.backoff.retry_at, now);
        }
        let chain = current.record.clone();
        let Some(tip) = tip.filter(|tip| now - tip.checked_at < CHECK_INTERVAL) else {
            return Action::CheckChain { chain, head };
        };
        // A folder costs nothing to check. In a bucket, a failed check is repeated until it passes.
        let is_watched = config.is_folder
            || failure.map_or(self.is_check_requested, |_| self.write_failed_at.is_none());
        if !is_confirmed || (is_watched && now >= tip.confirmation_end(input)) {
            return Action::ConfirmChain { chain, increments: tip.increments.clone() };
        }
        let is_unrecorded = head.index > recorded.index;
        let pause_end = self.paused_until.filter(|end| now < *end);
        if is_unrecorded && pause_end.is_none() {
            return Action::Report(ChainReport::Stored(ChainHead { writer: config.node, ..head }));
        }
        let needed_index =
            state.last_change().max(state.stored_through()).max(self.requested_index);
        let store_at = if needed_index > head.index {
            // Requests wait for new key material, unless an increment would not release it.
            let is_awaited = state.has_pending_material && recorded.is_recoverable;
            self.chain.stored_at.filter(|_| !is_awaited).map(|at| at + BATCH_DELAY).or(Some(now))
        } else {
            let last = self.chain.recorded.map(|(_, seen_at)| seen_at).max(self.chain.stored_at);
            last.filter(|_| state.audit_size > head.audit_size).map(|at| at + USAGE_INTERVAL)
        };
        if store_at.is_some_and(|at| now >= at) {
            // While writes fail, a confirmation would only add requests.
            let confirms = failure.is_none() && tip.lacks_confirmation(input);
            let confirm = confirms.then(|| tip.increments.clone());
            return Action::StoreIncrement { chain, head, confirm };
        }
        let is_watched = config.is_folder || state.last_change() > tip.confirmed_index;
        let confirm_at = Some(tip.confirmation_end(input)).filter(|at| is_watched && now < *at);
        let check_at = tip.checked_at + CHECK_INTERVAL;
        self.chain.failure = None;
        let next = [store_at, confirm_at, pause_end].into_iter().flatten();
        Action::wait_until(next.fold(check_at, Instant::min), now)
    }

    /// On other nodes, makes sure that the journal reaches back to the head, and takes the chain
    /// over while this node leads.
    fn stand_by(
        &mut self,
        input: Input<'_>,
        current: &CurrentChain,
        is_destination_failing: bool,
    ) -> Action {
        let Input { now, config, .. } = input;
        let head = current.head;
        if let Some(end) = self.paused_until.filter(|end| now < *end) {
            return Action::wait_until(end, now);
        }
        if let Some(index) = input.journal_start.filter(|start| *start > head.index) {
            return Action::Call(head.writer, ChainRpc::RequestIncrement { index });
        }
        if input.leader != Some(config.node)
            || is_destination_failing
            || obstacle(input, current, head).is_some()
        {
            return Action::IDLE;
        }
        let is_writer_silent = is_within(self.chain.writer_silent_at, TAKEOVER_CHECK_INTERVAL, now);
        if !is_writer_silent && is_within(self.write_failed_at, TAKEOVER_DELAY, now) {
            return Action::Call(head.writer, ChainRpc::RequestIncrement { index: 0 });
        }
        let retry_at = self.chain.failure.as_ref().map(|failure| failure.backoff.retry_at);
        if let Some(retry_at) = retry_at.filter(|retry_at| now < *retry_at) {
            return Action::wait_until(retry_at, now);
        }
        let checked_at = self.chain.tip.as_ref().map(|tip| tip.checked_at);
        if !is_within(checked_at, TAKEOVER_CHECK_INTERVAL, now) {
            return Action::CheckChain { chain: current.record.clone(), head };
        }
        self.chain.failure = None;
        if is_writer_silent {
            return Action::Report(ChainReport::Stored(ChainHead { writer: config.node, ..head }));
        }
        // A writer that responds hands the chain over itself, so that the chain does not branch.
        Action::Call(head.writer, ChainRpc::HandOver)
    }

    fn report_loss(&self, input: Input<'_>) -> Option<Action> {
        Some(match self.loss.as_ref()? {
            Loss::Suspected(_) => Action::Inspect { records_found: false },
            Loss::Rechecking(check) => check.clone(),
            Loss::Unreported if self.paused_until.is_some_and(|end| input.now < end) => {
                return None;
            }
            Loss::Unreported => {
                let destination = input.config.destination.clone();
                Action::Report(ChainReport::Destination(DestinationReport::FilesLost {
                    destination,
                }))
            }
        })
    }

    fn observe(&mut self, input: Input<'_>, event: &Event) {
        match (self.loss.take(), &event.result) {
            (Some(Loss::Suspected(check)), Ok(Output::Inspected(inspection))) => {
                let is_mounted = !may_be_unmounted(input.config, inspection);
                self.loss = is_mounted.then_some(Loss::Rechecking(check));
            }
            (Some(Loss::Rechecking(_)), Err(Failure::Missing)) => {
                self.loss = Some(Loss::Unreported);
            }
            (Some(Loss::Suspected(_) | Loss::Rechecking(_)), _) => {}
            (loss, _) => {
                self.loss = loss;
                self.observe_chain(input, event);
            }
        }
    }

    fn observe_chain(&mut self, input: Input<'_>, event: &Event) {
        let now = input.now;
        match (&event.action, &event.result) {
            (Action::CheckChain { .. }, Ok(Output::Increment(head, file))) => {
                self.chain.tip = Some(Tip {
                    head: *head,
                    increments: vec![*file],
                    checked_at: now,
                    confirmed_at: now,
                    confirmed_index: head.index,
                });
            }
            (Action::StoreIncrement { confirm, .. }, Ok(Output::Increment(head, file))) => {
                self.chain.stored_at = Some(now);
                self.chain.failure = None;
                self.write_failed_at = None;
                self.paused_until = None;
                if let Some(tip) = &mut self.chain.tip {
                    tip.head = *head;
                    tip.increments.push(*file);
                    if confirm.is_some() {
                        tip.confirm(now);
                    }
                }
            }
            (Action::ConfirmChain { .. }, Ok(_)) => {
                self.chain.tip.iter_mut().for_each(|tip| tip.confirm(now));
            }
            (Action::Report(ChainReport::Destination(_)), Ok(_)) => self.loss = None,
            (Action::Report(_), Ok(_)) => {}
            (Action::Call(..) | Action::Report(_), result) => {
                let is_silent = matches!(event.action, Action::Call(..)) && result.is_err();
                // The first failure to respond must not delay the takeover.
                if !is_silent || is_within(self.chain.writer_silent_at, RETRY_DELAY * 2, now) {
                    self.paused_until = Some(now + RETRY_DELAY);
                }
                self.chain.writer_silent_at = is_silent.then_some(now);
            }
            (action, Err(failure)) => {
                let is_missing = matches!(failure, Failure::Missing);
                // An unconfirmed chain is expected to disappear when the folder is mounted again.
                let current = input.state.chain.as_ref().filter(|chain| chain.is_confirmed);
                let own = current.filter(|chain| {
                    (chain.head.base_index, chain.head.writer)
                        == (self.chain.base_index, input.config.node)
                });
                if let Some((tip, own)) = self.chain.tip.take_if(|_| is_missing).zip(own) {
                    let check = Action::CheckChain { chain: own.record.clone(), head: tip.head };
                    self.loss = Some(Loss::Suspected(check));
                }
                if matches!(
                    (action, failure),
                    (Action::StoreIncrement { .. }, Failure::Destination(_))
                ) {
                    self.write_failed_at = Some(now);
                }
                self.fail(failure.reason(), is_missing, event.started_at, now);
            }
            (_, Ok(_)) => {}
        }
    }

    fn fail(&mut self, reason: &str, is_permanent: bool, started_at: Instant, now: Instant) {
        let previous = self.chain.failure.as_ref().map(|failure| failure.backoff);
        let backoff = Backoff::after(previous, started_at, now);
        self.chain.failure =
            Some(ChainFailure { reason: reason.to_owned(), is_permanent, backoff });
    }

    /// Returns why this node cannot extend the chain, if it is the writer.
    pub(crate) fn failure(&self, input: Input<'_>) -> Option<WriterFailure> {
        input.state.chain.as_ref().filter(|chain| chain.head.writer == input.config.node)?;
        let failure = self.chain.failure.as_ref()?;
        Some(WriterFailure {
            base_index: self.chain.base_index,
            reason: failure.reason.clone(),
            needs_new_chain: failure.is_permanent
                || input.now - failure.backoff.since >= FAILURE_TIMEOUT,
        })
    }

    /// Returns the log index up to which this node needs no changes to extend or take over a chain.
    pub(super) fn journal_floor(&mut self, input: Input<'_>) -> u64 {
        let Some(chain) = &input.state.chain else { return input.state.index };
        self.follow(chain.head, input.now);
        // A new chain's first increment may end before the old chain does. This node can take the
        // new chain over only if it still has the changes in between.
        if input.state.is_chain_starting
            && input.now - *self.chain.replaced_since.get_or_insert(input.now) < REPLACEMENT_TIMEOUT
        {
            return 0;
        }
        chain.head.index
    }

    /// Asks for an increment that reaches `index`, even if nothing important has changed.
    pub(crate) fn request_increment(&mut self, input: Input<'_>, index: u64) {
        self.requested_index = self.requested_index.max(index.min(input.state.index));
    }

    /// Makes `leader` the writer after the increment that is under way.
    pub(crate) fn hand_over(&mut self, leader: NodeId) {
        self.successor = Some(leader);
    }

    /// Asks for a confirmation of the chain, unless there is a recent one.
    pub(super) fn request_check(&mut self) {
        self.is_check_requested = true;
    }

    pub(super) fn is_checking(&self) -> bool {
        self.is_check_requested && self.chain.failure.is_none()
    }
}

impl Tip {
    /// Whether the changes so far may count as backed up only after another confirmation.
    fn lacks_confirmation(&self, input: Input<'_>) -> bool {
        let state = input.state;
        state.has_pending_material
            || state.last_unguarded_material > self.confirmed_index
            || (state.last_change() > self.confirmed_index
                && input.now >= self.confirmation_end(input))
    }

    /// Whether stored increments wait for a confirmation.
    fn needs_confirmation(&self, input: Input<'_>) -> bool {
        self.confirmed_index < self.head.index && self.lacks_confirmation(input)
    }

    fn confirmation_end(&self, input: Input<'_>) -> Instant {
        self.confirmed_at
            + if input.config.is_folder { FOLDER_CONFIRM_INTERVAL } else { BUCKET_CONFIRM_INTERVAL }
    }

    fn confirm(&mut self, now: Instant) {
        // The previous increment may have been lost while the last one was on its way.
        self.increments.drain(..self.increments.len().saturating_sub(2));
        self.confirmed_at = now;
        self.confirmed_index = self.head.index;
    }
}

/// Returns the increment that the writer stores before the node stops. It is not recorded,
/// because the cluster may have no quorum any more.
pub(crate) fn last_increment(input: Input<'_>) -> Option<Action> {
    let CurrentChain { record, head, .. } = input.state.chain.clone()?;
    let is_due = head.writer == input.config.node
        && (input.state.last_change() > head.index || input.state.audit_size > head.audit_size)
        && record.recipients == input.config.recipients;
    is_due.then_some(Action::StoreIncrement { chain: record, head, confirm: Some(Vec::new()) })
}

/// Returns why this node could not continue from `head`, even with a working destination.
fn obstacle(input: Input<'_>, current: &CurrentChain, head: ChainHead) -> Option<&'static str> {
    if current.record.recipients != input.config.recipients {
        return Some("the chain is encrypted to other recipients");
    }
    let message = "the node has restarted or fallen too far behind, so it needs a new full backup";
    input.journal_start.is_none_or(|start| start > head.index).then_some(message)
}
