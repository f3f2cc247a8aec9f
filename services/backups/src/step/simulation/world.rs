//! A model of a cluster that runs the steps, and performs their actions with injected faults.

#![expect(clippy::wildcard_enum_match_arm, reason = "each function handles one group of actions")]

use std::collections::BTreeMap;
use std::time::Duration;

use backup_store::messages::{ChainReport, ChainRpc, VerifiedBackup};
use backup_store::{IncrementName, Retention, StoredIncrement};
use model::{BackupProgress, ChainHead, ChainRecord, DestinationReport};
use model_types::{NodeId, Time};
use tokio::time::Instant;
use wal::fault::Random;

use super::super::state::CurrentChain;
use super::super::*;
use super::initial_state;
use super::store::{BACKUP_BYTES, File, INCREMENT_BYTES, Store, short_hash};

pub(super) const SECOND: u64 = 1_000;
pub(super) const MINUTE: u64 = 60 * SECOND;
/// The time after which a node gives up a request other than that for a full backup.
const REQUEST_TIMEOUT: u64 = 10 * SECOND;
const TICK_INTERVAL: u64 = 20 * SECOND;
const TASKS: [Task; 3] = [Task::Monitor, Task::FullBackup, Task::Writer];

/// How a node's requests to its destination go wrong.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    Fails,
    DeniesWrites,
    /// Nothing is answered. A write may arrive minutes later.
    Hangs,
    HangsOnFullBackups,
    /// Half of the writes are stored, but return an error.
    LosesResponses,
    Slow,
}

pub(super) struct Node {
    pub(super) config: MemberConfig,
    pub(super) member: Member,
    schedule: Schedule,
    /// For each task, when it goes on, and the action that it waits for.
    tasks: [(u64, Option<Running>); 3],
    journal_start: u64,
    pub(super) is_up: bool,
    pub(super) fault: Option<Fault>,
    /// The store that the operators know of, and the one that the node's path leads to now.
    pub(super) home: usize,
    pub(super) mounted: usize,
    /// Set if the node names backups by its own clock, as release 0.5 does. That is off by this much.
    pub(super) name_offset: Option<i64>,
    snapshot: Option<Snapshot>,
}

struct Running {
    event: Event,
    /// A file that is stored when the action ends, and its store.
    write: Option<(usize, File)>,
}

/// A change that must be stored at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) index: u64,
    pub(super) made_at: u64,
    pub(super) is_material: bool,
}

pub(super) struct World {
    pub(super) random: Random,
    start: Instant,
    /// Milliseconds since the start.
    pub(super) now: u64,
    /// The error of most voters' clocks.
    pub(super) clock_offset: i64,
    pub(super) nodes: Vec<Node>,
    pub(super) leader: Option<usize>,
    pub(super) stores: Vec<Store>,
    pub(super) state: BackupState,
    chains: BTreeMap<u64, (ChainRecord, bool)>,
    pub(super) destinations: BTreeMap<NodeId, String>,
    pub(super) recorded: Option<VerifiedBackup>,
    late_writes: BTreeMap<u64, (usize, File)>,
    poll_at: u64,
    tick_at: u64,
    /// The changes that are not reported as backed up yet.
    pub(super) unsaved: Vec<Change>,
    /// When a file at either end of a chain was last lost, and when one from the middle was.
    pub(super) lost_at: Option<u64>,
    pub(super) gap_at: Option<u64>,
    pub(super) requests: u64,
    pub(super) increments: u64,
    /// When each full backup was stored, and when each arrived that its node had given up.
    pub(super) backups_at: Vec<u64>,
    pub(super) late_backups_at: Vec<u64>,
    pub(super) is_traced: bool,
}

