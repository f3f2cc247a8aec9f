//! Tests of the setting `backup_before_use`.

use std::collections::BTreeSet;

use model_types::{Effect, Epoch, KeyId, KitId, Namespace, NodeId, Scope, ServeOn, Span, Version};

use super::changes::*;
use super::continuous_backup::{back_up, store, with_kit};
use super::erasure_hold::wait;
use super::lifecycle::{backup, begin_import, external, step};
use super::linked::{link_ca, link_key, link_version, roll_over};
use super::replica::*;
use super::transit::{migration, put};
use crate::*;

const ALL: [NodeId; 3] = [N1, N2, N3];

fn no_other_settings() -> PatchProtocolSettings {
    let (settings, kek, safeguards, audit, keys, protocols) = Default::default();
    let others =
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit };
    let others = PatchKeySettings { others, keys };
    let others = PatchServeOn { others, minting: None, serve_on: ServeOn::Leader };
    PatchProtocolSettings { others, protocols }
}

pub(super) fn set(is_on: bool) -> Change {
    PatchBackupBeforeUse { others: no_other_settings(), zone: None, is_on }.into()
}

pub(super) fn protect(backup_before_use: Edit<bool>, destruction_after: Edit<Span>) -> Change {
    let others = no_other_settings();
    PatchKeyProtection { others, zone: None, backup_before_use, destruction_after }.into()
}

pub(super) fn shared() -> RecordBackupSharing {
    RecordBackupSharing::Shared([N1].into())
}

#[test]
fn the_default_yields_to_a_choice_and_never_keeps_a_kit() {
    let mode = |replica: &Replica| view::backup_before_use_mode(&replica.records).unwrap();
    let mut replica = with_kit();
    replica.expect_ok(set(false));
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    assert_eq!(mode(&replica), BackupBeforeUse::Unset, "format 7 cannot store an off");
    replica.expect_rejection(shared());
    back_up(&mut replica);
    replica.expect_ok(set(false));
    replica.expect_rejection(shared());
    replica.expect_ok(protect(Edit::Clear, Edit::Keep));
    back_up(&mut replica);
    replica.expect_ok(shared());
    replica.expect_ok(create("a", |_| {}));
    assert!(replica.version("a", V1).awaits_backup.is_some());

    let drop_kit = || DropKit { id: KitId(id(40)) };
    let mut on = replica.clone();
    on.expect_ok(set(true));
    on.expect_rejection(drop_kit());
    on.expect_rejection(RecordBackupSharing::without_kit());
    replica.expect_ok(drop_kit());
    assert!(matches!(mode(&replica), BackupBeforeUse::Stopped(_)));
    assert_eq!(replica.version("a", V1).awaits_backup, None);
}

fn guarded() -> Replica {
    let mut replica = with_kit();
    back_up(&mut replica);
    replica.expect_ok(set(true));
    replica
}

/// Lists a key's versions, with `*` after the primary one and `?` after each pending one.
fn versions(replica: &Replica, name: &str) -> String {
    let key = replica.key(name);
    let describe = |stored: &KeyVersion| {
        let primary = if stored.version == key.primary { "*" } else { "" };
        let pending = if stored.check_backed_up().is_err() { "?" } else { "" };
        format!("{}{primary}{pending}", stored.version)
    };
    let stored = view::versions(&replica.records, key.id, None, 99).unwrap();
    stored.iter().map(describe).collect::<Vec<_>>().join(" ")
}

fn rotation() -> RotateKey {
    RotateKey { target: target("k"), from: Version(1), wrapped: wrapped(1) }
}

fn set_primary(version: u32) -> Change {
    SetPrimary { target: target("k"), version: Version(version) }.into()
}

fn import(import_key: u64, version: u32) -> Change {
    ImportMaterial {
        target: target("i"),
        import_key: KeyId(id(import_key)),
        version: Version(version),
        wrapped: wrapped(1),
        imported: ImportMetadata { fingerprint: [1; 32], expires_at: None },
    }
    .into()
}

