//! Tests how the state tracks the progress of audit sinks and witnesses, and how one that lags
//! behind can block pruning of the audit log.

use merkle_log::Leaf;
use model_types::{Namespace, Revision};

use super::audit::audited;
use super::changes::{N1, N2, N3, new_key};
use super::replica::Replica;
use crate::*;

pub(super) fn file(id: &str) -> PutSink {
    let destination = Destination::File { path: "a".into(), rotate_bytes: 1_024, keep: 1 };
    let (replaces, filter, secret, key, position) = Default::default();
    PutSink { id: id.into(), replaces, destination, filter, secret, key, position }
}

pub(super) fn webhook(id: &str) -> PutSink {
    let key = CreateKey { namespace: Namespace::system(), ..new_key(id) };
    PutSink {
        destination: Destination::Webhook {
            url: "https://siem.example/credential".into(),
            ca: None,
        },
        secret: Some(SinkSecret { key: key.id, ciphertext: vec![1] }),
        key: Some(key),
        ..file(id)
    }
}

pub(super) fn moved(id: &str, positioned: Revision, sender: Sender, position: u64) -> Change {
    MoveSinks(vec![SinkMove { id: id.into(), positioned, sender, position }]).into()
}

pub(super) fn witnesses(names: &[&str]) -> Change {
    let witness = |name: &&str| Witness {
        name: (*name).into(),
        url: "https://w.example".into(),
        vkey: (*name).into(),
    };
    SetWitnesses(names.iter().map(witness).collect()).into()
}

pub(super) fn cosigned_by(vkey: &str, size: u64) -> Change {
    KeepCosignature { vkey: vkey.into(), size, signature: vec![2], proof_start: Vec::new() }.into()
}

fn sink(replica: &Replica, id: &str) -> Sink {
    view::sink(&replica.records, id).unwrap().unwrap()
}

fn detail(replica: &Replica, name: &str) -> String {
    Leaf::parse(replica.leaves.last().unwrap()).unwrap().detail(name).unwrap().into()
}

#[test]
fn sink_position_follows_slowest_sender_unless_reset() {
    let mut replica = audited();
    replica.expect_ok(PutSink { position: Some(0), ..file("f") });
    let first = sink(&replica, "f").revision;
    let by = |node, position| moved("f", first, Sender::Member(node), position);
    for (change, position) in [
        (by(N1, 99), 0),
        (by(N2, 3), 0),
        (by(N3, 1), 1),
        (by(N3, 0), 1),
        (moved("f", first, Sender::Leader, 0), 1),
        (SetStanding { node: N3, standing: MembershipState::Removed }.into(), 1),
        (by(N2, 99), 4),
        (PutSink { replaces: Some(first), position: Some(2), ..file("f") }.into(), 2),
        (by(N1, 5), 2),
        (by(N2, 5), 2),
    ] {
        replica.expect_ok(change.clone());
        assert_eq!(sink(&replica, "f").position(), position, "{change:?}");
    }
    assert!(matches!(replica.expect_rejection(file("f")), Reject::AlreadyExists(_)));
    assert!(matches!(replica.expect_rejection(file("same-path")), Reject::AlreadyExists(_)));
    assert!(matches!(
        replica.expect_rejection(PutSink { replaces: Some(first), ..file("f") }),
        Reject::WrongState(_)
    ));
}

#[test]
fn sink_secret_key_is_destroyed_with_the_secret() {
    let mut replica = audited();
    let alive = |replica: &Replica| {
        let key = |name| view::key(&replica.records, &Namespace::system(), name).unwrap().unwrap();
        ["a", "b"].map(|name| key(name).state == KeyState::Enabled)
    };
    replica.expect_ok(webhook("a"));
    assert_eq!(detail(&replica, "webhook"), "siem.example");
    replica.expect_ok(PutSink {
        id: "a".into(),
        replaces: Some(sink(&replica, "a").revision),
        ..webhook("b")
    });
    assert_eq!(alive(&replica), [false, true]);
    replica.expect_ok(DeleteSink { id: "a".into() });
    assert_eq!(alive(&replica), [false, false]);
}

#[test]
fn only_a_full_disk_prunes_undelivered_leaves() {
    let mut replica = audited();
    let request =
        |before| Change::from(PruneAudit { before, cause: PruneCause::Asked { archived: None } });
    replica.assert_results([
        (webhook("s").into(), "sink s at 3"),
        (witnesses(&["w"]), "done"),
        (request(2), "the state does not allow that: the witness w still needs leaf 0: wait for it, or remove it"),
        (cosigned_by("w", 5), "done"),
        (cosigned_by("w", 1), "done"),
        (witnesses(&["w"]), "done"),
        (request(2), "done"),
        (request(4), "the state does not allow that: the sink s still needs leaf 3: wait for it, or remove it"),
        (PruneAudit { before: 5, cause: PruneCause::Disk }.into(), "done"),
    ]);
    assert_eq!(detail(&replica, "missed by sink s"), "3-4");
}
