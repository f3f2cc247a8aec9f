//! Tests of KEK rotation.

use model_types::{Epoch, Minting, NodeId, Version};

use super::changes::*;
use super::replica::*;
use crate::EpochState::{Abandoned, Active, Distributing, Draining};
use crate::{
    BeginAccess, Change, ForgetEpoch, MembershipState, Receipt, RetireEpoch, Rewrap,
    RewrappedVersion, SetStanding, SwitchFormat, view,
};

const ALL: [NodeId; 3] = [N1, N2, N3];

fn rewrap(from: u32, to: u32, versions: &[u32]) -> Change {
    let key = new_key("k").id;
    let item =
        |version: &u32| RewrappedVersion { key, version: Version(*version), wrapped: wrapped(to) };
    Change::from(Rewrap { from: Epoch(from), items: versions.iter().map(item).collect() })
}

fn retire(epoch: u32) -> Change {
    Change::from(RetireEpoch { epoch: Epoch(epoch) })
}

fn forget(epoch: u32, node: NodeId) -> Change {
    Change::from(ForgetEpoch { epoch: Epoch(epoch), node })
}

fn create_under(name: &str, epoch: u32) -> Change {
    create(name, |new| new.wrapped = wrapped(epoch))
}

#[test]
fn kek_retires_only_after_all_versions_are_rewrapped() {
    let mut replica = Replica::three_nodes();
    replica.assert_results([
        (create("k", |_| {}), "enabled, v1"),
        (rotate("k", 1), "enabled, v2"),
        (propose(3, &ALL), "the state does not allow that: expected epoch 2, got 3"),
        (propose(2, &ALL), "epoch 2 Distributing"),
        (create_under("l", 2), "the active epoch is 1"),
        (rewrap(1, 2, &[1]), "the active epoch is 1"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (
            acknowledge(2, NodeId(9)),
            "the state does not allow that: node 9 has no share of this KEK epoch",
        ),
        (acknowledge(3, N1), "epoch 3 does not exist"),
        (retire(2), "the state does not allow that: 0 versions are under epoch 2"),
        (acknowledge(2, N2), "epoch 2 Active"),
    ]);
    assert_eq!(replica.epoch_state(1), Draining);
    let key = replica.key("k");
    let version = replica.version("k", V1);
    replica.assert_results([
        (create("l", |_| {}), "the active epoch is 2"),
        (rotate("k", 2), "the active epoch is 2"),
        (acknowledge(2, N3), "epoch 2 Active"),
        (acknowledge(1, N1), "epoch 1 Draining"),
        (retire(1), "the state does not allow that: 3 versions are under epoch 1"),
        (forget(1, N1), "the state does not allow that: epoch 1 is in use"),
        (rewrap(1, 2, &[1]), "rewrapped 1"),
        (rewrap(1, 2, &[1, 2, 7]), "rewrapped 1"),
        (rewrap(1, 2, &[1, 2]), "rewrapped 0"),
        (retire(1), "the state does not allow that: 1 versions are under epoch 1"),
    ]);
    assert_eq!(replica.key("k"), key, "re-wrapping changes no revision and no ETag");
    let rewrapped = replica.version("k", V1);
    assert_eq!(rewrapped.revision, version.revision);
    assert_eq!(rewrapped.wrapped.as_ref().map(|wrapped| wrapped.epoch), Some(Epoch(2)));
    // The CA's private key must also be re-wrapped before the old epoch can retire.
    let authority = RewrappedVersion { key: new_key("ca").id, version: V1, wrapped: wrapped(2) };
    replica.assert_results([
        (Change::from(Rewrap { from: Epoch(1), items: vec![authority] }), "rewrapped 1"),
        (retire(1), "epoch 1 Retired"),
        (retire(1), "epoch 1 Retired"),
        (
            acknowledge(1, N1),
            "the state does not allow that: node 1 has no share of this KEK epoch",
        ),
        (forget(1, N1), "epoch 1 Retired"),
        (forget(1, N1), "epoch 1 Retired"),
        (forget(2, N1), "the state does not allow that: epoch 2 is in use"),
        (retire(2), "the state does not allow that: 3 versions are under epoch 2"),
    ]);
    let retired = view::epoch(&replica.records, Epoch(1)).unwrap().unwrap();
    assert!(retired.shares.is_empty(), "a retired KEK must have no wrapped copies");
    assert_eq!(retired.forgotten, [N1].into());
}

#[test]
fn a_destroyed_version_leaves_its_epoch() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(create("k", |_| {}));
    assert_eq!(view::count_under_epoch(&replica.records, Epoch(1)).unwrap(), 2);
    replica.expect_ok(schedule_destruction("k", None));
    replica.expect_ok(propose(2, &ALL));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N2));
    replica.advance_time(DAY);
    assert_eq!(view::count_under_epoch(&replica.records, Epoch(1)).unwrap(), 1);
    assert_eq!(
        summarize(&replica.submit(rewrap(1, 2, &[1]))),
        "rewrapped 0",
        "there is nothing to wrap"
    );
}

