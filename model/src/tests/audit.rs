//! Tests of audit leaves and of read-set validation for cryptographic operations.

use merkle_log::{Frontier, Leaf, Tag};
use model_types::{
    Action, Algorithm, Namespace, OperationId, Retention, Revision, Span, TokenId, Version,
};

use super::changes::{
    N1, N2, create, disable, enable, id, idempotency_key, key_name, new_key, rotate, target, token,
};
use super::replica::{Replica, plan};
use super::sinks::{cosigned_by, file, moved, webhook, witnesses};
use crate::*;

const TOKEN: u64 = 77;

fn begin() -> Change {
    BeginAudit { name: "kms".into(), segment_level: 2 }.into()
}

pub(super) fn audited() -> Replica {
    let mut replica = Replica::three_nodes();
    replica.by = Principal::Cluster;
    let key = create("k", |key| key.algorithm = Algorithm::Aes128Gcm);
    for change in [SwitchFormat { to: AUDIT_FORMAT }.into(), begin(), token(TOKEN), key] {
        replica.expect_ok(change);
    }
    replica
}

pub(super) fn caller() -> Principal {
    Principal::Token(TokenId(id(TOKEN)))
}

pub(super) fn attribution(action: Action) -> Attribution {
    Attribution {
        action,
        attempt: 1,
        request_id: "r".into(),
        edge: N2,
        source: Some([10, 0, 0, 1].into()),
        details: Vec::new(),
        basis: None,
    }
}

/// Builds the command that audits one request, which encrypted two items with the key `k`.
/// `records` lists the storage keys that were read to authorize the request.
pub(super) fn encrypt_batch(replica: &Replica, records: &[Vec<u8>]) -> Uses {
    let entry = |record: &Vec<u8>| match ReadValidation::for_record(
        record,
        replica.records.get(record).map(Vec::as_slice),
    )
    .unwrap()
    {
        ReadValidation::Entry(entry) => entry,
        other @ (ReadValidation::Implied | ReadValidation::Untracked) => panic!("{other:?}"),
    };
    let entries = records.iter().map(entry).collect();
    let namespace = Namespace::default();
    let read_set = ReadSet {
        key: Some(key_name("k")),
        by: caller(),
        roles: [model_types::TokenRole::User].into_iter().collect(),
        namespace: Some(namespace),
        policies: Vec::new(),
        anchors: entries,
        valid_until: None,
    };
    let one = AuditedOperation {
        operation: OperationId(id(5_000)),
        attribution: attribution(Action::Encrypt),
        basis: 0,
        decided_at: Some(replica.now),
        intent: IntendedOutcome::Release,
        versions: vec![VersionUse {
            key: replica.key("k").id,
            version: Version::FIRST,
            items: 2,
            failed: 0,
            protected: 2,
            bytes: 10,
            protected_bytes: 10,
        }],
        aad: Some(Tag::Hmac(1, [3; 16])),
        again: None,
    };
    Uses { bases: vec![read_set], uses: vec![one], ..Uses::default() }
}

fn records(replica: &Replica) -> [Vec<u8>; 4] {
    let key = |name| at::key(&Namespace::default(), name);
    [
        key("k"),
        at::version(replica.key("k").id, Version::FIRST),
        at::token(TokenId(id(TOKEN))),
        key("other"),
    ]
}

/// Summarizes the last audit leaf, after asserting that the stored tree head matches all leaves.
fn last(replica: &Replica) -> String {
    let mut tree = Frontier::default();
    replica.leaves.iter().for_each(|leaf| tree.push(leaf));
    assert_eq!(view::audit_head(&replica.records).unwrap().unwrap().tree, tree);
    let leaf = Leaf::parse(replica.leaves.last().unwrap()).unwrap();
    format!("{} {} {}", leaf.action, leaf.stamp.outcome.as_str(), leaf.reason).trim().to_owned()
}

fn tally(number: u64) -> Change {
    Tally { id: id(number), node: N1, strangers: vec![("other".into(), 9)], callers: Vec::new() }
        .into()
}

/// Applies every type of audit log change, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let (settings, kek, safeguards) = Default::default();
    let audit =
        AuditSettingsPatch { retention: Some(Retention::Forever), ..AuditSettingsPatch::default() };
    let changes = [
        begin(),
        AddAuditKey {
            key: CreateKey { namespace: Namespace::system(), ..new_key("log") },
            vkey: Some("vkey".into()),
        }
        .into(),
        Uses { lost: vec![2], ..encrypt_batch(&replica, &records(&replica)) }.into(),
        PruneAudit { before: 4, cause: PruneCause::Age }.into(),
        SealHead { signed: None, offer: false }.into(),
        SealHead { signed: Some((7, "line".into())), offer: true }.into(),
        Cosign { size: 7, members: [(N1, vec![1]), (N2, vec![2])].into() }.into(),
        tally(1),
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit }.into(),
        PruneAudit { before: 5, cause: PruneCause::Asked { archived: Some([9; 32]) } }.into(),
        webhook("siem").into(),
        file("local").into(),
        moved("siem", Revision(1), Sender::Leader, 9),
        DeleteSink { id: "local".into() }.into(),
        witnesses(&["a"]),
        cosigned_by("a", 7),
    ];
    let mut commands = changes.map(|change| replica.command(change)).to_vec();
    commands.push(Command {
        by: caller(),
        attribution: Some(attribution(Action::DisableKey).into()),
        ..replica.command(disable("k"))
    });
    let mut kept_from = Vec::new();
    for command in &commands {
        replica.run(command).unwrap();
        kept_from.push(view::audit_log(&replica.records).unwrap().unwrap().kept_from);
    }
    assert_eq!(kept_from[5..7], [0, 4], "files are freed only after the pruning is cosigned");
    (replica, commands)
}

