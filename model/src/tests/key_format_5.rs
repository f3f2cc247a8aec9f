//! Tests of the key changes that state format 5 added.

use model_types::{Algorithm, NodeId, Purpose, Version};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::{
    AcceptExposure, Change, Command, EvictLost, LifecycleStep, RotateExposed, RotateKey,
    SetPrimary, StageVersion, SwitchFormat, TakeStep, view,
};

fn stage(from: Version) -> Change {
    StageVersion(RotateKey { target: target("k"), from, wrapped: wrapped(1) }).into()
}

fn lose_hsm(node: u64) -> Change {
    EvictLost { node: NodeId(node), keys: 1 }.into()
}

fn accept(name: &str) -> Change {
    AcceptExposure { target: target(name), reason: "the HSM was found".into() }.into()
}

fn with_signing_key() -> Replica {
    let mut replica = audited();
    replica.expect_ok(create("s", |key| {
        (key.algorithm, key.purpose) = (Algorithm::Ed25519, Purpose::SignVerify);
    }));
    replica
}

/// Returns whether the signing key needs rotation, and whether a lost HSM exposes it.
fn follow_up(replica: &Replica) -> (bool, bool) {
    let actual = view::key_follow_up(&replica.records, &replica.key("s")).unwrap();
    (actual.needs_rotation, actual.is_exposed)
}

/// Applies each key change that state format 5 added, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes = [
        SwitchFormat { to: 5 }.into(),
        stage(V1),
        SetPrimary { target: target("k"), version: V2 }.into(),
        stage(V2),
        lose_hsm(3),
        accept("k"),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn format_4_rejects_the_new_changes() {
    assert!(audited().expect_rejection(stage(V1)).to_string().contains("format 5"));
    assert!(audited().expect_rejection(accept("k")).to_string().contains("format 5"));
}

#[test]
fn a_signing_key_stays_exposed_until_its_old_version_is_compromised() {
    let mut replica = with_signing_key();
    assert_eq!(follow_up(&replica), (false, false));
    replica.expect_ok(lose_hsm(3));
    replica.expect_ok(propose(2, &[NodeId(1), NodeId(2)]));
    replica.expect_ok(acknowledge(2, NodeId(1)));
    replica.expect_ok(acknowledge(2, NodeId(2)));
    let upto = Some(replica.key("s").id);
    replica.expect_ok(RotateExposed { node: NodeId(3), upto, passed: 2, items: Vec::new() });
    assert_eq!(
        view::skipped_rotations(&replica.records, 9).unwrap(),
        [],
        "0.2.0 writes no such record"
    );
    assert_eq!(follow_up(&replica), (true, true));

    replica.expect_ok(RotateKey { target: target("s"), from: V1, wrapped: wrapped(2) });
    assert_eq!(follow_up(&replica), (false, true));
    let step = LifecycleStep::Compromise { occurred_at: None, reason: "lost HSM".into() };
    replica.expect_ok(TakeStep { target: target("s"), version: Some(V1), step });
    assert_eq!(follow_up(&replica), (false, false));
}

#[test]
fn an_acceptance_survives_a_restore_and_covers_no_later_incident() {
    let mut replica = with_signing_key();
    replica.expect_ok(SwitchFormat { to: 5 });
    for node in [3, 2] {
        replica.expect_ok(lose_hsm(node));
        assert_eq!(follow_up(&replica), (true, true));
        replica.expect_ok(accept("s"));
        assert_eq!(follow_up(&replica), (false, false));
    }
    replica.create_successor(&plan(&replica)).unwrap();
    assert_eq!(follow_up(&replica), (true, false));
    replica.expect_ok(accept("s"));
    assert_eq!(follow_up(&replica), (false, false));
}
