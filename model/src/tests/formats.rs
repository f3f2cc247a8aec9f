//! Tests of state format upgrades and of the changes that require them.

use model_types::KitId;
use trust::{decode, encode};

use super::changes::*;
use super::replica::*;
use crate::{
    Change, DropKit, EvictLost, FORMAT, FORMAT_OLDEST, KekPolicyPatch, PatchKekPolicy, Reject,
    RotateExposed, SettingsPatch, StateReadError, SwitchFormat, apply, view,
};

fn switch(to: u16) -> Change {
    Change::from(SwitchFormat { to })
}

#[test]
fn changes_are_rejected_until_their_format_is_active() {
    let mut replica = Replica::three_nodes();
    let gated = [
        kit(40, |_| {}),
        Change::from(DropKit { id: KitId(id(40)) }),
        propose_escrowed(2, &[N1, N2, N3], &[]),
    ];
    let gated_by_3 = [
        Change::from(EvictLost { node: N3, keys: 1 }),
        Change::from(RotateExposed { node: N3, upto: None, passed: 0, items: Vec::new() }),
        Change::from(PatchKekPolicy {
            settings: SettingsPatch::default(),
            kek: KekPolicyPatch::default(),
        }),
    ];
    for (needed, change) in gated
        .clone()
        .map(|change| (2, change))
        .into_iter()
        .chain(gated_by_3.clone().map(|change| (3, change)))
    {
        assert_eq!(change.format(), needed);
        assert_eq!(replica.expect_rejection(change), Reject::NeedsFormat { needed, current: 1 });
    }
    replica.assert_results([
        (
            switch(0),
            "the state does not allow that: format 1 is in force and cannot be downgraded to 0",
        ),
        (switch(1), "done"),
        (switch(2), "done"),
        (switch(2), "done"),
        (
            switch(1),
            "the state does not allow that: format 2 is in force and cannot be downgraded to 1",
        ),
    ]);
    for change in gated {
        let outcome = replica.submit(change);
        assert!(!matches!(outcome, Err(Reject::NeedsFormat { .. })), "{outcome:?}");
    }
    for change in gated_by_3.clone() {
        assert_eq!(replica.expect_rejection(change), Reject::NeedsFormat { needed: 3, current: 2 });
    }
    replica.expect_ok(switch(3));
    for change in gated_by_3 {
        let outcome = replica.submit(change);
        assert!(!matches!(outcome, Err(Reject::NeedsFormat { .. })), "{outcome:?}");
    }
}

/// Key names with capitals need state format 4, because older releases could neither use nor
/// destroy such a key.
#[test]
fn names_with_capitals_wait_for_format_4() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(switch(3));
    let capitals = || create("Payments", |_| {});
    assert_eq!(replica.expect_rejection(capitals()), Reject::NeedsFormat { needed: 4, current: 3 });
    replica.expect_ok(create("payments", |_| {}));
    assert_eq!(capitals().check_format(4), Ok(()));
}

/// A new cluster starts in the oldest state format, so that every release replays its log
/// identically.
#[test]
fn every_log_begins_at_the_oldest_format() {
    let replica = Replica::single_node();
    assert_eq!(view::cluster(&replica.records).unwrap().unwrap().format, FORMAT_OLDEST);
}

/// A replica must stop at an upgrade to a state format that it does not support. If it merely
/// rejected the command, it would diverge from newer replicas, which accept it.
#[test]
fn a_replica_stops_at_a_format_that_it_does_not_know() {
    let mut replica = Replica::single_node();
    let command = replica.command(switch(FORMAT + 1));
    let StateReadError(message) =
        apply(&replica.records, (1, replica.index + 1), &command).unwrap_err();
    assert!(message.contains(&format!("reads up to format {FORMAT}")), "{message}");
    assert!(replica.expect_rejection(switch(0)).to_string().contains("cannot be downgraded"));
}

/// Upgrading from state format 1 to 2 does not change how the cluster record is encoded.
#[test]
fn format_upgrade_keeps_record_encoding() {
    let mut replica = Replica::three_nodes();
    let before = replica.records.clone();
    replica.expect_ok(switch(2));
    let changed: Vec<_> = replica
        .records
        .iter()
        .filter(|(record, bytes)| before.get(*record) != Some(bytes))
        .collect();
    assert!(changed.iter().any(|(record, _)| record[0] == 17), "the cluster record must change");
    for (record, bytes) in changed.iter().filter(|(record, _)| record[0] == 17) {
        let cluster: crate::Cluster = decode(bytes).unwrap();
        assert_eq!((cluster.format, &&encode(&cluster)), (2, bytes), "{record:02x?}");
    }
}
