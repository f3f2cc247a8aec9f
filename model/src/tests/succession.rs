//! Tests which state carries over to the new cluster in a restore or recovery.

use model_types::{ClusterId, Epoch, NodeId, Revision, TokenId, Version};

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::changes::*;
use super::properties::{CommandSeed, NAMES, command};
use super::replica::*;
use crate::EpochState::{Abandoned, Active, Draining};
use crate::{
    Change, ClaimFirstToken, CredentialHandling, KeyState, KeyVersion, NextVersion, Principal,
    RecordFounding, RotateSucceeded, ScheduleVersionDestruction, SuccessionError, SuccessionPlan,
    SwitchFormat, Tick, Token, Tombstone, TombstoneState, Tombstones, view,
};

const N4: NodeId = NodeId(4);

fn tombstone(name: &str, version: Option<Version>, forbidden: TombstoneState) -> Tombstone {
    Tombstone {
        key: new_key(name).id,
        version,
        forbidden,
        final_phase: None,
        still_processes: false,
        destroyed_at: None,
        material: Vec::new(),
        awaits_import: false,
    }
}

fn newer(list: &[Tombstone]) -> impl Fn(&Replica) -> SuccessionPlan + '_ {
    |replica| {
        let tombstones = Tombstones {
            cluster: Some(initialise().cluster),
            access: None,
            index: replica.index,
            list: list.to_vec(),
        };
        SuccessionPlan { tombstones: Some(tombstones), ..plan(replica) }
    }
}

pub(super) fn dropped() -> CredentialHandling {
    let bootstrap =
        Token { id: TokenId(id(77)), name: "new".into(), digest: [77; 32], ..initialise().token };
    CredentialHandling::Dropped { bootstrap: Box::new(bootstrap) }
}

#[test]
fn one_join_token_and_grant_can_be_kept() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 3 });
    for token in [50, 51] {
        replica.expect_ok(join_token(token, |_| {}));
        replica.expect_ok(grant(token, |_| {}));
    }
    let kept_token = TokenId(id(51));
    let granted = view::grant(&replica.records, kept_token).unwrap();
    assert!(granted.is_some());
    replica
        .create_successor(&SuccessionPlan { kept_join_token: Some(kept_token), ..plan(&replica) })
        .unwrap();
    let tokens = view::join_tokens(&replica.records).unwrap();
    assert_eq!(tokens.iter().map(|token| token.id).collect::<Vec<_>>(), [kept_token]);
    assert_eq!(view::grant(&replica.records, kept_token).unwrap(), granted);
    assert_eq!(view::grant(&replica.records, TokenId(id(50))).unwrap(), None);
}

#[test]
fn dropping_credentials_resets_the_first_token() {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    let first_token = view::tokens(&replica.records).unwrap()[0].id;
    replica.expect_ok(RecordFounding { first_token });
    replica.expect_ok(ClaimFirstToken);
    replica.create_successor(&SuccessionPlan { credentials: dropped(), ..plan(&replica) }).unwrap();
    let bootstrap_record = view::bootstrap_record(&replica.records).unwrap().unwrap();
    assert_eq!((bootstrap_record.first_token, bootstrap_record.used), (TokenId(id(77)), false));
}

#[test]
fn a_restore_drops_recent_requests_without_a_write_for_each() {
    use crate::Records;
    use crate::machine::tables::{APPLIED_OPERATION, EXPIRY};

    let restore = |replica: &Replica| SuccessionPlan { credentials: dropped(), ..plan(replica) };
    let count_writes = |replica: &Replica| {
        crate::create_successor(&replica.records, &restore(replica)).unwrap().changes.len()
    };
    let mut replica = Replica::single_node();
    replica.expect_ok(create("k", |_| {}));
    let writes = count_writes(&replica);
    for version in 1..10 {
        replica.expect_ok(rotate("k", version));
    }
    assert_eq!(count_writes(&replica), writes);

    let mut expected = Vec::from_iter(replica.records.clone());
    expected.retain(|(key, _)| ![APPLIED_OPERATION, EXPIRY].contains(&key[0]));
    assert!(expected.len() + 20 <= replica.records.len());
    let inherited = crate::InheritedRecords::new(&replica.records, &restore(&replica));
    for limit in 1..=4 {
        let mut after = None;
        for page in expected.chunks(limit).chain([&[][..]]) {
            assert_eq!(inherited.scan(&[], after, limit).unwrap(), page);
            after = page.last().map(|(key, _)| &key[..]);
        }
    }
}