#[test]
fn any_read_set_change_supersedes_an_operation() {
    let version = DisableVersion { target: target("k"), version: Version::FIRST };
    for (record, changes, expected) in [
        (0, vec![create("other", |_| {})], "released"),
        (0, vec![rotate("k", 1)], "superseded key"),
        (0, vec![disable("k"), enable("k")], "superseded key"),
        (1, vec![version.into()], "superseded version"),
        (2, vec![RevokeToken { id: TokenId(id(TOKEN)) }.into()], "superseded token"),
        (3, vec![create("other", |_| {})], "superseded absent"),
    ] {
        let mut replica = audited();
        let uses = encrypt_batch(&replica, &records(&replica)[record..=record]);
        for change in changes {
            replica.expect_ok(change);
        }
        replica.expect_ok(uses);
        assert_eq!(last(&replica), format!("encrypt {expected}"));
    }
}

#[test]
fn time_limits_use_the_replicated_clock() {
    for (elapsed, valid, expected) in
        [(5_000, 9_000, "released"), (5_001, 9_000, "superseded age"), (9, 9, "superseded expired")]
    {
        let mut replica = audited();
        let mut uses = encrypt_batch(&replica, &[]);
        uses.bases[0].valid_until = Some(replica.now.plus(Span(valid)));
        let lagging_command = replica.command(uses);
        replica.advance_time(Span(elapsed));
        replica.run(&lagging_command).unwrap();
        assert_eq!(last(&replica), format!("encrypt {expected}"));
        assert_eq!(Leaf::parse(replica.leaves.last().unwrap()).unwrap().stamp.at, replica.now.0);
    }
}

#[test]
fn usage_is_counted_atomically_per_request() {
    let mut replica = audited();
    let key = replica.key("k");
    let uses = Change::from(encrypt_batch(&replica, &[]));
    let near_limit =
        Usage { protected: Count { uses: (1 << 32) - 3, bytes: 0 }, ..Usage::default() };
    replica
        .records
        .insert(counters::single_record_key(key.id, Version::FIRST), trust::encode(&near_limit));
    replica.assert_results([(uses.clone(), "[Stands]"), (uses, "[BoundReached]")]);
    assert_eq!(last(&replica), "encrypt failed limit_reached");
    assert_eq!(
        view::usage(&replica.records, key.id, Version::FIRST).unwrap().protected.uses,
        (1 << 32) - 1
    );
    assert_eq!(
        replica.key("k").revision,
        key.revision,
        "usage counts must not change the revision"
    );
    assert_eq!(
        view::rotations_due(&replica.records, replica.now, 9).unwrap(),
        [key.id],
        "the key must be due for rotation"
    );
}

#[test]
fn each_change_outcome_writes_one_leaf() {
    let mut replica = audited();
    replica.by = caller();
    replica.expect_rejection(disable("other"));
    assert_eq!(last(&replica), "disable_key rejected not_found");
    let first =
        Command { idempotency: Some(idempotency_key("once", 1)), ..replica.command(disable("k")) };
    replica.run(&first).unwrap();
    let (retry, _) = apply(&replica.records, (2, 99), &first).unwrap();
    assert_eq!(
        retry,
        Effects { recorded: Some(replica.leaves.len() as u64 - 1), ..Effects::default() }
    );
    replica.run(&Command { operation: OperationId(id(6_000)), ..first }).unwrap();
    assert_eq!(last(&replica), "disable_key replayed");
}

#[test]
fn only_the_marked_head_is_signed_and_tallies_are_rate_limited() {
    let (mut replica, _) = history();
    replica.assert_results([
        (
            SealHead { signed: Some((8, "line".into())), offer: false }.into(),
            "the state does not allow that: size 8 is not the tree size that was marked for signing",
        ),
        (tally(1), "done"),
        (tally(2), "the state does not allow that: the node reported unauthenticated requests too recently"),
    ]);
    replica.advance_time(Span(10_000));
    replica.expect_ok(tally(2));
    let is_count = |leaf: &&Vec<u8>| Leaf::parse(leaf).unwrap().action == "strangers";
    assert_eq!(
        replica.leaves.iter().filter(is_count).count(),
        2,
        "a repeated report must be counted once"
    );
}

#[test]
fn successor_continues_the_tree_with_new_origin_and_key() {
    let (mut replica, _) = history();
    let log = |replica: &Replica| view::audit_log(&replica.records).unwrap().unwrap();
    let old = log(&replica);
    replica.create_successor(&plan(&replica)).unwrap();
    replica.expect_ok(begin());
    assert_eq!(last(&replica), "succeeded done recovered");
    assert_eq!(view::witnesses(&replica.records).unwrap()[0].1.size, 0);
    assert_eq!((log(&replica).minimum, log(&replica).kept_from), (5, 4));
    assert_ne!(log(&replica).origin(), old.origin());
    assert_eq!((log(&replica).log_key, log(&replica).checkpoint), (None, None));
}