fn drop_kit(number: u64) -> DropKit {
    DropKit { id: KitId(id(number)) }
}

#[test]
fn new_material_is_pending_and_the_old_primary_serves_until_the_backup() {
    let mut base = guarded();
    for change in [
        external("i"),
        begin_import("i", 70),
        begin_import("i", 71),
        import(70, 1),
        put(migration(1, false), &[1]).into(),
        link_key("l", 1).into(),
        link_ca("a", 2).into(),
    ] {
        base.expect_ok(change);
    }
    assert_eq!([versions(&base, "i"), versions(&base, "m")], ["1*?"; 2]);
    back_up(&mut base);
    let mut other = base.clone();
    for change in [rotate("k", 1), create("r", |_| {}), rotate("r", 1)] {
        other.expect_ok(change);
    }
    back_up(&mut other);
    let restore = |name| RestoreKey { is_of_lineage: true, ..backup(&other, name) }.into();
    let delete = || DeleteMaterial { target: target("i") }.into();
    let migrate = put(migration(2, false), &[2]);
    let life = LifecyclePatch { decrypt_from: Edit::Set(Version(2)), ..migrate.life };
    let revoke = step("k", Some(Version(2)), LifecycleStep::Disable);
    let staged_link = LinkVersion { is_staged: true, ..link_version("l", V1, 3) };
    let cases: [(&str, Vec<Change>, &str, &str); _] = [
        ("n", vec![create("n", |_| {})], "1*?", "1*"),
        ("k", vec![rotate("k", 1)], "1* 2?", "1 2*"),
        ("k", vec![rotate("k", 1), rotate("k", 2)], "1* 2? 3?", "1 2 3*"),
        ("k", vec![RotateOnDemand(rotation()).into()], "1* 2?", "1 2*"),
        ("k", vec![StageVersion(rotation()).into()], "1* 2?", "1* 2"),
        ("k", vec![rotate("k", 1), revoke], "1* 2?", "1* 2"),
        ("k", vec![rotate("k", 1), set_primary(1)], "1* 2?", "1* 2"),
        ("k", vec![rotate("k", 1), disable("k")], "1* 2?", "1 2*"),
        ("k", vec![restore("k")], "1* 2?", "1 2*"),
        ("r", vec![restore("r")], "1? 2*?", "1 2*"),
        ("i", vec![import(71, 1)], "1*", "1*"),
        ("i", vec![import(71, 2)], "1* 2?", "1 2*"),
        ("i", vec![delete(), import(71, 1)], "1*?", "1*"),
        ("i", vec![delete(), import(71, 2)], "1 2*?", "1 2*"),
        ("i", vec![import(71, 2), delete()], "1* 2?", "1* 2"),
        ("m", vec![migrate.clone().into()], "1* 2?", "1 2*"),
        ("m", vec![PutTransitKey { life, ..migrate }.into()], "1 2*?", "1 2*"),
        ("n", vec![link_key("n", 3).into()], "1*?", "1*"),
        ("l", vec![link_version("l", V1, 3).into()], "1* 2?", "1 2*"),
        ("l", vec![staged_link.into()], "1* 2?", "1* 2"),
        ("ca-n", vec![link_ca("n", 3).into()], "1*?", "1*"),
        ("ca-a", vec![roll_over("a", V1, 3).into()], "1* 2?", "1* 2"),
    ];
    for (name, changes, before, after) in cases {
        let mut replica = base.clone();
        for change in &changes {
            replica.expect_ok(change.clone());
            let key = replica.key(name);
            let added = replica.version(name, key.latest()).awaits_backup;
            assert!(change.adds_material() || added.is_none_or(|added| added.0 < replica.index));
        }
        let state = replica.key(name).state;
        assert_eq!(versions(&replica, name), before, "{changes:?}");
        back_up(&mut replica);
        assert_eq!(versions(&replica, name), after, "{changes:?}");
        assert_eq!(replica.key(name).state, state, "{changes:?}");
    }
}

