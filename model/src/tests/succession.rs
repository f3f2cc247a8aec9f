//! Tests which state carries over to the new cluster in a restore or recovery.

use model_types::{ClusterId, Epoch, NodeId, Revision, TokenId, Version};

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::changes::*;
use super::properties::{Dice, NAMES, command};
use super::replica::*;
use crate::EpochState::{Abandoned, Active, Draining};
use crate::{
    Callers, Change, ClaimFirstToken, Forbidden, KeyState, KeyVersion, NextVersion, NoSuccession,
    Plan, Principal, RecordFounding, RotateSucceeded, ScheduleVersionDestruction, SwitchFormat,
    Tick, Token, Tombstone, Tombstones, view,
};

const N4: NodeId = NodeId(4);

fn stone(name: &str, version: Option<Version>, forbidden: Forbidden) -> Tombstone {
    Tombstone {
        key: new_key(name).id,
        version,
        forbidden,
        final_phase: None,
        still_processes: false,
    }
}

fn newer(list: &[Tombstone]) -> impl Fn(&Replica) -> Plan + '_ {
    |replica| {
        let tombstones = Tombstones { cluster: None, index: replica.index, list: list.to_vec() };
        Plan { tombstones: Some(tombstones), ..plan(replica) }
    }
}

fn dropped() -> Callers {
    let bootstrap =
        Token { id: TokenId(id(77)), name: "new".into(), digest: [77; 32], ..initialise().token };
    Callers::Dropped { bootstrap: Box::new(bootstrap) }
}

#[test]
fn one_join_token_may_go_on_with_its_grant() {
    let mut replica = Replica::of_three();
    replica.ok(SwitchFormat { to: 3 });
    for token in [50, 51] {
        replica.ok(join_token(token, |_| {}));
        replica.ok(grant(token, |_| {}));
    }
    let kept = TokenId(id(51));
    let granted = view::grant(&replica.records, kept).unwrap();
    assert!(granted.is_some());
    replica.succeed(&Plan { admits: Some(kept), ..plan(&replica) }).unwrap();
    let tokens = view::join_tokens(&replica.records).unwrap();
    assert_eq!(tokens.iter().map(|token| token.id).collect::<Vec<_>>(), [kept]);
    assert_eq!(view::grant(&replica.records, kept).unwrap(), granted);
    assert_eq!(view::grant(&replica.records, TokenId(id(50))).unwrap(), None);
}

#[test]
fn callers_that_are_dropped_leave_a_first_token_to_hand_out() {
    let mut replica = Replica::of_one();
    replica.ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    let first_token = view::tokens(&replica.records).unwrap()[0].id;
    replica.ok(RecordFounding { first_token });
    replica.ok(ClaimFirstToken);
    replica.succeed(&Plan { callers: dropped(), ..plan(&replica) }).unwrap();
    let founding = view::founding(&replica.records).unwrap().unwrap();
    assert_eq!((founding.first_token, founding.used), (TokenId(id(77)), false));
}

