//! Decides when a full backup is due, and which node takes it.
//!
//! The schedule is not replicated. The members report the backups in their destinations, so a new
//! leader sees the same history.

use std::cmp::Reverse;
use std::time::Duration;

use backup_store::messages::{BackupStatus, ChainStatus, DestinationState, VerifiedBackup};
use model_types::{NodeId, Time};
use tokio::time::Instant;

use super::state::CurrentChain;
use super::timing::{Age, Backoff};
use super::{BackupReason, BackupState};

/// Once every node has failed, a backup is retried after a tenth of the interval, capped at this.
const MAX_RETRY_DELAY: Duration = Duration::from_mins(10);
/// How long another node's chain may be interrupted before a new one replaces it. This gives the
/// leader time to take it over.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// A writer that reports no failure is replaced if a change has waited this long for any progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(1);
/// A restore fetches each increment with a request of its own.
const CHAIN_INCREMENTS_MAX: u64 = 10_000;
/// A restore keeps the increments in memory, so a chain ends when they reach this size or a quarter
/// of the full backup's, whichever is larger.
const CHAIN_BYTES_MIN: u64 = 64 << 20;
/// The shortest delay between two attempts to start a chain.
const CHAIN_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Failed attempts double the delay only this often, so that a chain starts soon after an outage.
const FAILURE_DOUBLINGS_MAX: u32 = 3;
/// Each attempt builds a snapshot, so the delay grows by a second for this much state.
const STATE_BYTES_PER_SECOND: u64 = 4 << 20;

/// What a member has told the leader.
#[derive(Clone, Debug)]
pub(crate) struct MemberStatus {
    pub(crate) node: NodeId,
    pub(crate) backup: BackupStatus,
    pub(crate) chain: ChainStatus,
    pub(crate) destination: DestinationState,
}

/// What the leader knows at the time of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Poll<'a> {
    pub(crate) now: Instant,
    pub(crate) leader: NodeId,
    pub(crate) state: &'a BackupState,
    /// The members that have a backup schedule, have responded and have not diverged.
    pub(crate) members: &'a [MemberStatus],
    /// A diverged member may have written any backup or increment from before this log index.
    pub(crate) diverged_at: u64,
    pub(crate) state_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Decision {
    /// Create the secret that authenticates increments, which every later full backup contains.
    BeginContinuousBackup,
    BeginBackup(NodeId, BackupReason),
}

/// What a node remembers between polls. Followers use it only to measure ages.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    newest: Age<u64>,
    lag: Age<(Time, u64)>,
    /// The log index and the cluster time at which this leader last asked for a backup.
    asked_at: Option<(u64, Time)>,
    round: Option<Round>,
    /// The head and its writer, and since when a change has waited for them.
    waiting: Option<((u64, NodeId), Instant)>,
    interrupted_since: Option<Instant>,
    chain_backoff: ChainBackoff,
}

/// The attempts to take one backup that is due.
#[derive(Debug)]
struct Round {
    /// The indexes of the newest backup and of the last request. A change of either ends the round.
    key: (Option<u64>, u64),
    /// The nodes that have tried, the most recent last.
    tried: Vec<NodeId>,
    /// When an attempt last began, or was last seen running.
    active_at: Instant,
    backoff: Backoff,
}

impl Schedule {
    pub(crate) fn step(&mut self, poll: Poll<'_>) -> Option<Decision> {
        if poll.members.iter().any(|member| member.backup.running) {
            self.round.iter_mut().for_each(|round| round.active_at = poll.now);
            return None;
        }
        let is_continuous = poll.members.iter().any(|member| member.chain.is_continuous);
        if is_continuous && poll.state.progress.is_none() {
            return Some(Decision::BeginContinuousBackup);
        }
        let chain = poll.state.chain.as_ref().filter(|_| is_continuous);
        let decision = match self.select_for_schedule(poll, chain) {
            Some(node) => Decision::BeginBackup(node, BackupReason::Schedule),
            None => {
                Decision::BeginBackup(self.select_for_chain(poll, chain)?, BackupReason::NewChain)
            }
        };
        self.asked_at = Some((poll.state.index, poll.state.time));
        Some(decision)
    }

    /// Forgets the attempts that this node has made as the leader.
    pub(crate) fn step_down(&mut self) {
        let Self { newest, lag, .. } = std::mem::take(self);
        *self = Self { newest, lag, ..Self::default() };
    }

    /// Returns the age of the cluster's newest backup.
    pub(crate) fn age(
        &mut self,
        newest: VerifiedBackup,
        state: &BackupState,
        now: Instant,
    ) -> Duration {
        // A backup that is dated too early would otherwise be due again at once.
        let asked_at = self.asked_at.filter(|(index, _)| *index <= newest.index);
        let at = asked_at.map_or(newest.at, |(_, at)| at.max(newest.at));
        self.newest.of(newest.index, at, state.time, now)
    }