impl World {
    pub(super) fn new(random: Random, config: &MemberConfig, size: usize, is_shared: bool) -> Self {
        let node = |number: usize| {
            let home = if is_shared { 0 } else { number };
            Node {
                config: MemberConfig { node: NodeId(number as u64), ..config.clone() },
                member: Member::default(),
                schedule: Schedule::default(),
                tasks: Default::default(),
                journal_start: 0,
                is_up: true,
                fault: None,
                home,
                mounted: home,
                name_offset: None,
                snapshot: None,
            }
        };
        Self {
            random,
            start: Instant::now(),
            now: 0,
            clock_offset: 0,
            nodes: (0..size).map(node).collect(),
            leader: Some(0),
            stores: (0..2 * size).map(|_| Store::default()).collect(),
            state: initial_state(),
            chains: BTreeMap::new(),
            destinations: BTreeMap::new(),
            recorded: None,
            late_writes: BTreeMap::new(),
            poll_at: 0,
            tick_at: 0,
            unsaved: Vec::new(),
            lost_at: None,
            gap_at: None,
            requests: 0,
            increments: 0,
            backups_at: Vec::new(),
            late_backups_at: Vec::new(),
            is_traced: false,
        }
    }

    pub(super) fn run_for(&mut self, duration: u64) {
        let end = self.now + duration;
        let mut steps_without_time = 0;
        loop {
            let mut next = (self.poll_at, None);
            for (number, node) in self.nodes.iter().enumerate() {
                for (task, (at, _)) in node.tasks.iter().enumerate() {
                    if node.is_up && *at < next.0 {
                        next = (*at, Some((number, task)));
                    }
                }
            }
            steps_without_time = if next.0 > self.now { 0 } else { steps_without_time + 1 };
            assert!(steps_without_time < 100, "a task never waits");
            self.now = next.0.clamp(self.now, end);
            while let Some(late) =
                self.late_writes.first_entry().filter(|late| *late.key() <= self.now)
            {
                let (store, file) = late.remove();
                self.late_backups_at.extend(matches!(file, File::Backup(_)).then_some(self.now));
                self.stores[store].add(file);
            }
            match next {
                (at, _) if at > end => return,
                (_, Some((number, task))) => self.step(number, task),
                (_, None) => self.poll(),
            }
        }
    }

    fn instant(&self) -> Instant {
        self.start + Duration::from_millis(self.now)
    }