#[test]
fn only_a_recoverable_backup_that_includes_a_version_releases_it() {
    let mut replica = guarded();
    let Receipt::Key(rotated) = replica.expect_ok(rotate("k", 1)) else { panic!("not a key") };
    let report = store(&mut replica);
    replica.expect_ok(rotate("k", 2));
    replica.expect_ok(report);
    assert_eq!(versions(&replica, "k"), "1 2* 3?");
    assert_eq!(replica.expect_rejection(set_primary(3)), Reject::NotBackedUp);
    let head = ChainHead { is_recoverable: false, ..store(&mut replica).0 };
    replica.expect_ok(RecordBackupProgress(head));
    replica.advance_time(MINUTE);
    assert_eq!(versions(&replica, "k"), "1 2* 3?");
    back_up(&mut replica);
    assert_eq!(view::key_after_release(&replica.records, *rotated).unwrap().primary, Version(2));
}

#[test]
fn automatic_rotation_pauses_while_a_version_is_pending() {
    let mut replica = guarded();
    replica.expect_ok(create("r", |key| key.rotation_period = Some(HOUR)));
    back_up(&mut replica);
    replica.expect_ok(rotate("r", 1));
    replica.advance_time(DAY);
    let due = |replica: &Replica| view::rotations_due(&replica.records, replica.now, 9).unwrap();
    assert_eq!(due(&replica), []);
    let mut destroyed = replica.clone();
    back_up(&mut replica);
    assert_eq!(due(&replica), [replica.key("r").id]);

    let destruction = LifecycleStep::ScheduleDestruction { at: destroyed.now };
    destroyed.expect_ok(step("r", Some(Version(2)), destruction));
    destroyed.advance_time(MINUTE);
    assert_eq!(due(&destroyed), due(&replica));
}

#[test]
fn of_the_internal_keys_only_the_lineage_key_waits() {
    let mut replica = guarded();
    for (name, waits) in [(LINEAGE_KEY_NAME, true), ("other", false)] {
        replica.expect_ok(create(name, |key| key.namespace = Namespace::system()));
        assert_eq!(view::key_awaits_backup(&replica.records, new_key(name).id).unwrap(), waits);
    }
}

#[test]
fn turning_it_on_needs_a_kit_and_a_backup_of_all_usable_material() {
    assert!(matches!(
        super::audit::audited().expect_rejection(set(true)),
        Reject::NeedsFormat { needed: 7, .. }
    ));
    let mut replica = with_kit();
    assert!(replica.expect_rejection(set(true)).to_string().contains("needs a backup"));
    back_up(&mut replica);
    for (change, reason) in [
        (rotate("k", 1), "needs a backup"),
        (drop_kit(40).into(), "needs a recovery kit"),
        (propose(2, &ALL), "needs a recovery kit"),
    ] {
        let mut raced = replica.clone();
        raced.expect_ok(change);
        assert!(raced.expect_rejection(set(true)).to_string().contains(reason), "{reason}");
    }
    replica.expect_ok(disable("k"));
    replica.expect_ok(set(true));
}

#[test]
fn turning_it_off_removes_a_safeguard_and_releases_everything() {
    let mut replica = guarded();
    for from in 1..7 {
        replica.expect_ok(rotate("k", from));
    }
    let effects =
        |is_on| set(is_on).effects(&replica.records, &alice(), replica.now).unwrap().effects;
    assert_eq!(effects(false), BTreeSet::from([(Scope::Cluster, Effect::RemoveSafeguard)]));
    assert_eq!(effects(true), BTreeSet::new());
    replica.expect_ok(set(false));
    assert_eq!(versions(&replica, "k"), "1 2 3 4 5* 6? 7?");
    assert!(view::has_transitions_due(&replica.records, replica.now).unwrap());
    wait(&mut replica, Span(0));
    assert_eq!(versions(&replica, "k"), "1 2 3 4 5 6 7*");
    assert!(replica.expect_rejection(set(true)).to_string().contains("needs a backup"));
}