    /// Returns the age of the oldest change that must be stored. It is zero only if there is none.
    pub(crate) fn lag(&mut self, state: &BackupState, now: Instant) -> Duration {
        let since = match &state.progress {
            Some(progress) => progress.behind_since.map(|since| ((since, progress.through), since)),
            // Until a node begins the continuous backup, no record says since when versions wait.
            None => state.has_pending_material.then_some(((Time(0), 0), Time(u64::MAX))),
        };
        let Some((key, since)) = since else {
            self.lag = Age::default();
            return Duration::ZERO;
        };
        self.lag.of(key, since, state.time, now).max(Duration::from_millis(1))
    }

    fn select_for_schedule(
        &mut self,
        poll: Poll<'_>,
        chain: Option<&CurrentChain>,
    ) -> Option<NodeId> {
        let Poll { now, state, .. } = poll;
        // The chain's full backup counts even while the node that wrote it is down.
        let listed = poll.members.iter().filter_map(|member| member.backup.last);
        let newest = state.newest(listed.chain(chain.map(CurrentChain::base)));
        let newest =
            newest.filter(|last| last.index >= poll.diverged_at.max(state.requested_index));
        let age = newest.map_or(Duration::MAX, |newest| self.age(newest, state, now));
        let key = (newest.map(|newest| newest.index), state.requested_index);
        self.round.take_if(|round| round.key != key);
        let tried = self.round.as_ref().map_or(&[][..], |round| &round.tried);
        let due = poll.members.iter().filter(|member| {
            member.destination != DestinationState::Unchecked && age >= member.interval()
        });
        let best = due.min_by_key(|member| {
            let last_try = tried.iter().position(|node| *node == member.node);
            (member.destination, last_try, member.rank(poll.leader))
        })?;
        if let Some(round) = &self.round {
            let is_promising =
                best.destination == DestinationState::Working && !tried.contains(&best.node);
            let retry_at = round.active_at + (best.interval() / 10).min(MAX_RETRY_DELAY);
            if !is_promising && now < retry_at.max(round.backoff.retry_at) {
                return None;
            }
        }
        let previous = self.round.take();
        let backoff = Backoff::after(previous.as_ref().map(|round| round.backoff), now, now);
        let mut tried = previous.map_or_default(|round| round.tried);
        tried.retain(|node| *node != best.node);
        tried.push(best.node);
        self.round = Some(Round { key, tried, active_at: now, backoff });
        Some(best.node)
    }

    fn select_for_chain(&mut self, poll: Poll<'_>, chain: Option<&CurrentChain>) -> Option<NodeId> {
        let Poll { now, state, .. } = poll;
        let mut stalled_writer = None;
        if let Some(chain) = chain {
            let key = (chain.head.index, chain.head.writer);
            let is_behind = state.last_change() > chain.head.index;
            self.waiting.take_if(|(known, _)| *known != key || !is_behind);
            let (_, since) = *self.waiting.get_or_insert((key, now));
            stalled_writer = (now - since >= PROGRESS_TIMEOUT).then_some(chain.head.writer);
            if stalled_writer.is_none() && !needs_new_chain(poll, chain) {
                self.interrupted_since = None;
                return None;
            }
            let since = *self.interrupted_since.get_or_insert(now);
            if chain.head.writer != poll.leader && now - since < TAKEOVER_TIMEOUT {
                return None;
            }
        }
        // A node whose destination fails finds out by itself when it works again.
        let candidates = poll.members.iter().filter(|member| {
            member.chain.is_continuous && member.destination < DestinationState::Failing
        });
        let best = candidates.min_by_key(|member| {
            (member.destination, Some(member.node) == stalled_writer, member.rank(poll.leader))
        })?;
        self.chain_backoff
            .allows(now, state.newest_backup_index, poll.state_bytes)
            .then_some(best.node)
    }
}

impl MemberStatus {
    fn interval(&self) -> Duration {
        self.backup.interval_ms.map_or(Duration::MAX, Duration::from_millis)
    }

    /// Puts first a node that has not failed or failed longest ago, then one that writes increments,
    /// then a follower, and then the node with the newest backup, so that backups collect in one folder.
    fn rank(&self, leader: NodeId) -> impl Ord + use<> {
        (
            self.chain.start_failure.as_ref().map(|(at, _)| *at),
            self.chain.failure.is_some(),
            !self.chain.is_continuous,
            self.node == leader,
            Reverse(self.backup.last.map(|last| last.index)),
            self.node,
        )
    }
}