    pub(super) fn update<T>(
        &mut self,
        number: usize,
        change: impl FnOnce(&mut Member, Input<'_>) -> T,
    ) -> T {
        let now = self.instant();
        let node = &mut self.nodes[number];
        let input = Input {
            now,
            config: &node.config,
            state: &self.state,
            leader: self.leader.map(|leader| NodeId(leader as u64)),
            may_write: true,
            journal_start: Some(node.journal_start),
        };
        change(&mut node.member, input)
    }

    fn step(&mut self, number: usize, task: usize) {
        let event = self.nodes[number].tasks[task].1.take().map(|running| {
            running.write.into_iter().for_each(|(store, file)| self.stores[store].add(file));
            if let Ok(Output::Backup(backup)) = running.event.result {
                self.backups_at.push(self.now);
                self.record_backup(backup);
            }
            running.event
        });
        let (action, floor) = self.update(number, |member, input| {
            let action = member.step(TASKS[task], input, event.as_ref());
            (action, (TASKS[task] == Task::Writer).then(|| member.journal_floor(input)))
        });
        let node = &mut self.nodes[number];
        node.journal_start = node.journal_start.max(floor.unwrap_or(0));
        if let Action::Wait(delay) = action {
            // On a node, the monitor sees the other tasks' failures at its next poll.
            node.tasks[0].0 = match node.tasks[0] {
                (_, None) if event.is_some_and(|event| event.result.is_err()) => self.now,
                (at, _) => at,
            };
            node.tasks[task].0 = self.now + millis(delay);
            return;
        }
        let started_at = self.instant();
        let (delay, result, write) = self.perform(number, &action);
        if self.is_traced {
            println!("{:>7} node {number}: {action:?} takes {delay}: {result:?}", self.now);
        }
        let running = Running { event: Event { action, started_at, result }, write };
        self.nodes[number].tasks[task] = (self.now.saturating_add(delay), Some(running));
    }

    /// Returns how long an action takes, its result, and the file that it stores at its end.
    fn perform(
        &mut self,
        number: usize,
        action: &Action,
    ) -> (u64, Result<Output, Failure>, Option<(usize, File)>) {
        let mut delay = 1 + self.random.below(30);
        let (is_write, timeout) = match action {
            Action::Snapshot | Action::CheckSharing(_) | Action::Report(_) | Action::Call(..) => {
                return (delay, self.ask_cluster(number, action), None);
            }
            Action::StoreBackup { stall_timeout, .. } => (true, millis(*stall_timeout)),
            Action::Probe | Action::StoreIncrement { .. } | Action::DeleteExpired { .. } => {
                (true, REQUEST_TIMEOUT)
            }
            _ => (false, REQUEST_TIMEOUT),
        };
        self.requests += 1;
        let is_backup = matches!(action, Action::StoreBackup { .. });
        let store = self.nodes[number].mounted;
        let fault = self.nodes[number].fault;
        let error = Err(Failure::Destination("injected".into()));
        if fault == Some(Fault::Fails) || (fault == Some(Fault::DeniesWrites) && is_write) {
            return (delay, error, None);
        }
        let (result, file) = self.access_store(number, action);
        let write = file.map(|file| (store, file));
        match fault {
            Some(Fault::Slow) => delay += self.random.below(3 * SECOND),
            Some(Fault::LosesResponses) if is_write && self.random.below(2) == 0 => {
                return (delay, error, write);
            }
            Some(fault @ (Fault::Hangs | Fault::HangsOnFullBackups))
                if is_backup || fault == Fault::Hangs =>
            {
                let arrival = self.now + self.random.below(3 * MINUTE);
                self.late_writes.extend(write.map(|write| (arrival, write)));
                let stalled = Err(Failure::Stalled("injected".into()));
                return (timeout, if is_backup { stalled } else { error }, None);
            }
            _ => {}
        }
        (delay, result, write)
    }

    fn access_store(
        &mut self,
        number: usize,
        action: &Action,
    ) -> (Result<Output, Failure>, Option<File>) {
        let node = &self.nodes[number];
        let store = &mut self.stores[node.mounted];
        let stored = |name| StoredIncrement { name, bytes: INCREMENT_BYTES };
        let result = match action {
            Action::Inspect { .. } => {
                let is_confirmed = |base: &u64| self.chains.get(base).map(|chain| chain.1);
                let bases = store.backups.keys().chain(store.chains.keys()).copied();
                let counted =
                    store.backups.iter().filter(|(base, _)| is_confirmed(base) != Some(false));
                let describe = |(_, (name, bytes)): (&u64, &(backup_store::BackupName, u64))| {
                    VerifiedBackup { at: name.at, index: name.index, bytes: *bytes }
                };
                Ok(Output::Inspected(Inspection {
                    recorded_destination: self.destinations.get(&node.config.node).cloned(),
                    confirmed_chain: bases.filter(|base| is_confirmed(base) == Some(true)).max(),
                    backups: counted.map(describe).collect(),
                }))
            }
            Action::StoreBackup { name, .. } => {
                let at = node.snapshot.as_ref().unwrap().at;
                let backup = VerifiedBackup { at, index: name.index, bytes: BACKUP_BYTES };
                return (Ok(Output::Backup(backup)), Some(File::Backup(*name)));
            }
            Action::StoreIncrement { chain, head, confirm } => {
                return self.store_increment(number, chain, *head, confirm.as_deref());
            }
            Action::ConfirmChain { chain, increments } => {
                store.confirm(chain, increments).then_some(Output::Done).ok_or(Failure::Missing)
            }
            Action::CheckChain { head, .. } => store
                .check(head)
                .map(|name| Output::Increment(*head, stored(name)))
                .ok_or(Failure::Missing),
            Action::DeleteExpired { newest, needed } => {
                let retention = Retention { keep: 1, interval: node.config.interval };
                let names = store.backups.values().map(|(name, _)| *name).collect();
                for name in retention.expired(names, self.state.time) {
                    if !needed.contains(&name.index) && name.index < newest.index {
                        store.backups.remove(&name.index);
                    }
                }
                store.chains.retain(|base, _| {
                    *base >= newest.index
                        || needed.contains(base)
                        || store.backups.contains_key(base)
                });
                Ok(Output::Done)
            }
            _ => Ok(Output::Done),
        };
        (result, None)
    }

    fn store_increment(
        &mut self,
        number: usize,
        chain: &ChainRecord,
        head: ChainHead,
        confirm: Option<&[StoredIncrement]>,
    ) -> (Result<Output, Failure>, Option<File>) {
        let node = &self.nodes[number];
        let store = &self.stores[node.mounted];
        let is_open = self.chains.get(&chain.base_index).is_some_and(|chain| chain.0.end.is_none());
        if !is_open || node.journal_start > head.index {
            return (Err(Failure::Other("the chain cannot continue".into())), None);
        }
        assert_eq!(chain.base_index, head.base_index, "the head belongs to another chain");
        assert!(self.state.index > head.index, "the increment would be empty");
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&self.random.below(u64::MAX).to_le_bytes());
        let next = ChainHead {
            index: self.state.index,
            at: self.state.time,
            hash,
            increments: head.increments + 1,
            bytes: head.bytes + INCREMENT_BYTES,
            audit_size: self.state.audit_size,
            is_recoverable: true,
            writer: node.config.node,
            ..head
        };
        let name = IncrementName {
            index: next.index,
            after: head.index,
            at: next.at,
            previous: short_hash(&head.hash),
            hash: short_hash(&hash),
        };
        let has_folder = !node.config.is_folder
            || (head.increments == 0 && store.has_backup(chain.base_index))
            || store.chains.contains_key(&chain.base_index);
        self.requests += 2 * u64::from(confirm.is_some());
        self.increments += 1;
        let result = match confirm {
            Some(increments) if !store.confirm(chain, increments) => Err(Failure::Missing),
            _ if !has_folder => Err(Failure::Destination("no such directory".into())),
            _ => Ok(Output::Increment(next, StoredIncrement { name, bytes: INCREMENT_BYTES })),
        };
        (result, has_folder.then_some(File::Increment(chain.base_index, name)))
    }

