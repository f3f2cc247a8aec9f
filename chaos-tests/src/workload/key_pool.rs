//! Chooses, without I/O, which key the mixed workload uses next.
//!
//! A key is retired before its history gets too hard for the linearizability checker. It stays in
//! use until its successor exists, so that the load continues while the cluster cannot create keys.
//!
//! With `backup_before_use`, a rotation adds its version and makes it primary in two steps. The
//! checker's model has one step, so no other change of the key may then overlap a rotation.

use super::acknowledged::Value;
use super::command::{Command, Reply};
use super::tracked_key::TrackedKey;
use super::{WorkloadOptions, xks};
use crate::history::{Action, Outcome};
use crate::random::Random;

/// A key needs a successor after this many served operations.
const OPERATIONS_PER_KEY: u32 = 400;
/// A key is no longer chosen after this many served operations, even if it has no successor.
const OPERATIONS_PER_KEY_MAX: u32 = 2_000;
/// The limit on a key's pending and unknown writes, each of which can double the checker's work.
const UNSETTLED_WRITES_MAX: u32 = 4;
/// A write prefers a revoked key among this many candidates, which keeps most keys usable.
const WRITE_CANDIDATES: usize = 3;

#[derive(Debug)]
pub(super) struct KeyPool {
    /// Every key that may exist, including retired ones.
    pub keys: Vec<TrackedKey>,
    /// Whether the cluster serves the XKS API. Some new keys are then external keys.
    pub has_xks: bool,
    /// Every acknowledged ciphertext, if the cluster will be restored from its backup.
    pub ciphertexts: Vec<Value>,
    has_backup: bool,
    entries: Vec<PoolEntry>,
    creates: u64,
    write_percent: u64,
    mostly_rotations: bool,
}

#[derive(Clone, Debug, Default)]
struct PoolEntry {
    /// The index of the key in use.
    key: Option<usize>,
    is_creating: bool,
}

/// A command whose reply must be passed to [`KeyPool::complete`].
#[derive(Clone, Debug)]
pub(super) struct Assignment {
    pub command: Command,
    subject: Subject,
}

#[derive(Clone, Copy, Debug)]
enum Subject {
    NewKey { entry: usize },
    ExistingKey { entry: usize, key: usize },
}

impl KeyPool {
    pub(super) fn new(options: &WorkloadOptions) -> Self {
        let entries = vec![PoolEntry::default(); options.keys.max(1)];
        Self {
            keys: Vec::new(),
            has_xks: false,
            ciphertexts: Vec::new(),
            has_backup: options.has_backup,
            entries,
            creates: 0,
            write_percent: options.write_percent.into(),
            mostly_rotations: options.mostly_rotations,
        }
    }

    /// Chooses the next command. Returns `None` if the chosen key is still being created.
    pub(super) fn assign(&mut self, random: &mut Random) -> Option<Assignment> {
        let writes = random.percent(self.write_percent);
        let preferred = if writes { self.find_revoked(random) } else { self.find_usable(random) };
        let entry = preferred.unwrap_or_else(|| random.index(self.entries.len()));
        if self.needs_new_key(entry) {
            self.entries[entry].is_creating = true;
            // Names are never reused, because a create with an unknown outcome may have succeeded.
            self.creates += 1;
            let prefix = if self.is_for_xks(entry) { xks::KEY_PREFIX } else { "key-" };
            let command = Command::manage(&format!("{prefix}{}", self.creates), Action::Create);
            return Some(Assignment { command, subject: Subject::NewKey { entry } });
        }
        let current = self.entries[entry].key?;
        // Retired keys have left the server's caches and have been through snapshots and rewraps.
        let key =
            if !writes && random.percent(3) { random.index(self.keys.len()) } else { current };
        let tracked = &mut self.keys[key];
        if tracked.served >= OPERATIONS_PER_KEY_MAX {
            return None;
        }
        let write = (writes
            && tracked.pending_writes + tracked.unknown_writes < UNSETTLED_WRITES_MAX)
            .then(|| tracked.choose_write(random, self.mostly_rotations))
            .filter(|action| !(self.has_backup && tracked.overlaps_rotation(*action)));
        let command = match write {
            Some(action) => tracked.start_write(action),
            None => tracked.choose_read(random),
        };
        Some(Assignment { command, subject: Subject::ExistingKey { entry, key } })
    }

    /// Chooses an encrypt or decrypt, if possible with a key that is not revoked.
    pub(super) fn assign_use(&self, random: &mut Random) -> Option<Assignment> {
        let in_use =
            self.entries.iter().enumerate().filter_map(|(entry, it)| Some((entry, it.key?)));
        let (entry, key) =
            in_use.min_by_key(|(_, key)| self.keys[*key].restoring_action().is_some())?;
        let command = self.keys[key].choose_use(random);
        Some(Assignment { command, subject: Subject::ExistingKey { entry, key } })
    }