/// Whether the chain has become slow to restore, may be damaged, does not count, or cannot continue.
fn needs_new_chain(poll: Poll<'_>, chain: &CurrentChain) -> bool {
    let CurrentChain { record, head, is_confirmed } = chain;
    let mut writers = poll.members.iter().filter(|member| member.chain.is_continuous);
    let can_continue = writers.clone().any(|member| {
        let failure = member.chain.failure_of(head);
        member.node == head.writer && !failure.is_some_and(|failure| failure.needs_new_chain)
    });
    // A node cannot decrypt its chain, so only a drill can find a damaged file in it. A chain's time
    // has whole seconds.
    let has_failed_drill = poll.state.failed_drill.is_some_and(|(at, index)| {
        at.0 / 1000 > record.at.0 / 1000 || (head.base_index..=head.index).contains(&index)
    });
    !can_continue
        || has_failed_drill
        || (!is_confirmed && writers.any(|member| member.destination == DestinationState::Working))
        || head.increments >= CHAIN_INCREMENTS_MAX
        || head.bytes >= CHAIN_BYTES_MIN.max(record.base_bytes / 4)
}

/// Paces the full backups outside the schedule. While their chains do not last, the delay doubles,
/// so that they do not fill the destination.
#[derive(Debug, Default)]
struct ChainBackoff {
    /// The earliest time for the next attempt, and the newest backup's index before the last one.
    last: Option<(Instant, u64)>,
    doublings: u32,
}

impl ChainBackoff {
    /// Whether an attempt may start now. If so, it counts as started.
    fn allows(&mut self, now: Instant, newest_index: u64, state_bytes: u64) -> bool {
        match self.last {
            Some((next, _)) if now < next => return false,
            // No attempt was needed for a while, so the last chain has lasted.
            Some((next, _)) if now > next + Duration::from_mins(1) => self.doublings = 0,
            Some((_, before)) if newest_index > before => self.doublings += 1,
            Some(_) if self.doublings < FAILURE_DOUBLINGS_MAX => self.doublings += 1,
            Some(_) | None => {}
        }
        let delay = CHAIN_RETRY_DELAY + Duration::from_secs(state_bytes / STATE_BYTES_PER_SECOND);
        let delay = delay.saturating_mul(2_u32.saturating_pow(self.doublings));
        self.last = Some((now + delay.min(MAX_RETRY_DELAY), newest_index));
        true
    }
}

#[cfg(test)]
mod tests {
    use backup_store::messages::WriterFailure;
    use model::{BackupProgress, ChainHead, ChainRecord};

    use super::super::simulation::initial_state;
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Three members with an hourly schedule. The first one leads.
    fn members() -> Vec<MemberStatus> {
        let member = |node| MemberStatus {
            node: NodeId(node),
            backup: BackupStatus { interval_ms: Some(HOUR), ..BackupStatus::default() },
            chain: ChainStatus::default(),
            destination: DestinationState::Working,
        };
        (1..=3).map(member).collect()
    }

    fn poll<'a>(state: &'a BackupState, members: &'a [MemberStatus]) -> Poll<'a> {
        let now = Instant::now();
        Poll { now, leader: NodeId(1), state, members, diverged_at: 0, state_bytes: 0 }
    }

    fn node_of(decision: Option<Decision>) -> Option<u64> {
        let Decision::BeginBackup(node, _) = decision? else { panic!("{decision:?}") };
        Some(node.0)
    }

