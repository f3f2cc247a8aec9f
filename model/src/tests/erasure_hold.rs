//! Tests that a restore erases only proven material, and delays inherited destructions and expiries.

use model_types::{ClusterId, Minting, Namespace, Span, State, Time, TokenId, Version};

use super::audit::audited;
use super::changes::*;
use super::lifecycle::{NONE, amend, backup, begin_import, external, hours, import, step, with};
use super::replica::{Replica, plan};
use crate::*;

fn cluster() -> Replica {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: FORMAT_6 });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    replica
}

/// Restores `backup` as a new cluster at the time `at`.
fn restore(backup: &Replica, list: Option<Tombstones>, at: Time) -> (Replica, Vec<SuccessionNote>) {
    restore_in_format(backup, list, at, FORMAT_7)
}

fn restore_in_format(
    backup: &Replica,
    tombstones: Option<Tombstones>,
    at: Time,
    format: u16,
) -> (Replica, Vec<SuccessionNote>) {
    let mut replica = Replica { now: at, ..backup.clone() };
    let cluster = ClusterId(id(at.0));
    let plan = SuccessionPlan { cluster, format, tombstones, ..plan(&replica) };
    let notes = replica.create_successor(&plan).unwrap();
    (replica, notes)
}

/// Returns the list as releases before 0.5 wrote it.
pub(super) fn in_old_form(mut list: Tombstones) -> Tombstones {
    list.list.retain(|tombstone| !tombstone.awaits_import);
    for tombstone in &mut list.list {
        tombstone.material.clear();
    }
    list.access.iter_mut().for_each(|access| access.public_key_hashes.clear());
    list
}

fn days(count: u64) -> Span {
    Span::from_hours(24 * count)
}

/// Advances the clock, and then lets the cluster work off everything that is due.
pub(super) fn wait(replica: &mut Replica, span: Span) {
    replica.advance_time(span);
    while view::has_transitions_due(&replica.records, replica.now).unwrap() {
        replica.advance_time(Span(0));
    }
}

fn destroy_version(replica: &mut Replica, name: &str, version: Version) {
    replica.expect_ok(ScheduleVersionDestruction { target: target(name), version, after: None });
    wait(replica, DAY);
}

fn has_material(replica: &Replica, name: &str, version: Version) -> bool {
    replica.version(name, version).wrapped.is_some()
}

fn is_usable(replica: &Replica, name: &str) -> bool {
    [replica.key(name).state, replica.version(name, V1).state] == [KeyState::Enabled; 2]
}

const DOOMED: [&str; 6] = ["a", "b", "c", "version", "expiry", "import"];

/// A cluster in which version 1 of each key in `DOOMED` is erased after a day.
fn with_pending_erasures() -> Replica {
    let mut replica = cluster();
    for name in ["a", "b", "c"] {
        replica.expect_ok(create(name, |_| {}));
        replica.expect_ok(schedule_destruction(name, None));
    }
    replica.expect_ok(create("version", |_| {}));
    replica.expect_ok(rotate("version", 1));
    replica.expect_ok(ScheduleVersionDestruction {
        target: target("version"),
        version: V1,
        after: None,
    });
    replica.expect_ok(with("expiry", LifecyclePatch { expires_at: hours(24), ..NONE }, |_| {}));
    replica.expect_ok(external("import"));
    replica.expect_ok(begin_import("import", 70));
    replica.expect_ok(import("import", 70, V1, hours(24)));
    replica
}

fn pending(replica: &Replica) -> Vec<String> {
    let all = view::pending_erasures(&replica.records, 99).unwrap();
    let mut names: Vec<_> = all.iter().map(|pending| pending.key.name.to_string()).collect();
    names.sort();
    names
}

#[test]
fn nothing_is_erased_until_seven_days_after_the_cluster_first_serves() {
    let backup = with_pending_erasures();
    // The restore comes before or after the original date, and the start at once or much later.
    for (restored_after, started_after) in [(0, 0), (2, 0), (0, 3), (2, 30)] {
        let (mut replica, _) = restore(&backup, None, backup.now.plus(days(restored_after)));
        wait(&mut replica, days(started_after));
        assert_eq!(pending(&replica), ["a", "b", "c", "expiry", "import", "version"]);
        let end = replica.now.plus(days(7));
        assert_eq!(replica.key("c").state.destroy_at(), Some(end));
        wait(&mut replica, Span(days(7).0 - 1));
        for name in DOOMED {
            assert!(has_material(&replica, name, V1) && !is_usable(&replica, name), "{name}");
        }
        wait(&mut replica, Span(1));
        for name in DOOMED {
            assert!(!has_material(&replica, name, V1), "{name}");
        }
        assert_eq!(view::erasure_hold(&replica.records).unwrap(), None);
    }
}