#[test]
fn the_keys_go_on_and_the_members_do_not() {
    let mut replica = Replica::of_three();
    replica.story([
        (create("k", |_| {}), "enabled, v1"),
        (rotate("k", 1), "enabled, v2"),
        (propose(2, &[N1, N2, N3]), "epoch 2 Distributing"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (acknowledge(2, N2), "epoch 2 Active"),
        (propose(3, &[N1]), "epoch 3 Distributing"),
        (ask(1, 9, |_| {}), "node 4 AwaitingApproval"),
    ]);
    let before = replica.clone();
    let five = NodeId(5);
    replica.succeed(&Plan { callers: dropped(), ..plan(&before) }).unwrap();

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
    for (epoch, state, held) in [(1, Draining, true), (2, Active, true), (3, Abandoned, false)] {
        let found = view::epoch(&replica.records, Epoch(epoch)).unwrap().unwrap();
        assert_eq!(found.state, state, "epoch {epoch}");
        // The new member also gets the KEK of epoch 2, which wraps no keys yet but is active.
        let expected: Vec<NodeId> = held.then_some(five).into_iter().collect();
        assert_eq!(found.shares.keys().copied().collect::<Vec<_>>(), expected, "epoch {epoch}");
        assert_eq!(found.acknowledged.into_iter().collect::<Vec<_>>(), expected);
    }
    let succession = view::successions(&replica.records).unwrap().remove(0);
    assert_eq!((succession.from, succession.index), (old.id, before.index));
    assert_eq!((succession.latest_epoch, succession.rotation.keys), (Epoch(3), 2));

    // The new cluster works: it admits nodes, and only its own members can advance the clock.
    replica.now = replica.now.plus(DAY);
    replica.story([
        (Change::from(Tick { readings: [(five, replica.now)].into() }), "done"),
        (
            Change::from(Tick { readings: [(N1, replica.now), (N2, replica.now)].into() }),
            "the readings are not from a majority of the voters",
        ),
        (create("l", |new| new.wrapped = wrapped(2)), "enabled, v1"),
        (ask(1, 1, |_| {}), "the join token is unknown, expired, used up or not for this node"),
        (join_token(3, |_| {}), "join token for 9"),
        // A wiped node of the old cluster can rejoin with the same HSM keys.
        (ask(3, 1, |_| {}), "node 6 AwaitingApproval"),
    ]);
}

#[test]
fn every_key_gets_a_version_under_a_kek_that_the_old_slots_never_held() {
    let mut replica = Replica::of_three();
    for name in ["a", "b", "c", "d"] {
        replica.ok(create(name, |_| {}));
    }
    replica.ok(disable("b"));
    replica.ok(schedule_destruction("c", None));
    let rotate_all = |epoch| {
        let next = |name| NextVersion { key: new_key(name).id, from: V1, wrapped: wrapped(epoch) };
        let items = ["a", "b", "c"].map(next).into();
        Change::from(RotateSucceeded { upto: Some(new_key("c").id), passed: 3, items })
    };
    let finish = || Change::from(RotateSucceeded { upto: None, passed: 0, items: Vec::new() });
    replica.story([
        (rotate_all(1), "that needs format 2 of the state, which is at format 1"),
        (Change::from(SwitchFormat { to: 2 }), "done"),
        (
            rotate_all(1),
            "the state does not allow that: this cluster was not restored or recovered",
        ),
    ]);
    replica.succeed(&plan(&replica)).unwrap();
    replica.story([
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
    replica.story([
        (finish(), "done"),
        (finish(), "the state does not allow that: every key was rotated already"),
    ]);
    assert!(progress(&replica).finished_at.is_some());
}

#[test]
fn keys_that_are_left_out_stay_listed_until_their_owners_act() {
    let mut replica = super::audit::audited();
    for name in ["a", "b", "c"] {
        replica.ok(create(name, |key| key.algorithm = model_types::Algorithm::Aes256Siv));
    }
    replica.succeed(&plan(&replica)).unwrap();
    replica.ok(propose(2, &[N4]));
    replica.ok(acknowledge(2, N4));
    let left_out = |replica: &Replica| {
        let keys = view::left_out(&replica.records, 9).unwrap();
        keys.iter().map(|key| key.name.to_string()).collect::<Vec<_>>().join(" ")
    };
    for (upto, listed) in [("b", "a b"), ("k", "a b c")] {
        replica.ok(RotateSucceeded { upto: Some(new_key(upto).id), passed: 1, items: Vec::new() });
        assert_eq!(left_out(&replica), listed);
    }
    replica.ok(crate::RotateKey { target: target("a"), from: V1, wrapped: wrapped(2) });
    replica.ok(disable("b"));
    let step = crate::Step::Deactivate;
    replica.ok(crate::TakeStep { target: target("c"), version: None, step });
    assert_eq!(left_out(&replica), "b");
}

#[test]
fn a_plan_that_does_not_fit_is_refused() {
    type Case = (&'static str, fn(&mut Plan), &'static str);
    let mut replica = Replica::of_three();
    replica.ok(create("k", |_| {}));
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
    for (says, change, expected) in cases {
        let mut plan = plan(&replica);
        change(&mut plan);
        let refused = replica.clone().succeed(&plan).unwrap_err();
        assert_eq!(refused.to_string(), expected, "{says}");
    }
    let empty = crate::succeed(&Map::new(), &plan(&replica)).unwrap_err();
    assert!(matches!(empty, NoSuccession::Uninitialised));
}

#[test]
fn what_was_forbidden_later_is_forbidden() {
    use Forbidden::{Destroyed, Disabled};
    type Before = fn(&mut Replica);
    let scheduled = || Forbidden::DestructionScheduled { at: BEGIN.plus(DAY) };
    // Each case lists the key's state in the backup, its tombstone, and the expected state if the
    // tombstone list is newer or older than the backup.
    let nothing: Before = |_| {};
    let disabled: Before = |replica| drop(replica.ok(disable("k")));
    let was_scheduled: Before = |replica| drop(replica.ok(schedule_destruction("k", Some(DAY))));
    let cases: [(Before, Option<Forbidden>, &str, &str); 10] = [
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
            let mut replica = Replica::of_three();
            replica.ok(create("k", |new| new.rotation_period = Some(HOUR)));
            replica.ok(create("other", |_| {}));
            before(&mut replica);
            let list: Vec<_> =
                forbidden.map(|forbidden| stone("k", None, forbidden)).into_iter().collect();
            let mut plan = newer(&list)(&replica);
            plan.tombstones.as_mut().unwrap().index -= age;
            replica.succeed(&plan).unwrap();
            let found = replica.key("k").state.word().as_str().trim_start_matches("destruction_");
            assert_eq!(found, expected, "case {number}, {age} older");
            assert_eq!(replica.key("other").state, KeyState::Enabled, "case {number}");
        }
    }
}

#[test]
fn a_version_that_was_forbidden_later_is_forbidden() {
    use Forbidden::{Destroyed, Disabled};
    let scheduled = Forbidden::DestructionScheduled { at: BEGIN.plus(DAY) };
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
        let mut replica = Replica::of_three();
        replica.ok(create("k", |_| {}));
        replica.ok(rotate("k", 1));
        if was_scheduled {
            replica.ok(schedule_v1());
        }
        let list: Vec<_> =
            forbidden.map(|forbidden| stone("k", Some(V1), forbidden)).into_iter().collect();
        replica.succeed(&newer(&list)(&replica)).unwrap();
        let found = format!("{:?}", replica.version("k", V1).state);
        assert!(found.starts_with(expected), "{forbidden:?}: {found}");
        assert!(matches!(replica.version("k", V2).state, KeyState::Enabled));
    }
    // Tombstones for keys and versions that were created after the backup are ignored.
    let mut replica = Replica::of_three();
    replica.ok(create("k", |_| {}));
    let unknown = [stone("l", None, Destroyed), stone("k", Some(V2), Destroyed)];
    replica.succeed(&newer(&unknown)(&replica)).unwrap();
    assert_eq!(replica.key("k").state, KeyState::Enabled);
}

fn tombstones() -> impl Strategy<Value = Tombstones> {
    let forbidden = prop_oneof![
        Just(Forbidden::Disabled),
        Just(Forbidden::DestructionScheduled { at: BEGIN.plus(DAY) }),
        Just(Forbidden::Destroyed),
    ];
    let stone = (0..NAMES.len(), prop::option::of(1..4_u32), forbidden)
        .prop_map(|(name, version, forbidden)| stone(NAMES[name], version.map(Version), forbidden));
    (prop::collection::vec(stone, 0..4), 0..100_u64).prop_map(|(list, index)| Tombstones {
        cluster: None,
        index,
        list,
    })
}

/// Returns all key versions, indexed by storage key.
fn versions(records: &Map) -> BTreeMap<Vec<u8>, KeyVersion> {
    let of_versions = records.iter().filter(|(record, _)| record[0] == VERSION);
    of_versions.map(|(record, value)| (record.clone(), trust::decode(value).unwrap())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// After any history, a successor cluster keeps all key material that no tombstone destroys,
    /// revives nothing, has none of the old members, and preserves the invariants under further
    /// commands.
    #[test]
    fn a_successor_has_the_keys_and_nobody_of_the_old_cluster(
        story in prop::collection::vec(any::<Dice>(), 1..60),
        tombstones in prop::option::of(tombstones()),
        keep in any::<bool>(),
        after in prop::collection::vec(any::<Dice>(), 0..20),
    ) {
        let mut replica = Replica::of_three();
        for name in NAMES {
            replica.ok(create(name, |_| {}));
        }
        for dice in story {
            let command = command(&mut replica, dice);
            let _ = replica.run(&command);
        }
        let before = replica.clone();
        let named: BTreeSet<_> = tombstones
            .iter()
            .flat_map(|tombstones| &tombstones.list)
            .filter(|stone| stone.forbidden == Forbidden::Destroyed)
            .map(|stone| stone.key)
            .collect();
        let callers = if keep { Callers::Kept } else { dropped() };
        let plan = Plan { callers, tombstones, ..plan(&replica) };
        replica.succeed(&plan).unwrap();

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
