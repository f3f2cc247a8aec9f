//! Tests of access keys for AWS's external key stores, and of the limit on their keys' encryptions.

use model_types::{Action, Algorithm, Purpose, Version};

use super::access_changes::token_id;
use super::audit::{attribution, caller, encrypt_batch};
use super::aws::create_access_key;
use super::changes::*;
use super::replica::*;
use crate::*;

fn upgraded() -> Replica {
    let mut replica = Replica::three_nodes();
    replica.by = Principal::Cluster;
    let begin = BeginAudit { name: "kms".into(), segment_level: 2 };
    let access = BeginAccess { minting: model_types::Minting::Within };
    let key =
        create("k", |key| (key.algorithm, key.purpose) = (Algorithm::Aes256Raw, Purpose::Raw));
    for change in [SwitchFormat { to: 6 }.into(), begin.into(), token(77), access.into(), key] {
        replica.expect_ok(change);
    }
    replica
}

fn encryption(replica: &Replica, action: Action) -> Change {
    let mut batch = encrypt_batch(replica, &[]);
    batch.uses[0].attribution = attribution(action);
    batch.into()
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = upgraded();
    let holder = CredentialHolder::Existing(caller());
    let Change::Access(AccessChange::CreateAccessKey(key)) = create_access_key(9, holder) else {
        panic!("expected a CreateAccessKey change")
    };
    let scope = XksScope { keys: Some([replica.key("k").id].into()) };
    let changes =
        [CreateXksAccessKey { key: *key, scope }.into(), encryption(&replica, Action::XksEncrypt)];
    let commands = changes.map(|change: Change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_scope_ends_with_its_access_key() {
    let (mut replica, _) = history();
    let handle = token_id(9).into();
    assert!(view::xks_scope(&replica.records, handle).unwrap().is_some());
    replica.expect_ok(RevokeAccessKey { namespace: <_>::default(), handle });
    assert_eq!(view::xks_scope(&replica.records, handle).unwrap(), None);
}

#[test]
fn an_external_key_rotates_at_2_to_the_30_and_stops_at_2_to_the_31() {
    let mut replica = upgraded();
    let id = replica.key("k").id;
    // Each request encrypts two items.
    for (before, action, verdict, is_due) in [
        (1 << 40, Action::RawEncrypt, "[Stands]", false),
        ((1 << 30) - 3, Action::XksEncrypt, "[Stands]", false),
        ((1 << 30) - 2, Action::XksEncrypt, "[Stands]", true),
        ((1 << 31) - 2, Action::XksEncrypt, "[Stands]", true),
        ((1 << 31) - 1, Action::XksEncrypt, "[BoundReached]", true),
        ((1 << 31) - 1, Action::RawEncrypt, "[BoundReached]", true),
    ] {
        let usage = Usage { protected: Count { uses: before, bytes: 0 }, ..Usage::default() };
        let record = counters::single_record_key(id, Version::FIRST);
        replica.records.insert(record, trust::encode(&usage));
        replica.assert_results([(encryption(&replica, action), verdict)]);
        let due = view::rotations_due(&replica.records, replica.now, 9).unwrap();
        assert_eq!(due == [id], is_due, "{before} {action}");
    }
    replica.expect_ok(rotate("k", 1));
    assert_eq!(view::rotations_due(&replica.records, replica.now, 9).unwrap(), []);
}

#[test]
fn a_raw_key_stops_at_2_to_the_32_messages_in_gcm_and_is_reported_at_half() {
    use machine::tables;
    use operations::raw_gcm::record;
    let mut replica = upgraded();
    let id = replica.key("k").id;
    let in_mode = |replica: &Replica, mode: &str| {
        let mut batch = encrypt_batch(replica, &[]);
        batch.uses[0].attribution = attribution(Action::RawEncrypt);
        batch.uses[0].attribution.details.push(("mode".into(), mode.into()));
        Change::from(batch)
    };
    let counter = record(tables::RAW_GCM_MESSAGES, id, Version::FIRST);
    replica.assert_results([(in_mode(&replica, "gcm"), "[Stands]")]);
    assert!(!replica.records.contains_key(&counter), "format 6 counts nothing");
    replica.expect_ok(SwitchFormat { to: 8 });
    // Each request encrypts two items.
    for (before, mode, verdict, reported) in [
        ((1_u64 << 31) - 3, "gcm", "[Stands]", None),
        ((1 << 31) - 2, "gcm", "[Stands]", Some(1 << 31)),
        ((1 << 32) - 2, "gcm", "[Stands]", Some(1 << 32)),
        ((1 << 32) - 1, "gcm", "[BoundReached]", Some((1 << 32) - 1)),
        (1 << 32, "cbc", "[Stands]", Some(1 << 32)),
    ] {
        replica.records.insert(counter.clone(), trust::encode(&before));
        replica.assert_results([(in_mode(&replica, mode), verdict)]);
        let near = view::keys_near_gcm_limit(&replica.records).unwrap();
        assert_eq!(near.first().map(|(_, messages)| *messages), reported, "{before} {mode}");
        assert_eq!(view::rotations_due(&replica.records, replica.now, 9).unwrap(), []);
    }
    replica.expect_ok(rotate("k", 1));
    assert_eq!(view::keys_near_gcm_limit(&replica.records).unwrap(), []);
}
