//! Tests of deduplication by operation id and by idempotency key.

use model_types::{Namespace, Span, TokenId};
use trust::encode;

use super::changes::*;
use super::replica::*;
use crate::{Answer, Change, DisableKey, Idempotency, PatchSettings, Principal, Receipt, Reject};
use crate::{Effects, at};

#[test]
fn an_operation_told_twice_happens_once() {
    let mut replica = Replica::of_three();
    let command = replica.command(create("k", |_| {}));
    let first = replica.run(&command);
    let before = replica.records.clone();
    assert_eq!(replica.run(&command), first, "and is answered the same");
    // A retry of the same operation may carry different key material and ids.
    let mut again = command.clone();
    again.change = create("k", |new| new.id = model_types::KeyId(id(77)));
    assert_eq!(replica.run(&again), first);
    // A retry is recognized even if its timestamp is far in the future.
    again.at = BEGIN.plus(DAY);
    assert_eq!(replica.run(&again), first);
    assert_eq!(replica.records, before);
}

#[test]
fn a_refused_operation_is_decided_afresh() {
    let mut replica = Replica::of_three();
    let command = replica.command(disable("k"));
    assert!(matches!(replica.run(&command), Err(Reject::NotFound(_))));
    replica.ok(create("k", |_| {}));
    assert!(replica.run(&command).is_ok());
}

#[test]
fn an_operation_is_forgotten_in_the_end() {
    let mut replica = Replica::of_three();
    let command = replica.command(create("k", |_| {}));
    replica.run(&command).unwrap();
    replica.pass(Span(10 * MINUTE.0 - 1));
    assert!(replica.run(&command).is_ok());
    replica.pass(Span(1));
    assert!(matches!(replica.run(&command), Err(Reject::AlreadyExists(_))));
}

#[test]
fn a_named_request_is_replayed_to_its_principal_only() {
    let mut replica = Replica::of_three();
    let mut say = |by: &str, key: &str, fingerprint: u8, change: Change| {
        let mut command = replica.command(change);
        command.by = Principal::Recorded(by.into());
        command.idempotency = Some(named(key, fingerprint));
        replica.run(&command)
    };
    let first = say("a", "x", 1, create("k", |_| {})).unwrap();
    assert!(!first.replayed);
    let again = say("a", "x", 1, create("k", |_| {})).unwrap();
    assert_eq!(again, Answer { receipt: first.receipt.clone(), replayed: true });
    // The idempotency key is checked before the expected revision, which the first attempt has made
    // stale.
    let stale = Change::from(DisableKey { target: at_revision("k", model_types::Revision(0)) });
    assert_eq!(say("a", "x", 1, stale), Ok(again));
    assert_eq!(say("a", "x", 2, disable("k")), Err(Reject::IdempotencyKeyReused));
    let exists = Err(Reject::AlreadyExists("the key k".into()));
    assert_eq!(say("b", "x", 1, create("k", |_| {})), exists, "another principal");
    assert_eq!(say("a", "y", 1, create("k", |_| {})), exists, "another name");
    assert!(say("a", "y", 2, create("l", |_| {})).is_ok(), "a refusal is not remembered");
}

#[test]
fn names_of_different_namespaces_do_not_meet() {
    let mut replica = Replica::of_three();
    for namespace in ["default", "_system"] {
        let mut command = replica.command(create(namespace.trim_start_matches('_'), |_| {}));
        let namespace = Namespace::named(namespace).unwrap();
        command.idempotency =
            Some(Idempotency { namespace, key: "x".into(), fingerprint: [1; 32] });
        assert!(!replica.run(&command).unwrap().replayed);
    }
}

#[test]
fn an_answer_that_bore_a_secret_is_not_given_twice() {
    let mut replica = Replica::of_three();
    for (change, number) in [(token(20), 20), (join_token(21, |_| {}), 21)] {
        let done = Err(Reject::AlreadyDone { id: TokenId(id(number)) });
        let mut command = replica.command(change.clone());
        command.idempotency = Some(named(&format!("x{number}"), 1));
        assert!(replica.run(&command).is_ok());
        assert_eq!(replica.run(&command), done, "the same operation");
        let mut again = replica.command(change);
        again.idempotency = Some(named(&format!("x{number}"), 1));
        assert_eq!(replica.run(&again), done, "the same name");
        again.idempotency = Some(named(&format!("x{number}"), 2));
        assert_eq!(replica.run(&again), Err(Reject::IdempotencyKeyReused));
    }
}

