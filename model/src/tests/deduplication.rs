//! Tests of deduplication by operation id and by idempotency key.

use model_types::{Namespace, Span, TokenId};
use trust::encode;

use super::changes::*;
use super::replica::*;
use crate::{
    Change, CommandResponse, DisableKey, Idempotency, PatchSettings, Principal, Receipt, Reject,
};
use crate::{Effects, at};

#[test]
fn repeated_operation_is_applied_once() {
    let mut replica = Replica::three_nodes();
    let command = replica.command(create("k", |_| {}));
    let first = replica.run(&command);
    let before = replica.records.clone();
    assert_eq!(replica.run(&command), first, "a retry must get the same response");
    // A retry is recognized by its operation id alone, even if it carries newly generated key
    // material and a new key id.
    let mut retry = command.clone();
    retry.change = create("k", |new| new.id = model_types::KeyId(id(77)));
    assert_eq!(replica.run(&retry), first);
    // A retry is recognized even if its timestamp is far in the future.
    retry.at = START_TIME.plus(DAY);
    assert_eq!(replica.run(&retry), first);
    assert_eq!(replica.records, before);
}

#[test]
fn rejected_operation_is_evaluated_again() {
    let mut replica = Replica::three_nodes();
    let command = replica.command(disable("k"));
    assert!(matches!(replica.run(&command), Err(Reject::NotFound(_))));
    replica.expect_ok(create("k", |_| {}));
    assert!(replica.run(&command).is_ok());
}

#[test]
fn operation_ids_expire() {
    let mut replica = Replica::three_nodes();
    let command = replica.command(create("k", |_| {}));
    replica.run(&command).unwrap();
    replica.advance_time(Span(10 * MINUTE.0 - 1));
    assert!(replica.run(&command).is_ok());
    replica.advance_time(Span(1));
    assert!(matches!(replica.run(&command), Err(Reject::AlreadyExists(_))));
}

#[test]
fn idempotency_keys_are_per_principal() {
    let mut replica = Replica::three_nodes();
    let mut submit = |by: &str, key: &str, fingerprint: u8, change: Change| {
        let mut command = replica.command(change);
        command.by = Principal::Unrecognized(by.into());
        command.idempotency = Some(idempotency_key(key, fingerprint));
        replica.run(&command)
    };
    let first = submit("a", "x", 1, create("k", |_| {})).unwrap();
    assert!(!first.replayed);
    let retry = submit("a", "x", 1, create("k", |_| {})).unwrap();
    assert_eq!(retry, CommandResponse { receipt: first.receipt.clone(), replayed: true });
    // A repeated request must get its stored result, even though the key revision that it expects
    // is now outdated. This works because the idempotency key is checked before the revision.
    let stale = Change::from(DisableKey { target: at_revision("k", model_types::Revision(0)) });
    assert_eq!(submit("a", "x", 1, stale), Ok(retry));
    assert_eq!(submit("a", "x", 2, disable("k")), Err(Reject::IdempotencyKeyReused));
    let exists = Err(Reject::AlreadyExists("the key k".into()));
    assert_eq!(submit("b", "x", 1, create("k", |_| {})), exists, "another principal");
    assert_eq!(submit("a", "y", 1, create("k", |_| {})), exists, "another name");
    assert!(submit("a", "y", 2, create("l", |_| {})).is_ok(), "a rejection must not be stored");
}

#[test]
fn idempotency_keys_are_per_namespace() {
    let mut replica = Replica::three_nodes();
    for namespace in ["default", "_system"] {
        let mut command = replica.command(create(namespace.trim_start_matches('_'), |_| {}));
        let namespace = Namespace::from_stored(namespace).unwrap();
        command.idempotency =
            Some(Idempotency { namespace, key: "x".into(), fingerprint: [1; 32] });
        assert!(!replica.run(&command).unwrap().replayed);
    }
}

#[test]
fn responses_with_secrets_are_not_replayed() {
    let mut replica = Replica::three_nodes();
    for (change, number) in [(token(20), 20), (join_token(21, |_| {}), 21)] {
        let done = Err(Reject::AlreadyDone { id: TokenId(id(number)) });
        let mut command = replica.command(change.clone());
        command.idempotency = Some(idempotency_key(&format!("x{number}"), 1));
        assert!(replica.run(&command).is_ok());
        assert_eq!(replica.run(&command), done, "the same operation");
        let mut retry = replica.command(change);
        retry.idempotency = Some(idempotency_key(&format!("x{number}"), 1));
        assert_eq!(replica.run(&retry), done, "the same idempotency key");
        retry.idempotency = Some(idempotency_key(&format!("x{number}"), 2));
        assert_eq!(replica.run(&retry), Err(Reject::IdempotencyKeyReused));
    }
}