#[test]
fn keys_carry_over_but_members_do_not() {
    let mut replica = Replica::three_nodes();
    replica.assert_results([
        (create("k", |_| {}), "enabled, v1"),
        (rotate("k", 1), "enabled, v2"),
        (propose(2, &[N1, N2, N3]), "epoch 2 Distributing"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (acknowledge(2, N2), "epoch 2 Active"),
        (propose(3, &[N1]), "epoch 3 Distributing"),
        (request_join(1, 9, |_| {}), "node 4 AwaitingApproval"),
    ]);
    let before = replica.clone();
    let five = NodeId(5);
    replica.create_successor(&SuccessionPlan { credentials: dropped(), ..plan(&before) }).unwrap();

    let cluster = view::cluster(&replica.records).unwrap().unwrap();
    let old = view::cluster(&before.records).unwrap().unwrap();
    assert_eq!((cluster.lineage, &cluster.operators), (old.lineage, &old.operators));
    assert_ne!(cluster.id, old.id);
    assert_eq!((cluster.next_node, cluster.format), (NodeId(6), 2));
    let members = view::members(&replica.records).unwrap();
    assert_eq!(members.iter().map(|member| member.node).collect::<Vec<_>>(), [five]);
    assert!(view::joins(&replica.records).unwrap().is_empty());
    assert!(view::join_tokens(&replica.records).unwrap().is_empty());
    let tokens = view::tokens(&replica.records).unwrap();
    assert_eq!(tokens.iter().map(|token| &*token.name).collect::<Vec<_>>(), ["new"]);
    for version in [V1, V2] {
        assert_eq!(replica.version("k", version), before.version("k", version));
    }
    for (epoch, state, stored) in [(1, Draining, true), (2, Active, true), (3, Abandoned, false)] {
        let actual = view::epoch(&replica.records, Epoch(epoch)).unwrap().unwrap();
        assert_eq!(actual.state, state, "epoch {epoch}");
        // The recovered cluster's first member must also get the KEK of epoch 2. That KEK wraps no
        // keys yet, but it is the active one.
        let expected: Vec<NodeId> = stored.then_some(five).into_iter().collect();
        assert_eq!(actual.shares.keys().copied().collect::<Vec<_>>(), expected, "epoch {epoch}");
        assert_eq!(actual.acknowledged.into_iter().collect::<Vec<_>>(), expected);
    }
    let succession = view::successions(&replica.records).unwrap().remove(0);
    assert_eq!((succession.from, succession.index), (old.id, before.index));
    assert_eq!((succession.latest_epoch, succession.rotation.keys), (Epoch(3), 2));

    // The new cluster works: it admits nodes, and only its own members can advance the clock.
    replica.now = replica.now.plus(DAY);
    replica.assert_results([
        (Change::from(Tick { readings: [(five, replica.now)].into() }), "done"),
        (
            Change::from(Tick { readings: [(N1, replica.now), (N2, replica.now)].into() }),
            "the readings are not from a majority of the voters",
        ),
        (create("l", |new| new.wrapped = wrapped(2)), "enabled, v1"),
        (
            request_join(1, 1, |_| {}),
            "the join token is unknown, expired, used up or not for this node",
        ),
        (join_token(3, |_| {}), "join token for 9"),
        // A wiped node of the old cluster can rejoin with the same HSM keys.
        (request_join(3, 1, |_| {}), "node 6 AwaitingApproval"),
    ]);
}

#[test]
fn inherited_keys_rotate_under_a_new_kek() {
    let mut replica = Replica::three_nodes();
    for name in ["a", "b", "c", "d"] {
        replica.expect_ok(create(name, |_| {}));
    }
    replica.expect_ok(disable("b"));
    replica.expect_ok(schedule_destruction("c", None));
    let rotate_all = |epoch| {
        let next = |name| NextVersion { key: new_key(name).id, from: V1, wrapped: wrapped(epoch) };
        let items = ["a", "b", "c"].map(next).into();
        Change::from(RotateSucceeded { upto: Some(new_key("c").id), passed: 3, items })
    };
    let finish = || Change::from(RotateSucceeded { upto: None, passed: 0, items: Vec::new() });
    replica.assert_results([
        (rotate_all(1), "that needs format 2 of the state, which is at format 1"),
        (Change::from(SwitchFormat { to: 2 }), "done"),
        (
            rotate_all(1),
            "the state does not allow that: this cluster was not restored or recovered",
        ),
    ]);
    replica.create_successor(&plan(&replica)).unwrap();
    replica.assert_results([
        (
            rotate_all(1),
            "the state does not allow that: KEK epoch 1 was in HSMs of the old cluster: the KEK \
             must be rotated first",
        ),
        (propose(2, &[N4]), "epoch 2 Distributing"),
        (acknowledge(2, N4), "epoch 2 Active"),
        (rotate_all(1), "the active epoch is 2"),
        (rotate_all(2), "done"),
        (rotate_all(2), "done"),
    ]);
    let progress =
        |replica: &Replica| view::successions(&replica.records).unwrap().remove(0).rotation;
    assert_eq!(
        (progress(&replica).passed, progress(&replica).keys),
        (3, 5),
        "a repeated batch is counted once"
    );
    for (name, version) in [("a", V2), ("b", V2), ("c", V1), ("d", V1)] {
        assert_eq!(replica.key(name).primary, version, "{name}");
    }
    assert_eq!(replica.key("b").state, KeyState::Disabled);
    replica.assert_results([
        (finish(), "done"),
        (finish(), "the state does not allow that: every key was rotated already"),
    ]);
    assert!(progress(&replica).finished_at.is_some());
}

#[test]
fn skipped_keys_stay_listed_until_their_owners_act() {
    let mut replica = super::audit::audited();
    for name in ["a", "b", "c"] {
        replica.expect_ok(create(name, |key| key.algorithm = model_types::Algorithm::Aes256Siv));
    }
    replica.create_successor(&plan(&replica)).unwrap();
    replica.expect_ok(propose(2, &[N4]));
    replica.expect_ok(acknowledge(2, N4));
    let skipped = |replica: &Replica| {
        let keys = view::skipped_rotations(&replica.records, 9).unwrap();
        keys.iter().map(|key| key.name.to_string()).collect::<Vec<_>>().join(" ")
    };
    for (upto, listed) in [("b", "a b"), ("k", "a b c")] {
        replica.expect_ok(RotateSucceeded {
            upto: Some(new_key(upto).id),
            passed: 1,
            items: Vec::new(),
        });
        assert_eq!(skipped(&replica), listed);
    }
    replica.expect_ok(crate::RotateKey { target: target("a"), from: V1, wrapped: wrapped(2) });
    replica.expect_ok(disable("b"));
    let step = crate::LifecycleStep::Deactivate;
    replica.expect_ok(crate::TakeStep { target: target("c"), version: None, step });
    assert_eq!(skipped(&replica), "b");
}

#[test]
fn invalid_plan_is_rejected() {
    type Case = (&'static str, fn(&mut SuccessionPlan), &'static str);
    let mut replica = Replica::three_nodes();
    replica.expect_ok(create("k", |_| {}));
    let cases: [Case; 4] = [
        ("an old id", |plan| plan.member.node = N3, "the first member must be node 4, got 3"),
        (
            "the same cluster",
            |plan| plan.cluster = ClusterId(id(1)),
            "the new cluster needs an id of its own",
        ),
        (
            "an index again",
            |plan| plan.revision = Revision(plan.index),
            "the new cluster begins at Revision(9), which is not after entry 9 of the old one",
        ),
        (
            "no share",
            |plan| plan.shares = BTreeMap::new(),
            "keys are wrapped under epoch 1, and there is no share of it",
        ),
    ];
    for (case_name, change, expected) in cases {
        let mut plan = plan(&replica);
        change(&mut plan);
        let rejection = replica.clone().create_successor(&plan).unwrap_err();
        assert_eq!(rejection.to_string(), expected, "{case_name}");
    }
    let empty = crate::create_successor(&Map::new(), &plan(&replica)).unwrap_err();
    assert!(matches!(empty, SuccessionError::Uninitialised));
}

#[test]
fn tombstones_apply_to_restored_keys() {
    use TombstoneState::{Destroyed, Disabled};
    type Before = fn(&mut Replica);
    let scheduled = || TombstoneState::DestructionScheduled { at: START_TIME.plus(DAY) };
    // Each case gives a key's state in the backup, its state in the old cluster's list of disabled
    // and destroyed keys, and two expected states after the restore: one if that list is newer than
    // the backup, and one if it is older.
    let nothing: Before = |_| {};
    let disabled: Before = |replica| drop(replica.expect_ok(disable("k")));
    let was_scheduled: Before =
        |replica| drop(replica.expect_ok(schedule_destruction("k", Some(DAY))));
    let cases: [(Before, Option<TombstoneState>, &str, &str); 10] = [
        (nothing, None, "enabled", "enabled"),
        (nothing, Some(Disabled), "disabled", "disabled"),
        (nothing, Some(scheduled()), "scheduled", "disabled"),
        (nothing, Some(Destroyed), "destroyed", "destroyed"),
        (disabled, None, "disabled", "disabled"),
        (disabled, Some(scheduled()), "scheduled", "disabled"),
        (was_scheduled, None, "disabled", "scheduled"),
        (was_scheduled, Some(Disabled), "disabled", "scheduled"),
        (was_scheduled, Some(scheduled()), "scheduled", "scheduled"),
        (was_scheduled, Some(Destroyed), "destroyed", "destroyed"),
    ];
    for (number, (before, forbidden, if_newer, if_older)) in cases.into_iter().enumerate() {
        for (age, expected) in [(0, if_newer), (1, if_older)] {
            let mut replica = Replica::three_nodes();
            replica.expect_ok(create("k", |new| new.rotation_period = Some(HOUR)));
            replica.expect_ok(create("other", |_| {}));
            before(&mut replica);
            let list: Vec<_> =
                forbidden.map(|forbidden| tombstone("k", None, forbidden)).into_iter().collect();
            let mut plan = newer(&list)(&replica);
            plan.tombstones.as_mut().unwrap().index -= age;
            replica.create_successor(&plan).unwrap();
            let actual = replica.key("k").state.kind().as_str().trim_start_matches("destruction_");
            assert_eq!(actual, expected, "case {number}, {age} older");
            assert_eq!(replica.key("other").state, KeyState::Enabled, "case {number}");
        }
    }
}

#[test]
fn tombstones_apply_to_restored_versions() {
    use TombstoneState::{Destroyed, Disabled};
    let scheduled = TombstoneState::DestructionScheduled { at: START_TIME.plus(DAY) };
    let schedule_v1 = || {
        Change::from(ScheduleVersionDestruction {
            target: target("k"),
            version: V1,
            after: Some(DAY),
        })
    };
    for (was_scheduled, forbidden, expected) in [
        (false, Some(Disabled), "Disabled"),
        (false, Some(scheduled), "DestructionScheduled"),
        (false, Some(Destroyed), "Destroyed"),
        (true, Some(Destroyed), "Destroyed"),
        (true, Some(Disabled), "Disabled"),
        (true, Some(scheduled), "DestructionScheduled"),
        (true, None, "Disabled"),
    ] {
        let mut replica = Replica::three_nodes();
        replica.expect_ok(create("k", |_| {}));
        replica.expect_ok(rotate("k", 1));
        if was_scheduled {
            replica.expect_ok(schedule_v1());
        }
        let list: Vec<_> =
            forbidden.map(|forbidden| tombstone("k", Some(V1), forbidden)).into_iter().collect();
        replica.create_successor(&newer(&list)(&replica)).unwrap();
        let actual = format!("{:?}", replica.version("k", V1).state);
        assert!(actual.starts_with(expected), "{forbidden:?}: {actual}");
        assert!(matches!(replica.version("k", V2).state, KeyState::Enabled));
    }
    // A restore ignores entries in the list of disabled and destroyed keys if the key or version
    // was created after the backup.
    let mut replica = Replica::three_nodes();
    replica.expect_ok(create("k", |_| {}));
    let unknown = [tombstone("l", None, Destroyed), tombstone("k", Some(V2), Destroyed)];
    replica.create_successor(&newer(&unknown)(&replica)).unwrap();
    assert_eq!(replica.key("k").state, KeyState::Enabled);
}

fn tombstones() -> impl Strategy<Value = Tombstones> {
    let forbidden = prop_oneof![
        Just(TombstoneState::Disabled),
        Just(TombstoneState::DestructionScheduled { at: START_TIME.plus(DAY) }),
        Just(TombstoneState::Destroyed),
    ];
    let entry = (0..NAMES.len(), prop::option::of(1..4_u32), forbidden).prop_map(
        |(name, version, forbidden)| tombstone(NAMES[name], version.map(Version), forbidden),
    );
    (prop::collection::vec(entry, 0..4), 0..100_u64).prop_map(|(list, index)| Tombstones {
        cluster: Some(initialise().cluster),
        access: None,
        index,
        list,
    })
}

/// Returns all key versions, indexed by storage key.
fn versions(records: &Map) -> BTreeMap<Vec<u8>, KeyVersion> {
    let version_records = records.iter().filter(|(record, _)| record[0] == VERSION);
    version_records.map(|(record, value)| (record.clone(), trust::decode(value).unwrap())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// After any sequence of commands, a restored or recovered cluster must keep all key material
    /// that is not listed as destroyed, re-enable no key, and have none of the old members. Further
    /// commands must preserve the state's invariants.
    #[test]
    fn successor_keeps_keys_and_drops_members(
        story in prop::collection::vec(any::<CommandSeed>(), 1..60),
        tombstones in prop::option::of(tombstones()),
        keep in any::<bool>(),
        after in prop::collection::vec(any::<CommandSeed>(), 0..20),
    ) {
        let mut replica = Replica::three_nodes();
        for name in NAMES {
            replica.expect_ok(create(name, |_| {}));
        }
        for dice in story {
            let command = command(&mut replica, dice);
            let _ = replica.run(&command);
        }
        let before = replica.clone();
        let named: BTreeSet<_> = tombstones
            .iter()
            .flat_map(|tombstones| &tombstones.list)
            .filter(|stone| stone.forbidden == TombstoneState::Destroyed)
            .map(|stone| stone.key)
            .collect();
        let callers = if keep { CredentialHandling::Kept } else { dropped() };
        let plan = SuccessionPlan { credentials: callers, tombstones, ..plan(&replica) };
        replica.create_successor(&plan).unwrap();

        let survivors = versions(&replica.records);
        for (record, old) in versions(&before.records) {
            let new = &survivors[&record];
            match old.wrapped.as_ref() {
                None => prop_assert_eq!(new, &old, "destroyed stays destroyed"),
                Some(bytes) => {
                    let key = model_types::KeyId(record[1..17].try_into().unwrap());
                    if new.wrapped.as_ref() != Some(bytes) {
                        prop_assert!(named.contains(&key), "{:?} became {:?}", old, new);
                    }
                }
            }
        }
        prop_assert_eq!(survivors.len(), versions(&before.records).len());
        let members = view::members(&replica.records).unwrap();
        prop_assert_eq!(members.len(), 1);
        prop_assert_eq!(members[0].node, plan.member.node);
        prop_assert!(view::joins(&replica.records).unwrap().is_empty());
        prop_assert!(view::join_tokens(&replica.records).unwrap().is_empty());
        let tokens = |records: &Map| view::tokens(records).unwrap();
        if keep {
            prop_assert_eq!(tokens(&replica.records), tokens(&before.records));
        } else {
            prop_assert_eq!(tokens(&replica.records).len(), 1);
        }
        for dice in after {
            let command = command(&mut replica, dice);
            let _ = replica.run(&command);
        }
    }
}