    /// Takes note of a reply. After an acknowledged revocation, returns a use that must be denied.
    pub(super) fn complete(
        &mut self,
        assignment: &Assignment,
        reply: Reply,
        random: &mut Random,
    ) -> Option<Assignment> {
        let Assignment { command, subject } = assignment;
        let is_ok = matches!(reply.outcome, Outcome::Ok(_));
        if self.has_backup {
            self.ciphertexts.extend(reply.value.clone());
        }
        match *subject {
            Subject::NewKey { entry } => {
                self.entries[entry].is_creating = false;
                if is_ok && let Some(retired) = self.entries[entry].key.replace(self.keys.len()) {
                    self.keys[retired].large_value = None;
                }
                if is_ok || reply.outcome == Outcome::Unknown {
                    self.keys.push(TrackedKey::new(command.key().to_owned()));
                }
                None
            }
            Subject::ExistingKey { entry, key } => {
                let tracked = &mut self.keys[key];
                tracked.observe(command.action(), reply);
                if self.entries[entry].key != Some(key) {
                    tracked.large_value = None;
                }
                let command = tracked.use_revoked_by(command.action(), random)?;
                is_ok.then_some(Assignment { command, subject: *subject })
            }
        }
    }

    fn key_of(&self, entry: usize) -> Option<&TrackedKey> {
        self.entries[entry].key.map(|key| &self.keys[key])
    }

    /// A quarter of the keys in use are external keys.
    fn is_for_xks(&self, entry: usize) -> bool {
        self.has_xks && entry % 4 == 1
    }

    fn needs_new_key(&self, entry: usize) -> bool {
        !self.entries[entry].is_creating
            && self.key_of(entry).is_none_or(|key| {
                key.served >= OPERATIONS_PER_KEY
                    || key.unknown_writes >= UNSETTLED_WRITES_MAX / 2
                    || (self.is_for_xks(entry) && !key.name.starts_with(xks::KEY_PREFIX))
            })
    }

    /// Tries only one candidate, so that revoked keys still get some reads.
    fn find_usable(&self, random: &mut Random) -> Option<usize> {
        let entry = random.index(self.entries.len());
        self.key_of(entry)?.restoring_action().is_none().then_some(entry)
    }

    fn find_revoked(&self, random: &mut Random) -> Option<usize> {
        (0..WRITE_CANDIDATES).map(|_| random.index(self.entries.len())).find(|entry| {
            self.key_of(*entry)
                .is_some_and(|key| key.pending_writes == 0 && key.restoring_action().is_some())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::history::ObservedResponse;

    const CLIENTS: u32 = 40;

    /// Returns each key's number of successes and of unknown outcomes. From round `outage` on, no
    /// write gets a response.
    fn simulate(seed: u64, outage: u32) -> Vec<(u32, u32)> {
        let mut pool = KeyPool::new(&WorkloadOptions::default());
        let mut random = Random::new(seed);
        let mut counts = BTreeMap::<String, (u32, u32)>::new();
        for round in 0..1_000 {
            let pending: Vec<_> = (0..CLIENTS).filter_map(|_| pool.assign(&mut random)).collect();
            for assignment in pending {
                let (served, unknown) = counts.entry(assignment.command.key().into()).or_default();
                let outcome = if round < outage || assignment.command.action().is_read() {
                    *served += 1;
                    Outcome::Ok(ObservedResponse::Done)
                } else {
                    *unknown += 1;
                    Outcome::Unknown
                };
                let is_revocation = outcome != Outcome::Unknown
                    && matches!(
                        assignment.command.action(),
                        Action::Disable | Action::DisableVersion(_) | Action::ScheduleDestruction
                    );
                let follow_up = pool.complete(&assignment, outcome.into(), &mut random);
                assert_eq!(follow_up.is_some(), is_revocation, "seed {seed}");
            }
        }
        assert_eq!(pool.keys.len(), counts.len(), "seed {seed}: the final reads need every key");
        counts.into_values().collect()
    }

    #[test]
    fn with_a_backup_no_change_overlaps_a_rotation() {
        for has_backup in [false, true] {
            let options = WorkloadOptions { has_backup, write_percent: 50, ..Default::default() };
            let mut pool = KeyPool::new(&options);
            let mut random = Random::new(1);
            let mut unsettled = BTreeMap::<String, Vec<Action>>::new();
            let mut rotations = 0;
            let mut overlaps = 0;
            for _ in 0..200 {
                let pending: Vec<_> =
                    (0..CLIENTS).filter_map(|_| pool.assign(&mut random)).collect();
                let commands = pending.iter().map(|assignment| &assignment.command);
                for command in commands.filter(|command| !command.action().is_read()) {
                    let writes = unsettled.entry(command.key().into()).or_default();
                    writes.push(command.action());
                    rotations += u32::from(command.action() == Action::Rotate);
                    overlaps += u32::from(writes.len() > 1 && writes.contains(&Action::Rotate));
                }
                for assignment in pending {
                    let command = &assignment.command;
                    let mut outcome = Outcome::Unknown;
                    if random.percent(95) {
                        outcome = Outcome::Ok(ObservedResponse::Done);
                        let writes = unsettled.entry(command.key().into()).or_default();
                        let position = writes.iter().position(|write| *write == command.action());
                        position.map(|position| writes.remove(position));
                    }
                    pool.complete(&assignment, outcome.into(), &mut random);
                }
            }
            assert!(rotations > 20, "{rotations}");
            assert_eq!(overlaps == 0, has_backup, "{overlaps}");
        }
    }

    #[test]
    fn histories_stay_short_even_through_an_outage() {
        for seed in 0..3 {
            for (outage, served_max) in
                [(u32::MAX, OPERATIONS_PER_KEY * 3 / 2), (100, OPERATIONS_PER_KEY_MAX + CLIENTS)]
            {
                for (served, unknown) in simulate(seed, outage) {
                    assert!(served <= served_max, "seed {seed}: {served}");
                    assert!(unknown <= UNSETTLED_WRITES_MAX, "seed {seed}: {unknown}");
                }
            }
        }
    }
}