    fn ask_cluster(&mut self, number: usize, action: &Action) -> Result<Output, Failure> {
        let fail = |reason: &str| Failure::Other(reason.into());
        match action {
            Action::Call(node, request) => {
                let receiver = usize::try_from(node.0).unwrap();
                if !self.nodes[receiver].is_up {
                    return Err(fail("it is down"));
                }
                self.update(receiver, |member, input| match request {
                    ChainRpc::HandOver => member.writer.hand_over(NodeId(number as u64)),
                    ChainRpc::RequestIncrement { index } => {
                        member.writer.request_increment(input, *index);
                    }
                    _ => panic!("{request:?}"),
                });
                self.wake(receiver, Task::Writer);
            }
            Action::CheckSharing(base) => {
                let has = |node: &Node, index| self.stores[node.mounted].has_backup(index);
                let sharing = self.nodes.iter().filter(|node| node.is_up && has(node, base.index));
                let current = self.state.chain.as_ref().map(|chain| chain.head.base_index);
                if sharing.count() * 2 <= self.nodes.len()
                    && !current.is_some_and(|current| has(&self.nodes[number], current))
                {
                    return Err(fail("the destination is not shared"));
                }
            }
            _ if self.leader.is_none() => return Err(fail("there is no leader")),
            Action::Report(report) => self.apply(report),
            _ => {
                let own_time = self.nodes[number].name_offset.map(|offset| self.wall_clock(offset));
                let snapshot = Snapshot {
                    index: self.state.index,
                    at: own_time.unwrap_or(self.state.time),
                    bytes: BACKUP_BYTES,
                    digest: String::new(),
                    has_increment_secret: self.state.progress.is_some(),
                };
                self.nodes[number].snapshot = Some(snapshot.clone());
                return Ok(Output::Snapshot(snapshot));
            }
        }
        Ok(Output::Done)
    }