#[test]
fn a_newer_proposal_abandons_one_that_was_not_activated() {
    let mut replica = Replica::three_nodes();
    replica.assert_results([
        (propose(2, &ALL), "epoch 2 Distributing"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (propose(3, &[N1, N2]), "epoch 3 Distributing"),
        (acknowledge(2, N2), "the state does not allow that: epoch 2 is retired or abandoned"),
        (forget(2, N1), "epoch 2 Abandoned"),
        (
            acknowledge(3, N3),
            "the state does not allow that: node 3 has no share of this KEK epoch",
        ),
        (acknowledge(3, N2), "epoch 3 Distributing"),
        (acknowledge(3, N1), "epoch 3 Active"),
        (propose(4, &ALL), "epoch 4 Distributing"),
        (acknowledge(4, N1), "epoch 4 Distributing"),
        (acknowledge(4, N3), "epoch 4 Active"),
    ]);
    let states = [1, 2, 3, 4].map(|epoch| replica.epoch_state(epoch));
    assert_eq!(states, [Draining, Abandoned, Draining, Active], "two may drain at once");
    assert_eq!(
        summarize(&replica.submit(retire(3))),
        "epoch 3 Retired",
        "the epoch never wrapped a key"
    );
}

#[test]
fn only_voters_count_towards_activation() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SetStanding { node: N3, standing: MembershipState::Removed });
    replica.expect_ok(propose(2, &ALL));
    replica.expect_ok(acknowledge(2, N3));
    replica.expect_ok(acknowledge(2, N1));
    assert_eq!(replica.epoch_state(2), Distributing, "one of two voters is no majority");
    replica.expect_ok(acknowledge(2, N2));
    assert_eq!(replica.epoch_state(2), Active);
}

#[test]
fn receipts_contain_no_kek_shares() {
    let mut replica = Replica::three_nodes();
    for change in [propose(2, &ALL), acknowledge(2, N1), acknowledge(2, N2)] {
        let Receipt::Epoch(epoch) = replica.expect_ok(change) else { panic!("not an epoch") };
        assert!(epoch.shares.is_empty());
    }
    let stored = view::epoch(&replica.records, Epoch(2)).unwrap().unwrap();
    assert_eq!(stored.shares.len(), 3, "the stored epoch must keep its shares");
}

#[test]
fn kek_with_a_share_for_a_removed_member_is_rejected_from_format_7() {
    for (format, is_accepted) in [(6, true), (7, false)] {
        let mut replica = Replica::three_nodes();
        replica.by = crate::Principal::Cluster;
        replica.expect_ok(SwitchFormat { to: format });
        replica.expect_ok(BeginAccess { minting: Minting::Open });
        replica.expect_ok(SetStanding { node: N3, standing: MembershipState::Removed });
        replica.expect_ok(propose(2, &[N1, N2]));
        assert_eq!(replica.submit(propose(3, &ALL)).is_ok(), is_accepted, "format {format}");
    }
}
