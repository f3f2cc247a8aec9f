//! Checks P9 on random histories, in which any backup is restored with any tombstone list.
//!
//! Every piece of key material is a unique number, so the model needs no version numbers, log
//! indexes or cluster ids to say which material a cluster has erased.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{ClusterId, Epoch, KeyId, Span, Time, Version};
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::backup_before_use::set;
use super::changes::*;
use super::continuous_backup::{store, with_kit};
use super::erasure_hold::{in_old_form, wait};
use super::key_recovery::recovery;
use super::lifecycle::{NONE, amend, begin_import, external, hours, step, with};
use super::linked::{link_ca, link_key, link_version, needs_consent, roll_over};
use super::replica::{Replica, plan};
use crate::*;

const KEYS: [&str; 5] = ["plain", "expiry", "import", "linked", "ca-a"];
const WRAPPED_KEYS: &[&str] = KEYS.split_at(3).0;
const LINKED_KEYS: &[&str] = KEYS.split_at(3).1;

#[derive(Clone, Debug)]
enum Event {
    Rotate(&'static str),
    Step(&'static str, Option<u32>, LifecycleStep),
    ScheduleDestruction(&'static str, Option<u32>),
    /// Schedules a destruction, and waits until it is due.
    Destroy(&'static str, Option<u32>),
    Import {
        version: u32,
        expires: bool,
    },
    DeleteMaterial,
    RemoveExpiries,
    Wait {
        days: u64,
    },
    Backup,
    List {
        is_old_form: bool,
    },
    Restore {
        backup: Index,
        list: Option<Index>,
        days_until_start: u64,
    },
    Recover,
    /// Returns a key, or one version, from a backup.
    RecoverKey(&'static str, Option<u32>, Index),
    /// Stores the state in the backup destination, where a kit may be unable to open it.
    StoreIncrement {
        is_recoverable: bool,
    },
    /// Commits the report of the last stored increment.
    ReportProgress,
    SetBackupBeforeUse(bool),
    /// Restores the newest state in the destination that a kit opens.
    TotalLoss,
}

fn event(keys: &'static [&'static str]) -> impl Strategy<Value = Event> {
    let key = || select(keys);
    let version = || prop::option::weighted(0.7, 1..4_u32);
    let steps =
        vec![LifecycleStep::Disable, LifecycleStep::Enable, LifecycleStep::CancelDestruction];
    let restore =
        (any::<Index>(), prop::option::weighted(0.8, any::<Index>()), select(vec![0, 0, 9]));
    prop_oneof![
        5 => key().prop_map(Event::Rotate),
        4 => (key(), version(), select(steps)).prop_map(|(key, version, step)| Event::Step(key, version, step)),
        2 => (key(), version()).prop_map(|(key, version)| Event::ScheduleDestruction(key, version)),
        3 => (key(), version()).prop_map(|(key, version)| Event::Destroy(key, version)),
        3 => (1..3_u32, any::<bool>()).prop_map(|(version, expires)| Event::Import { version, expires }),
        1 => Just(Event::DeleteMaterial),
        1 => Just(Event::RemoveExpiries),
        1 => select(vec![1, 8]).prop_map(|days| Event::Wait { days }),
        4 => Just(Event::Backup),
        4 => any::<bool>().prop_map(|is_old_form| Event::List { is_old_form }),
        6 => restore.prop_map(|(backup, list, days_until_start)| Event::Restore { backup, list, days_until_start }),
        1 => Just(Event::Recover),
        5 => (key(), version(), any::<Index>()).prop_map(|(key, version, backup)| Event::RecoverKey(key, version, backup)),
    ]
}

/// Mixes continuous backup into the other events.
fn event_with_increments() -> impl Strategy<Value = Event> {
    prop_oneof![
        8 => event(WRAPPED_KEYS),
        1 => select(LINKED_KEYS).prop_map(Event::Rotate),
        4 => select(&KEYS[..2]).prop_map(Event::Rotate),
        5 => prop::bool::weighted(0.8).prop_map(|is_recoverable| Event::StoreIncrement { is_recoverable }),
        5 => Just(Event::ReportProgress),
        3 => prop::bool::weighted(0.7).prop_map(Event::SetBackupBeforeUse),
        1 => Just(Event::TotalLoss),
    ]
}

/// A cluster, and the material that it or its predecessors have erased.
#[derive(Clone)]
struct ModelledCluster {
    replica: Replica,
    /// The number of the event that created this cluster.
    founded_by: u64,
    /// The number of the last event that this state includes.
    event: u64,
    erased: BTreeSet<u64>,
    /// The last event that erased each material, and the last one that returned it.
    erased_by: BTreeMap<u64, u64>,
    returned_by: BTreeMap<u64, u64>,
    /// The private keys that it must not link again without the operators' consent.
    linked: BTreeSet<u64>,
}

/// A tombstone list, and what it should prove.
struct ModelledList {
    tombstones: Tombstones,
    erased: BTreeSet<u64>,
    revoked: BTreeSet<u64>,
    /// The state in which the list was written.
    source: ModelledCluster,
    is_old_form: bool,
}

struct History {
    live: ModelledCluster,
    backups: Vec<ModelledCluster>,
    lists: Vec<ModelledList>,
    /// The newest stored state that a kit opens, or the state from which the live cluster was made.
    destination: ModelledCluster,
    unreported: Option<RecordBackupProgress>,
    /// The material that the live cluster has let callers use.
    used: BTreeSet<u64>,
    /// The last number that was used for material or an id.
    counter: u64,
}

fn material(number: u64) -> WrappedMaterial {
    WrappedMaterial { epoch: Epoch(1), blob: [WRAPPED_PREFIX, &number.to_be_bytes()].concat() }
}

/// Returns the material that a cluster holds, and whether each is usable.
fn holdings(replica: &Replica) -> BTreeMap<u64, bool> {
    let mut all = BTreeMap::new();
    for key in KEYS.map(|name| replica.key(name)) {
        for stored in view::versions(&replica.records, key.id, None, 99).unwrap() {
            let Some(wrapped) = stored.wrapped else { continue };
            let number = u64::from_be_bytes(*wrapped.blob.last_chunk().unwrap());
            // A key that awaits the import of its primary version says nothing about this version.
            let is_key_usable = matches!(key.state, KeyState::Enabled | KeyState::PendingImport);
            all.insert(number, is_key_usable && stored.state == KeyState::Enabled);
        }
    }
    all
}

/// Returns the material that waits for a backup.
fn pending(replica: &Replica) -> BTreeSet<u64> {
    let versions = |name| view::versions(&replica.records, replica.key(name).id, None, 99).unwrap();
    let pending =
        KEYS.into_iter().flat_map(versions).filter(|stored| stored.check_backed_up().is_err());
    pending
        .map(|stored| u64::from_be_bytes(*stored.wrapped.unwrap().blob.last_chunk().unwrap()))
        .collect()
}

/// Returns the keys and versions whose destruction is scheduled.
fn scheduled(replica: &Replica) -> BTreeSet<(KeyId, Option<Version>)> {
    view::destructions_due(&replica.records, Time(u64::MAX), 99).unwrap().into_iter().collect()
}

/// Returns the material that a cluster holds as imported, or would accept again.
fn importable(replica: &Replica) -> BTreeSet<u64> {
    let versions = view::versions(&replica.records, replica.key("import").id, None, 99).unwrap();
    let remaining = versions.iter().filter(|stored| stored.state.destroyed_at().is_none());
    remaining.filter_map(|stored| stored.imported.as_ref().map(imported_number)).collect()
}

fn imported_number(imported: &ImportMetadata) -> u64 {
    u64::from_be_bytes(*imported.fingerprint.first_chunk().unwrap())
}

fn lost(before: &Replica, after: &Replica) -> BTreeSet<u64> {
    let kept = holdings(after);
    holdings(before).into_keys().filter(|number| !kept.contains_key(number)).collect()
}

impl History {
    fn new() -> Self {
        let mut replica = with_kit();
        replica.expect_ok(create("plain", |key| key.wrapped = material(1)));
        let expiry = LifecyclePatch { expires_at: hours(100), ..NONE };
        replica.expect_ok(with("expiry", expiry, |key| key.wrapped = material(2)));
        replica.expect_ok(external("import"));
        replica.expect_ok(link_key("linked", 3));
        replica.expect_ok(link_ca("a", 4));
        let linked = BTreeSet::from([3, 4]);
        let (erased, erased_by, returned_by) = Default::default();
        let live = ModelledCluster {
            replica,
            founded_by: 0,
            event: 0,
            erased,
            erased_by,
            returned_by,
            linked,
        };
        Self {
            backups: vec![live.clone()],
            destination: live.clone(),
            unreported: None,
            used: BTreeSet::new(),
            live,
            lists: Vec::new(),
            counter: 1_000,
        }
    }

    /// Submits a change, which the key's state may well reject.
    fn submit(&mut self, change: impl Into<Change>) {
        drop(self.live.replica.submit(change));
    }

    fn run(&mut self, event: Event) {
        self.counter += 1;
        self.live.event = self.counter;
        let before = self.live.replica.clone();
        let now = before.now;
        let schedule = |key, version: Option<u32>| {
            step(
                key,
                version.map(Version),
                LifecycleStep::ScheduleDestruction { at: now.plus(DAY) },
            )
        };
        match event {
            Event::Rotate(key) => self.rotate(key),
            Event::Step(key, version, taken) => self.submit(step(key, version.map(Version), taken)),
            Event::ScheduleDestruction(key, version) => self.submit(schedule(key, version)),
            Event::Destroy(key, version) => {
                self.submit(schedule(key, version));
                wait(&mut self.live.replica, DAY);
            }
            Event::Import { version, expires } => {
                self.import(Version(version), expires.then(|| now.plus(DAY)));
            }
            Event::DeleteMaterial => self.submit(DeleteMaterial { target: target("import") }),
            Event::RemoveExpiries => {
                self.submit(amend("expiry", LifecyclePatch { expires_at: Edit::Clear, ..NONE }));
                self.submit(amend(
                    "import",
                    LifecyclePatch { material_expires_at: Edit::Clear, ..NONE },
                ));
            }
            Event::Wait { days } => wait(&mut self.live.replica, Span::from_hours(24 * days)),
            Event::Backup => self.backups.push(self.live.clone()),
            Event::List { is_old_form } => self.write_list(is_old_form),
            Event::Restore { backup, list, days_until_start } => {
                let list = list
                    .filter(|_| !self.lists.is_empty())
                    .map(|list| list.index(self.lists.len()));
                let backup = backup.get(&self.backups).clone();
                return self.restore(&backup, list, Span::from_hours(24 * days_until_start));
            }
            Event::Recover => return self.restore(&self.live.clone(), None, Span(0)),
            Event::RecoverKey(key, version, backup) => {
                self.submit(SwitchFormat { to: FORMAT_8 });
                let backup = &backup.get(&self.backups).replica;
                self.submit(recovery(&self.live.replica, backup, key, version.map(Version)));
                for number in lost(&self.live.replica, &before) {
                    assert!(self.live.erased.remove(&number), "{number} replaced other material");
                    assert!(!holdings(&self.live.replica)[&number], "{number} returned usable");
                    self.live.returned_by.insert(number, self.counter);
                }
            }
            Event::StoreIncrement { is_recoverable } => {
                let head = ChainHead { is_recoverable, ..store(&mut self.live.replica).0 };
                self.unreported = Some(RecordBackupProgress(head));
                if is_recoverable {
                    self.destination = self.live.clone();
                }
            }
            Event::ReportProgress => {
                if let Some(report) = self.unreported.take() {
                    self.live.replica.expect_ok(report);
                }
            }
            Event::SetBackupBeforeUse(is_on) => self.submit(set(is_on)),
            Event::TotalLoss => return self.restore(&self.destination.clone(), None, Span(0)),
        }
        wait(&mut self.live.replica, MINUTE);
        for number in lost(&before, &self.live.replica) {
            self.live.erased.insert(number);
            self.live.erased_by.insert(number, self.counter);
        }
    }

    /// Adds a version in the way that the key allows.
    fn rotate(&mut self, key: &str) {
        let from = self.live.replica.key(key).latest();
        let number = self.counter;
        let change: Change = match key {
            "linked" => link_version(key, from, number).into(),
            "ca-a" => roll_over("a", from, number).into(),
            _ => RotateKey { target: target(key), from, wrapped: material(number) }.into(),
        };
        if self.live.replica.submit(change).is_ok() && LINKED_KEYS.contains(&key) {
            self.live.linked.insert(number);
        }
    }

    /// Uses all material that the cluster allows, and checks that a total loss now would keep it.
    fn use_keys(&mut self) {
        let replica = &self.live.replica;
        let held = holdings(replica);
        let pending = pending(replica);
        self.used.retain(|number| held.contains_key(number));
        assert!(self.used.is_disjoint(&pending), "used material became pending: {pending:?}");
        self.used.extend(held.keys().filter(|number| held[number] && !pending.contains(number)));
        if view::backup_before_use(&replica.records).unwrap() {
            let stored = holdings(&self.destination.replica).into_keys().collect();
            let unsaved = &self.used - &stored;
            assert!(unsaved.is_empty(), "{unsaved:?} was used, but is in no stored backup");
        }
    }

    /// Imports new material into an empty version, or its own material into one that had some.
    fn import(&mut self, version: Version, expires_at: Option<Time>) {
        let key = self.live.replica.key("import").id;
        let stored = view::version(&self.live.replica.records, key, version).unwrap();
        let earlier = stored.and_then(|stored| stored.imported);
        let number = earlier.as_ref().map_or(self.counter, imported_number);
        let fingerprint = number.to_be_bytes().repeat(4).try_into().unwrap();
        self.submit(begin_import("import", self.counter));
        self.submit(ImportMaterial {
            target: target("import"),
            import_key: KeyId(id(self.counter)),
            version,
            wrapped: material(number),
            imported: ImportMetadata { fingerprint, expires_at },
        });
        if holdings(&self.live.replica).contains_key(&number) {
            self.live.erased.remove(&number);
        }
    }

    fn write_list(&mut self, is_old_form: bool) {
        let ModelledCluster { replica, erased, .. } = &self.live;
        let tombstones = replica.tombstone_list();
        let unusable = holdings(replica).into_iter().filter(|(_, is_usable)| !is_usable);
        self.lists.push(ModelledList {
            tombstones: if is_old_form { in_old_form(tombstones) } else { tombstones },
            erased: erased.clone(),
            revoked: unusable.map(|(number, _)| number).collect(),
            source: self.live.clone(),
            is_old_form,
        });
    }

    fn restore(&mut self, backup: &ModelledCluster, list: Option<usize>, until_start: Span) {
        let list = list.map(|list| &self.lists[list]);
        let mut replica = Replica { now: self.live.replica.now, ..backup.replica.clone() };
        let plan = SuccessionPlan {
            cluster: ClusterId(id(self.counter)),
            tombstones: list.map(|list| list.tombstones.clone()),
            ..plan(&replica)
        };
        replica.create_successor(&plan).unwrap();
        assert_eq!(pending(&replica), BTreeSet::new(), "inherited material is usable at once");
        self.destination = backup.clone();
        self.unreported = None;
        self.used.clear();
        let is_later = list.is_some_and(|list| {
            list.source.founded_by == backup.founded_by && list.source.event > backup.event
        });
        let added = &scheduled(&replica) - &scheduled(&backup.replica);
        assert!(
            is_later || added.is_empty(),
            "scheduled {added:?} without a later list of the same cluster"
        );
        wait(&mut replica, until_start);
        let mut after_the_hold = replica.clone();
        wait(&mut after_the_hold, Span(ERASURE_HOLD.0 - 1));

        let erased = lost(&backup.replica, &after_the_hold);
        let mut proven = list.map_or_default(|list| list.erased.clone());
        let erased_by = list.map_or_default(|list| list.source.erased_by.clone());
        proven.retain(|number| backup.returned_by.get(number) <= erased_by.get(number));
        assert!(
            erased.is_subset(&proven),
            "erased {erased:?}, but the list proves only {proven:?}"
        );
        let destroyed = &importable(&backup.replica) - &importable(&after_the_hold);
        assert!(destroyed.is_subset(&proven), "{destroyed:?} can no longer be imported");
        let inherited = holdings(&backup.replica);
        for (number, _) in holdings(&replica).into_iter().filter(|(_, is_usable)| *is_usable) {
            assert!(inherited[&number], "{number} was revoked in the backup");
            let Some(list) = list else { continue };
            let is_returned_since = backup.returned_by.get(&number) > Some(&list.source.event);
            assert!(
                is_returned_since || !list.revoked.contains(&number),
                "{number} was revoked in the list"
            );
            // Older releases do not list deleted imports.
            assert!(list.is_old_form || !proven.contains(&number), "{number} was erased");
        }
        wait(&mut replica, MINUTE);
        let mut linked = backup.linked.clone();
        if let Some(list) = list.filter(|list| !list.is_old_form) {
            linked.extend(&list.source.linked);
        }
        for number in &linked {
            assert!(needs_consent(&replica, *number), "{number} can be linked again");
        }
        let event = self.counter;
        let mut live =
            ModelledCluster { replica, founded_by: event, event, linked, ..backup.clone() };
        live.erased_by.extend(erased.iter().map(|number| (*number, erased_by[number])));
        live.erased.extend(erased);
        self.live = live;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_restore_erases_only_what_was_erased_and_keeps_every_revocation(
        events in prop::collection::vec(event(WRAPPED_KEYS), 20..50),
    ) {
        let mut history = History::new();
        for event in events {
            history.run(event);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10))]

    #[test]
    fn a_restore_keeps_the_revocations_and_hashes_of_linked_keys(
        events in prop::collection::vec(event(LINKED_KEYS), 20..40),
    ) {
        let mut history = History::new();
        for event in events {
            history.run(event);
        }
    }

    #[test]
    fn with_backup_before_use_the_destination_has_all_material_that_was_used(
        events in prop::collection::vec(event_with_increments(), 20..40),
    ) {
        let mut history = History::new();
        let start = [
            Event::StoreIncrement { is_recoverable: true },
            Event::ReportProgress,
            Event::SetBackupBeforeUse(true),
        ];
        for event in start.into_iter().chain(events) {
            history.run(event);
            history.use_keys();
        }
    }
}