    /// Applies a report as the state machine does.
    fn apply(&mut self, report: &ChainReport) {
        self.commit();
        let current = self.state.chain.as_ref().map_or_default(|chain| chain.head);
        let Some(progress) = &mut self.state.progress else { return };
        let mut add_chain = |chain: &ChainRecord, is_confirmed: bool| {
            let is_new = chain.base_index > current.base_index
                && !self.chains.contains_key(&chain.base_index);
            self.chains.extend(is_new.then(|| (chain.base_index, (chain.clone(), is_confirmed))));
            is_new
        };
        match report {
            ChainReport::Begun(chain) => drop(add_chain(chain, true)),
            ChainReport::Destination(DestinationReport::UnconfirmedChain(chain)) => {
                if add_chain(chain, false) {
                    progress.invalidate(self.state.index, self.state.time);
                }
            }
            ChainReport::Destination(DestinationReport::FilesLost { .. }) => {
                assert!(self.lost_at.or(self.gap_at).is_some(), "no file was lost");
                progress.invalidate(self.state.index, self.state.time);
            }
            ChainReport::Destination(DestinationReport::HasBackups { node, destination }) => {
                self.destinations.remove(node);
                self.destinations.extend(destination.clone().map(|path| (*node, path)));
            }
            ChainReport::Stored(head) => {
                if (head.base_index, head.index) >= (current.base_index, current.index) {
                    progress.advance(*head, self.chains[&head.base_index].1);
                    for (chain, _) in self.chains.range_mut(..head.base_index).map(|entry| entry.1)
                    {
                        chain.end.get_or_insert(self.state.index);
                    }
                }
            }
        }
        self.state.chain = progress.head.map(|head| {
            let (record, is_confirmed) = self.chains[&head.base_index].clone();
            CurrentChain { record, head, is_confirmed }
        });
        let base = progress.head.map_or(0, |head| head.base_index);
        self.state.is_chain_starting = self.chains.range(base + 1..).next().is_some();
        self.check_reported_changes();
    }

    /// Checks that the key material that has just come to count as backed up can be restored.
    fn check_reported_changes(&mut self) {
        let through = self.state.stored_through();
        let saved = self.unsaved.extract_if(.., |change| change.index <= through);
        let newest = saved.filter(|change| change.is_material).last();
        self.state.has_pending_material =
            self.state.backup_before_use && self.unsaved.iter().any(|change| change.is_material);
        let Some(Change { index, made_at, .. }) = newest else { return };
        // No check can see a later loss, and a gap in the middle is found only every ten minutes.
        let is_excused = self.lost_at >= Some(made_at)
            || self.gap_at.is_some_and(|gap_at| made_at < gap_at + 10 * MINUTE + REQUEST_TIMEOUT);
        assert!(
            is_excused || self.restorable_index() >= index,
            "the key at index {index} counts as backed up at {}, but cannot be restored",
            self.now
        );
    }

    /// Returns how far a restore gets from the destinations that the operators know of.
    pub(super) fn restorable_index(&self) -> u64 {
        let homes = self.nodes.last().unwrap().home + 1;
        self.stores[..homes].iter().map(Store::restorable_index).max().unwrap()
    }

    fn record_backup(&mut self, backup: VerifiedBackup) {
        if self.leader.is_some() {
            self.commit();
            self.state.newest_backup_index = self.state.newest_backup_index.max(backup.index);
            self.recorded = self.state.newest(self.recorded.into_iter().chain([backup]));
        }
    }