#[test]
fn a_kit_always_opens_the_state_and_rewrapping_changes_no_mark() {
    let mut replica = guarded();
    replica.expect_ok(rotate("k", 1));
    replica.expect_rejection(drop_kit(40));
    replica.expect_rejection(propose(2, &ALL));
    replica.expect_rejection(propose_escrowed(2, &ALL, &[]));
    for change in [
        kit(41, |_| {}),
        propose_escrowed(2, &ALL, &[40, 41]),
        acknowledge(2, N1),
        acknowledge(2, N2),
    ] {
        replica.expect_ok(change);
        replica.expect_rejection(drop_kit(40));
    }
    let old = view::versions_under_epoch(&replica.records, Epoch(1), None, 99).unwrap();
    let items = old.into_iter().map(|(key, version)| RewrappedVersion {
        key,
        version,
        wrapped: wrapped(2),
    });
    replica.expect_ok(Rewrap { from: Epoch(1), items: items.collect() });
    replica.expect_ok(drop_kit(40));
    assert_eq!(versions(&replica, "k"), "1* 2?");
}

#[test]
fn a_successor_uses_inherited_material_and_waits_for_its_own_chain() {
    let mut replica = guarded();
    replica.expect_ok(rotate("k", 1));
    let plan = plan(&replica);
    replica.create_successor(&plan).unwrap();
    assert_eq!(versions(&replica, "k"), "1 2*");
    replica.expect_ok(propose_escrowed(2, &[plan.member.node], &[40]));
    replica.expect_ok(acknowledge(2, plan.member.node));
    let items =
        vec![NextVersion { key: replica.key("k").id, from: Version(2), wrapped: wrapped(2) }];
    replica.expect_ok(RotateSucceeded { upto: None, passed: 1, items });
    replica.advance_time(MINUTE);
    assert_eq!(versions(&replica, "k"), "1 2* 3?");
    back_up(&mut replica);
    assert_eq!(versions(&replica, "k"), "1 2 3*");
}

#[test]
fn a_kit_that_is_a_members_hsm_does_not_count() {
    let mut replica = guarded();
    let public = public_keys(1).0;
    replica.expect_ok(kit(41, |spare| spare.public = public));
    let is_independent =
        |number| backups::view::is_independent_kit(&replica.records, KitId(id(number)));
    assert_eq!([40, 41, 42].map(|number| is_independent(number).unwrap()), [true, false, false]);
}

#[test]
fn a_kit_in_a_members_hsm_is_dropped_when_that_hsm_is_lost() {
    let mut replica = guarded();
    let first = view::members(&replica.records).unwrap().remove(0);
    replica.expect_ok(kit(41, |spare| spare.public = public_keys(1).0));
    let kits = |replica: &Replica| {
        [40, 41].map(|number| view::kit(&replica.records, KitId(id(number))).unwrap().is_some())
    };
    let mut evicted = replica.clone();
    evicted.expect_ok(EvictLost { node: first.node, keys: 1 });
    assert_eq!(kits(&evicted), [true, false]);

    for (statement, expected) in [(first.statement, [true, true]), (Vec::new(), [true, false])] {
        let mut restored = replica.clone();
        let mut plan = plan(&restored);
        plan.member.statement = statement;
        restored.create_successor(&plan).unwrap();
        assert_eq!(kits(&restored), expected);
    }
}

#[test]
fn a_newer_list_reports_the_setting_and_can_drop_the_last_kit() {
    let mut restored = guarded();
    let mut live = restored.clone();
    live.expect_ok(set(false));
    live.expect_ok(drop_kit(40));
    let plan = SuccessionPlan { tombstones: Some(live.tombstone_list()), ..plan(&restored) };
    let notes = restored.create_successor(&plan).unwrap();
    assert!(notes.contains(&SuccessionNote::NoKitLeft), "{notes:?}");
    assert!(notes.contains(&SuccessionNote::RulesDiffer(["settings".into()].into())), "{notes:?}");
}