#[test]
fn an_officer_can_cancel_every_inherited_erasure() {
    let backup = with_pending_erasures();
    let (mut replica, _) = restore(&backup, None, backup.now.plus(days(2)));
    wait(&mut replica, Span(0));
    for name in ["a", "b", "c", "expiry"] {
        replica.expect_ok(cancel_destruction(name));
        replica.expect_ok(enable(name));
    }
    replica.expect_ok(step("version", Some(V1), LifecycleStep::CancelDestruction));
    replica.expect_ok(amend("import", LifecyclePatch { material_expires_at: Edit::Clear, ..NONE }));
    for name in ["version", "import"] {
        replica.expect_ok(step(name, Some(V1), LifecycleStep::Enable));
    }
    assert_eq!(pending(&replica), [""; 0]);
    wait(&mut replica, days(30));
    assert!(DOOMED.iter().all(|name| is_usable(&replica, name)));
}

#[test]
fn a_destruction_that_is_scheduled_after_the_restore_is_not_delayed() {
    let backup = with_pending_erasures();
    let (mut replica, _) = restore(&backup, None, backup.now);
    replica.by = Principal::Token(TokenId(id(1)));
    // The first of these precedes the first tick.
    replica.expect_ok(schedule_destruction("k", None));
    wait(&mut replica, MINUTE);
    replica.expect_ok(cancel_destruction("a"));
    replica.expect_ok(schedule_destruction("a", None));
    replica.expect_ok(with("new", LifecyclePatch { expires_at: hours(2), ..NONE }, |_| {}));
    assert_eq!(pending(&replica), ["b", "c", "expiry", "import", "version"]);
    wait(&mut replica, DAY);
    for name in ["k", "a", "new"] {
        assert_eq!(replica.key(name).state.kind(), State::Destroyed, "{name}");
    }
}

#[test]
fn an_older_state_format_counts_the_seven_days_from_the_restore() {
    let backup = with_pending_erasures();
    let (mut replica, _) = restore_in_format(&backup, None, backup.now.plus(days(2)), FORMAT_6);
    assert_eq!(view::erasure_hold(&replica.records).unwrap(), None);
    wait(&mut replica, Span(days(7).0 - 1));
    assert!(
        DOOMED.iter().all(|name| has_material(&replica, name, V1) && !is_usable(&replica, name))
    );
    wait(&mut replica, Span(1));
    assert!(DOOMED.iter().all(|name| !has_material(&replica, name, V1)));
}

#[test]
fn a_key_that_expired_after_its_key_backup_can_be_saved() {
    let change = backup(&with_pending_erasures(), "expiry");
    let mut replica = cluster();
    replica.expect_ok(SwitchFormat { to: FORMAT_7 });
    wait(&mut replica, days(2));
    replica.expect_ok(change);
    assert_eq!(replica.key("expiry").state.destroy_at(), Some(replica.now.plus(days(7))));
}

#[test]
fn a_tombstone_spares_another_version_with_the_same_number() {
    let backup = cluster();
    let mut old = backup.clone();
    wait(&mut old, MINUTE);
    old.expect_ok(rotate("k", 1));
    old.expect_ok(rotate("k", 2));
    destroy_version(&mut old, "k", V2);
    for list in [old.tombstone_list(), in_old_form(old.tombstone_list())] {
        let (mut first, _) = restore(&backup, Some(list.clone()), old.now);
        wait(&mut first, MINUTE);
        first.expect_ok(rotate("k", 1));
        let (second, notes) = restore(&first, Some(list), first.now);
        assert_eq!(second.version("k", V2), first.version("k", V2));
        assert!(
            notes.iter().any(|note| matches!(note, SuccessionNote::OtherVersion(_))),
            "{notes:?}"
        );
    }
}

#[test]
fn a_destroyed_key_keeps_the_versions_that_only_its_successor_had() {
    let backup = cluster();
    let mut old = backup.clone();
    old.expect_ok(schedule_destruction("k", None));
    wait(&mut old, DAY);
    let (mut first, _) = restore(&backup, None, old.now);
    wait(&mut first, MINUTE);
    first.expect_ok(rotate("k", 1));
    for list in [old.tombstone_list(), in_old_form(old.tombstone_list())] {
        let (second, notes) = restore(&first, Some(list), first.now);
        assert_eq!([V1, V2].map(|version| has_material(&second, "k", version)), [false, true]);
        assert_eq!(second.key("k").state, KeyState::Disabled);
        assert!(
            notes.iter().any(|note| matches!(note, SuccessionNote::ErasureUnproven { erased, stays_scheduled: false, .. } if *erased == [V1])),
            "{notes:?}"
        );
    }
}