    #[test]
    fn due_backup_is_assigned_to_one_node() {
        type Case = (&'static str, Option<u64>, fn(&mut Vec<MemberStatus>, &mut BackupState));
        fn store(members: &mut [MemberStatus], at: u64) {
            members[2].backup.last = Some(VerifiedBackup { at: Time(at), index: 1, bytes: 1 });
        }
        let cases: [Case; _] = [
            ("no node has a schedule", None, |members, _| members.clear()),
            ("a follower is preferred", Some(2), |_, _| {}),
            ("the leader is the fallback", Some(1), |members, _| members.truncate(1)),
            ("it has the newest backup", Some(3), |members, _| store(members, 8 * HOUR)),
            ("none is due yet", None, |members, _| store(members, 8 * HOUR + 1)),
            ("the newest is from the future", Some(3), |members, _| store(members, 10 * HOUR)),
            ("one is running", None, |members, _| members[1].backup.running = true),
            ("a working node is preferred", Some(1), |members, _| {
                members[1].destination = DestinationState::Emptied;
                members[2].destination = DestinationState::Failing;
            }),
            ("an operator has asked", Some(3), |members, state| {
                store(members, 9 * HOUR);
                state.requested_index = 2;
            }),
        ];
        for (case, expected, change) in cases {
            let mut members = members();
            let mut state = BackupState { index: 9, time: Time(9 * HOUR), ..initial_state() };
            change(&mut members, &mut state);
            assert_eq!(
                node_of(Schedule::default().step(poll(&state, &members))),
                expected,
                "{case}"
            );
        }
    }

    #[test]
    fn each_node_tries_at_once_and_then_they_take_turns_slowly() {
        let state = initial_state();
        let members = members();
        let first = poll(&state, &members);
        let mut schedule = Schedule::default();
        let attempts = (0..800).filter_map(|second| {
            let now = first.now + Duration::from_secs(second);
            Some((second, node_of(schedule.step(Poll { now, ..first }))?))
        });
        assert_eq!(attempts.collect::<Vec<_>>(), [(0, 2), (1, 3), (2, 1), (362, 2), (722, 3)]);
    }

    #[test]
    fn a_new_chain_is_needed_if_the_old_one_is_long_or_cannot_continue() {
        type Case = (bool, fn(&mut CurrentChain, &mut MemberStatus, &mut BackupState));
        fn fail(writer: &mut MemberStatus, base_index: u64, needs_new_chain: bool) {
            let reason = String::new();
            writer.chain.failure = Some(WriterFailure { base_index, reason, needs_new_chain });
        }
        let cases: [Case; _] = [
            (false, |_, _, _| {}),
            (true, |_, writer, _| writer.node = NodeId(3)),
            (true, |_, writer, _| writer.chain.is_continuous = false),
            (false, |_, writer, _| fail(writer, 5, false)),
            (true, |_, writer, _| fail(writer, 5, true)),
            (false, |_, writer, _| fail(writer, 4, true)),
            (true, |chain, _, _| chain.head.increments = CHAIN_INCREMENTS_MAX),
            (true, |chain, _, _| chain.head.bytes = CHAIN_BYTES_MIN),
            (false, |chain, _, _| {
                chain.head.bytes = CHAIN_BYTES_MIN;
                chain.record.base_bytes = 1 << 30;
            }),
            (true, |chain, _, _| chain.is_confirmed = false),
            (false, |chain, writer, _| {
                chain.is_confirmed = false;
                writer.destination = DestinationState::Emptied;
            }),
            (false, |_, _, state| state.failed_drill = Some((Time(HOUR), 4))),
            (true, |_, _, state| state.failed_drill = Some((Time(HOUR), 6))),
            (true, |_, _, state| state.failed_drill = Some((Time(2 * HOUR), 0))),
        ];
        for (case, (expected, change)) in cases.into_iter().enumerate() {
            let mut state = initial_state();
            let mut chain = chain(&state);
            let mut writer = members().remove(0);
            writer.chain.is_continuous = true;
            change(&mut chain, &mut writer, &mut state);
            assert_eq!(needs_new_chain(poll(&state, &[writer]), &chain), expected, "case {case}");
        }
    }

    fn chain(state: &BackupState) -> CurrentChain {
        let record = ChainRecord {
            cluster: state.cluster,
            base_index: 5,
            base_bytes: 0,
            folder: String::new(),
            recipients: [0; 32],
            at: Time(HOUR),
            node_name: String::new(),
            end: None,
        };
        let head = ChainHead { base_index: 5, index: 7, writer: NodeId(1), ..ChainHead::default() };
        CurrentChain { record, head, is_confirmed: true }
    }

    #[test]
    fn a_writer_without_progress_is_replaced_although_it_reports_no_failure() {
        let mut state = BackupState { index: 9, time: Time(HOUR), ..initial_state() };
        state.chain = Some(chain(&state));
        state.progress = Some(BackupProgress { last_change: 8, ..BackupProgress::default() });
        let mut members = members();
        for member in &mut members {
            member.chain.is_continuous = true;
        }
        let first = poll(&state, &members);
        let mut schedule = Schedule::default();
        assert_eq!(schedule.step(first), None);
        let later = Poll { now: first.now + PROGRESS_TIMEOUT, ..first };
        assert_eq!(node_of(schedule.step(later)), Some(2));
    }

    #[test]
    fn extra_backups_slow_down_most_while_they_are_stored() {
        let start = Instant::now();
        let attempts = |is_stored: bool| {
            let mut backoff = ChainBackoff::default();
            let mut newest = 0;
            let mut allows = |second: &u64| {
                let is_allowed = backoff.allows(start + Duration::from_secs(*second), newest, 0);
                newest += u64::from(is_allowed && is_stored);
                is_allowed
            };
            (0..70).filter(&mut allows).collect::<Vec<_>>()
        };
        assert_eq!(attempts(false), [0, 2, 6, 14, 30, 46, 62]);
        assert_eq!(attempts(true), [0, 2, 6, 14, 30, 62]);
    }
}