#[test]
fn idempotency_keys_expire() {
    let mut replica = Replica::three_nodes();
    let mut command = replica.command(token(20));
    command.idempotency = Some(idempotency_key("x", 1));
    replica.run(&command).unwrap();
    replica.advance_time(Span(DAY.0 - 1));
    let mut retry = replica.command(create("k", |_| {}));
    retry.idempotency = Some(idempotency_key("x", 2));
    assert_eq!(replica.run(&retry), Err(Reject::IdempotencyKeyReused));
    replica.advance_time(Span(1));
    assert!(replica.run(&retry).is_ok());
    assert!(
        !replica.run(&retry).unwrap().replayed,
        "a repeated operation id is not reported as a replay"
    );
}

#[test]
fn idempotency_window_is_configurable() {
    let mut replica = Replica::three_nodes();
    let window = Some(HOUR);
    let patch = crate::SettingsPatch { idempotency_window: window, ..Default::default() };
    replica.expect_ok(PatchSettings(patch));
    let mut command = replica.command(create("k", |_| {}));
    command.idempotency = Some(idempotency_key("x", 1));
    replica.run(&command).unwrap();
    replica.advance_time(HOUR);
    command = replica.command(create("l", |_| {}));
    command.idempotency = Some(idempotency_key("x", 2));
    assert!(replica.run(&command).is_ok());
}

#[test]
fn expired_deduplication_records_are_deleted() {
    let mut replica = Replica::three_nodes();
    for number in 0..60 {
        let mut command = replica.command(create(&format!("k{number}"), |_| {}));
        command.idempotency = Some(idempotency_key(&format!("x{number}"), 1));
        replica.run(&command).unwrap();
    }
    replica.advance_time(DAY);
    replica.advance_time(Span(10 * MINUTE.0));
    replica.advance_time(Span(10 * MINUTE.0));
    let deduplication_records =
        replica.records.keys().filter(|record| (10..=13).contains(&record[0])).count();
    // All older deduplication records have expired. The two that remain belong to the `Tick`
    // command that last advanced the clock.
    assert_eq!(deduplication_records, 2);
}

#[test]
fn idempotency_keys_are_limited_per_principal() {
    let mut replica = Replica::three_nodes();
    let max = 10_000_u64;
    let counted = at::idempotency_count(&alice());
    // This test fakes the stored number of idempotency keys. Do that on a copy of the state,
    // because the test replica's invariant check would detect the wrong number.
    let mut records = replica.records.clone();
    let mut submit = |records: &Map, key: &str, with_idempotency_key: bool| {
        let mut command = replica.command(create(key, |_| {}));
        command.idempotency = with_idempotency_key.then(|| idempotency_key(key, 1));
        crate::apply(records, (1, 99), &command).unwrap()
    };
    records.insert(counted.clone(), encode(&(max - 1)));
    let (effects, outcome) = submit(&records, "a", true);
    assert!(outcome.is_ok());
    records.extend(effects.changes.into_iter().filter_map(|(key, value)| Some((key, value?))));
    assert_eq!(trust::decode(&records[&counted]), Ok(max));
    let (effects, outcome) = submit(&records, "b", true);
    assert_eq!(effects, Effects::default());
    assert_eq!(outcome, Err(Reject::TooManyIdempotencyKeys));
    assert!(
        submit(&records, "b", false).1.is_ok(),
        "a request without an idempotency key is not limited"
    );
    assert!(
        submit(&records, "a", true).1.unwrap().replayed,
        "an unexpired idempotency key must still be replayed"
    );
}

#[test]
fn expired_idempotency_keys_do_not_count() {
    let mut replica = Replica::three_nodes();
    let mut command = replica.command(create("k", |_| {}));
    command.idempotency = Some(idempotency_key("x", 1));
    replica.run(&command).unwrap();
    replica.advance_time(HOUR);
    // Simulate a caller who is at the limit of idempotency keys, which have expired but are not
    // deleted yet.
    let counted = at::idempotency_count(&alice());
    replica.records.insert(counted, encode(&10_000_u64));
    replica.records.insert(at::clock(), encode(&START_TIME.plus(DAY)));
    let mut command = replica.command(create("l", |_| {}));
    command.idempotency = Some(idempotency_key("y", 1));
    assert!(crate::apply(&replica.records, (1, 99), &command).unwrap().1.is_ok());
}

#[test]
fn cluster_changes_are_not_deduplicated() {
    let mut replica = Replica::three_nodes();
    let deduplication_records = |replica: &Replica| {
        replica.records.keys().filter(|record| (10..=13).contains(&record[0])).count()
    };
    let before = deduplication_records(&replica);
    let mut command = replica.command(create("k", |_| {}));
    command.by = Principal::Cluster;
    command.idempotency = Some(idempotency_key("x", 1));
    assert!(matches!(replica.run(&command).unwrap().receipt, Receipt::Key(_)));
    assert_eq!(deduplication_records(&replica), before);
    assert!(matches!(replica.run(&command), Err(Reject::AlreadyExists(_))));
}