#[test]
fn a_list_of_another_cluster_schedules_no_destruction() {
    let backup = cluster();
    let mut old = backup.clone();
    for _ in 0..20 {
        wait(&mut old, MINUTE);
    }
    old.expect_ok(schedule_destruction("k", None));
    let list = old.tombstone_list();
    let (mut first, _) = restore(&backup, Some(list.clone()), old.now);
    assert_eq!(first.key("k").state.kind(), State::DestructionScheduled);
    wait(&mut first, MINUTE);
    first.expect_ok(cancel_destruction("k"));
    first.expect_ok(enable("k"));
    assert!(first.index < list.index, "the list must look newer by its index");

    let (second, notes) = restore(&first, Some(list), first.now.plus(days(2)));
    assert_eq!(second.key("k").state, KeyState::Disabled);
    assert!(notes.iter().any(|note| matches!(note, SuccessionNote::DestructionNotScheduled(_))));
}

#[test]
fn deleted_imported_material_stays_deleted_unless_it_was_imported_again() {
    let backup = with_pending_erasures();
    let mut old = backup.clone();
    old.expect_ok(DeleteMaterial { target: target("import") });
    let list = old.tombstone_list();
    let (restored, _) = restore(&backup, Some(list.clone()), old.now);
    assert_eq!(restored.key("import").state, KeyState::PendingImport);
    assert!(!has_material(&restored, "import", V1));

    old.expect_ok(begin_import("import", 71));
    old.expect_ok(import("import", 71, V1, Edit::Keep));
    let (restored, _) = restore(&old, Some(list), old.now);
    assert!(has_material(&restored, "import", V1) && !is_usable(&restored, "import"));
}

#[test]
fn a_list_never_destroys_the_key_of_the_clusters_ca() {
    let backup = cluster();
    let key = view::key(&backup.records, &Namespace::system(), "ca").unwrap().unwrap();
    let mut old = backup.clone();
    old.expect_ok(schedule_destruction("k", None));
    wait(&mut old, DAY);
    // A cluster that has replaced its CA lists the former key as destroyed.
    let mut list = in_old_form(old.tombstone_list());
    list.list[0].key = key.id;
    let (restored, _) = restore(&backup, Some(list), old.now);
    assert_eq!(view::key_by_id(&restored.records, key.id).unwrap(), Some(key));
}

#[test]
fn a_version_whose_material_can_be_imported_again_needs_proof_too() {
    let backup = with_pending_erasures();
    let (mut first, _) = restore(&backup, None, backup.now);
    wait(&mut first, MINUTE);
    first.expect_ok(begin_import("import", 71));
    first.expect_ok(import("import", 71, V2, Edit::Keep));
    first.expect_ok(DeleteMaterial { target: target("import") });
    let mut old = backup.clone();
    old.expect_ok(schedule_destruction("import", None));
    wait(&mut old, DAY);

    let (mut second, _) = restore(&first, Some(old.tombstone_list()), old.now);
    second.expect_ok(begin_import("import", 72));
    second.expect_ok(import("import", 72, V2, Edit::Keep));
}

#[test]
fn a_key_whose_destruction_is_cancelled_is_rotated_if_it_was_inherited() {
    let backup = with_pending_erasures();
    let (mut replica, _) = restore(&backup, None, backup.now);
    wait(&mut replica, MINUTE);
    replica.expect_ok(create("new", |_| {}));
    replica.expect_ok(schedule_destruction("new", None));
    for name in ["a", "new"] {
        replica.expect_ok(cancel_destruction(name));
        replica.expect_ok(enable(name));
    }
    let due = view::rotations_due(&replica.records, replica.now, 9).unwrap();
    assert_eq!(due, [replica.key("a").id]);
}

#[test]
fn a_restore_counts_as_a_use_because_it_loses_the_newest_counts() {
    let mut backup = cluster();
    let destruction_unused_for = Edit::Set(DAY);
    backup.expect_ok(with("idle", LifecyclePatch { destruction_unused_for, ..NONE }, |_| {}));
    let recent_use = |replica: &Replica, now| {
        let change = schedule_destruction("idle", None);
        change.effects(&replica.records, &replica.by, now).unwrap().recent_use
    };
    let at = backup.now.plus(days(2));
    assert_eq!(recent_use(&backup, at), None);
    let (replica, _) = restore(&backup, None, at);
    assert_eq!(recent_use(&replica, at.plus(MINUTE)), Some(at));
    assert_eq!(recent_use(&replica, at.plus(DAY)), None);
}