    fn poll(&mut self) {
        self.poll_at = self.now + 500 + self.random.below(1_500);
        let Some(leader) = self.leader else { return };
        if self.now >= self.tick_at {
            self.tick_at = self.now + TICK_INTERVAL;
            self.commit();
        }
        let members = self.statuses();
        let poll = Poll {
            now: self.instant(),
            leader: NodeId(leader as u64),
            state: &self.state,
            members: &members,
            diverged_at: 0,
            state_bytes: 0,
        };
        match self.nodes[leader].schedule.step(poll) {
            None => {}
            Some(Decision::BeginContinuousBackup) => {
                self.state.progress = Some(BackupProgress::default());
                self.change(false);
            }
            Some(Decision::BeginBackup(node, reason)) => {
                let number = usize::try_from(node.0).unwrap();
                self.commit();
                assert!(self.update(number, |member, input| member.full.begin(input, reason)));
                self.wake(number, Task::FullBackup);
            }
        }
    }

    pub(super) fn statuses(&mut self) -> Vec<MemberStatus> {
        let recorded = self.recorded;
        let mut statuses = Vec::new();
        for number in 0..self.nodes.len() {
            if self.nodes[number].is_up {
                statuses.push(self.update(number, |member, input| MemberStatus {
                    node: input.config.node,
                    backup: member.status(input, recorded),
                    chain: member.chain_status(input),
                    destination: member.destination_state(input.config),
                }));
            }
        }
        statuses
    }

    fn wall_clock(&self, offset: i64) -> Time {
        Time((initial_state().time.0 + self.now).saturating_add_signed(offset))
    }

    /// Appends a log entry, which advances the replicated clock unless that is ahead.
    pub(super) fn commit(&mut self) {
        self.state.index += 1;
        self.state.time = self.state.time.max(self.wall_clock(self.clock_offset));
        for number in 0..self.nodes.len() {
            self.wake(number, Task::Writer);
        }
    }

    /// Creates a key or makes another change that must be stored at once, if there is a leader.
    pub(super) fn change(&mut self, is_material: bool) {
        if self.leader.is_none() {
            return;
        }
        self.commit();
        let state = &mut self.state;
        state.audit_size += 1;
        if let Some(progress) = &mut state.progress {
            progress.last_change = state.index;
            progress.behind_since.get_or_insert(state.time);
        }
        if is_material && state.backup_before_use {
            state.has_pending_material = true;
        } else if is_material {
            state.last_unguarded_material = state.index;
        }
        self.unsaved.push(Change { index: state.index, made_at: self.now, is_material });
    }

    pub(super) fn wake(&mut self, number: usize, task: Task) {
        if let (at, None) = &mut self.nodes[number].tasks[task as usize] {
            *at = self.now;
        }
    }

    /// Kills a node. Its uploads may still arrive.
    pub(super) fn stop(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        node.is_up = false;
        for (_, running) in std::mem::take(&mut node.tasks) {
            let write = running.and_then(|running| running.write);
            self.late_writes
                .extend(write.map(|write| (self.now + self.random.below(SECOND), write)));
        }
        node.member = Member::default();
        node.schedule = Schedule::default();
        let up = self.nodes.iter().filter(|node| node.is_up).count();
        self.leader.take_if(|leader| *leader == number || up * 2 <= self.nodes.len());
    }

    pub(super) fn start(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        if !std::mem::replace(&mut node.is_up, true) {
            node.journal_start = self.state.index;
        }
    }

    /// Elects a random node, if most are up.
    pub(super) fn elect(&mut self) {
        let up: Vec<_> = (0..self.nodes.len()).filter(|number| self.nodes[*number].is_up).collect();
        if up.len() * 2 > self.nodes.len() {
            self.leader.iter().for_each(|old| self.nodes[*old].schedule.step_down());
            self.leader = Some(up[self.pick(up.len())]);
            self.commit();
        }
    }

    pub(super) fn pick(&mut self, count: usize) -> usize {
        usize::try_from(self.random.below(count as u64)).unwrap()
    }
}

/// Rounds up, so that a task that waits does not wake before its time.
fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX)
}