#[test]
fn a_name_is_free_again_after_the_window() {
    let mut replica = Replica::of_three();
    let mut command = replica.command(token(20));
    command.idempotency = Some(named("x", 1));
    replica.run(&command).unwrap();
    replica.pass(Span(DAY.0 - 1));
    let mut again = replica.command(create("k", |_| {}));
    again.idempotency = Some(named("x", 2));
    assert_eq!(replica.run(&again), Err(Reject::IdempotencyKeyReused));
    replica.pass(Span(1));
    assert!(replica.run(&again).is_ok());
    assert!(
        !replica.run(&again).unwrap().replayed,
        "a repeated operation id is not reported as a replay"
    );
}

#[test]
fn the_window_is_a_setting() {
    let mut replica = Replica::of_three();
    let window = Some(HOUR);
    let patch = crate::SettingsPatch { idempotency_window: window, ..Default::default() };
    replica.ok(PatchSettings(patch));
    let mut command = replica.command(create("k", |_| {}));
    command.idempotency = Some(named("x", 1));
    replica.run(&command).unwrap();
    replica.pass(HOUR);
    command = replica.command(create("l", |_| {}));
    command.idempotency = Some(named("x", 2));
    assert!(replica.run(&command).is_ok());
}

#[test]
fn a_sweep_leaves_nothing_behind() {
    let mut replica = Replica::of_three();
    for number in 0..60 {
        let mut command = replica.command(create(&format!("k{number}"), |_| {}));
        command.idempotency = Some(named(&format!("x{number}"), 1));
        replica.run(&command).unwrap();
    }
    replica.pass(DAY);
    replica.pass(Span(10 * MINUTE.0));
    replica.pass(Span(10 * MINUTE.0));
    let memories = replica.records.keys().filter(|record| (10..=13).contains(&record[0])).count();
    // Only the two deduplication records of the last `Tick` command remain.
    assert_eq!(memories, 2);
}

#[test]
fn a_principal_has_ten_thousand_live_names() {
    let mut replica = Replica::of_three();
    let most = 10_000_u64;
    let counted = at::answered_count(&alice());
    // Work on a copy of the records, because the test replica's invariant check would reject the
    // faked count.
    let mut records = replica.records.clone();
    let mut ask = |records: &Map, key: &str, named_at_all: bool| {
        let mut command = replica.command(create(key, |_| {}));
        command.idempotency = named_at_all.then(|| named(key, 1));
        crate::apply(records, (1, 99), &command).unwrap()
    };
    records.insert(counted.clone(), encode(&(most - 1)));
    let (effects, outcome) = ask(&records, "a", true);
    assert!(outcome.is_ok());
    records.extend(effects.changes.into_iter().filter_map(|(key, value)| Some((key, value?))));
    assert_eq!(trust::decode(&records[&counted]), Ok(most));
    let (effects, outcome) = ask(&records, "b", true);
    assert_eq!(effects, Effects::default());
    assert_eq!(outcome, Err(Reject::TooManyIdempotencyKeys));
    assert!(ask(&records, "b", false).1.is_ok(), "an unnamed request is not counted");
    assert!(ask(&records, "a", true).1.unwrap().replayed, "a live name is still answered");
}

#[test]
fn what_is_over_takes_no_room() {
    let mut replica = Replica::of_three();
    let mut command = replica.command(create("k", |_| {}));
    command.idempotency = Some(named("x", 1));
    replica.run(&command).unwrap();
    replica.pass(HOUR);
    // Simulate a caller who is at the limit of idempotency keys, which have expired but are not
    // deleted yet.
    let counted = at::answered_count(&alice());
    replica.records.insert(counted, encode(&10_000_u64));
    replica.records.insert(at::clock(), encode(&BEGIN.plus(DAY)));
    let mut command = replica.command(create("l", |_| {}));
    command.idempotency = Some(named("y", 1));
    assert!(crate::apply(&replica.records, (1, 99), &command).unwrap().1.is_ok());
}

#[test]
fn the_clusters_own_changes_leave_no_memory() {
    let mut replica = Replica::of_three();
    let memories = |replica: &Replica| {
        replica.records.keys().filter(|record| (10..=13).contains(&record[0])).count()
    };
    let before = memories(&replica);
    let mut command = replica.command(create("k", |_| {}));
    command.by = Principal::Cluster;
    command.idempotency = Some(named("x", 1));
    assert!(matches!(replica.run(&command).unwrap().receipt, Receipt::Key(_)));
    assert_eq!(memories(&replica), before);
    assert!(matches!(replica.run(&command), Err(Reject::AlreadyExists(_))));
}
