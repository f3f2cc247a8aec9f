//! Tests of the key changes that state format 5 added.

use model_types::{Algorithm, NodeId, Purpose, Version};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::{
    AcceptExposure, Change, Command, EvictLost, RotateExposed, RotateKey, SetPrimary, StageVersion,
    Step, SwitchFormat, TakeStep, view,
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
    replica.ok(create("s", |key| {
        (key.algorithm, key.purpose) = (Algorithm::Ed25519, Purpose::SignVerify);
    }));
    replica
}

/// Returns whether the signing key needs rotation, and whether a lost HSM exposes it.
fn follow_up(replica: &Replica) -> (bool, bool) {
    let found = view::key_follow_up(&replica.records, &replica.key("s")).unwrap();
    (found.needs_rotation, found.is_exposed)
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
    assert!(audited().no(stage(V1)).to_string().contains("format 5"));
    assert!(audited().no(accept("k")).to_string().contains("format 5"));
}

#[test]
fn a_signing_key_stays_exposed_until_its_old_version_is_compromised() {
    let mut replica = with_signing_key();
    assert_eq!(follow_up(&replica), (false, false));
    replica.ok(lose_hsm(3));
    replica.ok(propose(2, &[NodeId(1), NodeId(2)]));
    replica.ok(acknowledge(2, NodeId(1)));
    replica.ok(acknowledge(2, NodeId(2)));
    let upto = Some(replica.key("s").id);
    replica.ok(RotateExposed { node: NodeId(3), upto, passed: 2, items: Vec::new() });
    assert_eq!(view::left_out(&replica.records, 9).unwrap(), [], "0.2.0 writes no such record");
    assert_eq!(follow_up(&replica), (true, true));

    replica.ok(RotateKey { target: target("s"), from: V1, wrapped: wrapped(2) });
    assert_eq!(follow_up(&replica), (false, true));
    let step = Step::Compromise { occurred_at: None, reason: "lost HSM".into() };
    replica.ok(TakeStep { target: target("s"), version: Some(V1), step });
    assert_eq!(follow_up(&replica), (false, false));
}

#[test]
fn an_acceptance_survives_a_restore_and_covers_no_later_incident() {
    let mut replica = with_signing_key();
    replica.ok(SwitchFormat { to: 5 });
    for node in [3, 2] {
        replica.ok(lose_hsm(node));
        assert_eq!(follow_up(&replica), (true, true));
        replica.ok(accept("s"));
        assert_eq!(follow_up(&replica), (false, false));
    }
    replica.succeed(&plan(&replica)).unwrap();
    assert_eq!(follow_up(&replica), (true, false));
    replica.ok(accept("s"));
    assert_eq!(follow_up(&replica), (false, false));
}
