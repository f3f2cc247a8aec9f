//! Tests of lost HSMs and of the KEK rotation policy.

use model_types::{Epoch, NodeId, Span, Time, Version};

use super::changes::*;
use super::replica::*;
use crate::{
    Change, EvictLost, KekPolicy, KekPolicyPatch, MembershipState, NextVersion, PatchKekPolicy,
    Receipt, RetireEpoch, Rewrap, RewrappedVersion, RotateExposed, ScheduleVersionDestruction,
    SetStanding, SettingsPatch, SwitchFormat, view,
};

fn evict(node: NodeId) -> Change {
    Change::from(EvictLost { node, keys: 3 })
}

fn rewrap(name: &str, from: u32, to: u32, version: Version) -> Change {
    let item = RewrappedVersion { key: new_key(name).id, version, wrapped: wrapped(to) };
    Change::from(Rewrap { from: Epoch(from), items: vec![item] })
}

fn rotate_exposed(name: Option<&str>, epoch: u32, from: u32) -> Change {
    let upto = name.map(|name| new_key(name).id);
    let item = |key| NextVersion { key, from: Version(from), wrapped: wrapped(epoch) };
    let items = upto.map(item).into_iter().collect();
    Change::from(RotateExposed { node: N3, upto, passed: 1, items })
}

fn patch(kek: KekPolicyPatch) -> Change {
    Change::from(PatchKekPolicy { settings: SettingsPatch::default(), kek })
}

fn replica_at_format_3() -> Replica {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 3 });
    replica
}

impl Replica {
    fn exposed(&self) -> u64 {
        let exposures = view::exposures(&self.records).unwrap();
        exposures.iter().map(|e| view::count_exposed(&self.records, e).unwrap()).sum()
    }

    fn exposed_at(&self, name: &str, version: Version) -> Option<Time> {
        let exposures = view::exposures(&self.records).unwrap();
        let stored = self.version(name, version);
        view::exposed_at(&self.records, &exposures, self.key(name).id, &stored).unwrap()
    }

    fn wraps(&self, epoch: u32) -> u64 {
        view::wraps(&self.records, Epoch(epoch)).unwrap().all
    }
}

#[test]
fn versions_stay_exposed_until_destroyed() {
    let mut replica = replica_at_format_3();
    replica.expect_ok(create("k", |_| {}));
    replica.expect_ok(create("l", |_| {}));
    assert_eq!(summarize(&replica.submit(evict(N3))), "node 3 Removed");
    let lost_at = view::now(&replica.records).unwrap();
    assert_eq!(replica.exposed(), 3, "the CA's key counts");
    replica.now = replica.now.plus(MINUTE);
    assert_eq!(summarize(&replica.submit(evict(N3))), "node 3 Removed", "eviction is idempotent");
    let known = view::exposures(&replica.records).unwrap();
    assert_eq!((known[0].at, known[0].epochs.clone()), (lost_at, [Epoch(1)].into()));

    replica.assert_results([
        (
            rotate_exposed(Some("k"), 1, 1),
            "the state does not allow that: KEK epoch 1 is in the lost HSM: the KEK must be rotated first",
        ),
        (propose(2, &[N1, N2]), "epoch 2 Distributing"),
        (acknowledge(2, N1), "epoch 2 Distributing"),
        (acknowledge(2, N2), "epoch 2 Active"),
        (create("new", |new| new.wrapped = wrapped(2)), "enabled, v1"),
        (rewrap("k", 1, 2, V1), "rewrapped 1"),
        (rotate_exposed(Some("k"), 2, 1), "done"),
        (rotate_exposed(Some("k"), 2, 1), "done"),
        (rotate_exposed(Some("l"), 2, 1), "done"),
        (rotate_exposed(Some("l"), 1, 2), "the active epoch is 2"),
        (rotate_exposed(None, 2, 1), "done"),
        (
            rotate_exposed(None, 2, 1),
            "the state does not allow that: every key was rotated already",
        ),
        (rewrap("l", 1, 2, V1), "rewrapped 1"),
        (rewrap("ca", 1, 2, V1), "rewrapped 1"),
    ]);
    let rotation = &view::exposures(&replica.records).unwrap()[0].rotation;
    assert_eq!((rotation.keys, rotation.passed), (3, 2));
    assert!(rotation.finished_at.is_some());
    assert_eq!((replica.key("k").primary, replica.key("l").primary), (V2, V2));
    assert_eq!(replica.exposed(), 3, "re-wrapping does not undo it");
    assert_eq!(replica.exposed_at("k", V1), Some(lost_at));
    assert_eq!(replica.exposed_at("k", V2), None, "created after the HSM was lost");
    assert_eq!(replica.exposed_at("new", V1), None, "created after the HSM was lost");

    // A key version that a lost HSM could unwrap still counts as exposed after another KEK
    // rotation. It stops counting only when it is destroyed.
    replica.expect_ok(propose(3, &[N1, N2]));
    replica.expect_ok(acknowledge(3, N1));
    replica.expect_ok(acknowledge(3, N2));
    replica.expect_ok(rewrap("k", 2, 3, V1));
    assert_eq!(replica.exposed(), 3);
    let target = target("k");
    let version = V1;
    replica.expect_ok(ScheduleVersionDestruction { target, version, after: None });
    assert_eq!(replica.exposed_at("k", V1), Some(lost_at), "the version is not destroyed yet");
    replica.advance_time(DAY);
    assert_eq!(replica.exposed(), 2);
    replica.expect_ok(schedule_destruction("l", None));
    replica.advance_time(DAY);
    assert_eq!(replica.exposed(), 1, "the CA's key is left");
}

#[test]
fn lost_hsm_of_removed_node_exposes_all_versions() {
    let mut replica = replica_at_format_3();
    replica.expect_ok(SetStanding { node: N3, standing: MembershipState::Removed });
    replica.expect_ok(propose(2, &[N1, N2]));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N2));
    replica.expect_ok(rewrap("ca", 1, 2, V1));
    replica.expect_ok(create("k", |new| new.wrapped = wrapped(2)));
    replica.expect_ok(evict(N3));
    assert_eq!(replica.exposed(), 2, "the KEKs of a removed node are unknown");
}

#[test]
fn lost_hsms_are_tracked_separately() {
    let mut replica = replica_at_format_3();
    replica.expect_ok(create("k", |_| {}));
    replica.expect_ok(evict(N3));
    replica.expect_ok(propose(2, &[N1, N2]));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N2));
    replica.expect_ok(rewrap("k", 1, 2, V1));
    replica.now = replica.now.plus(MINUTE);
    replica.expect_ok(evict(N2));
    let counts = |replica: &Replica| -> Vec<u64> {
        let exposures = view::exposures(&replica.records).unwrap();
        exposures.iter().map(|e| view::count_exposed(&replica.records, e).unwrap()).collect()
    };
    assert_eq!(counts(&replica), [2, 2], "each lost HSM exposes the key and the CA key");
    assert_eq!(replica.exposed_at("k", V1), Some(START_TIME), "the earliest loss is reported");
    assert_eq!(
        replica.expect_rejection(evict(N1)).to_string(),
        "the state does not allow that: node 1 is the last voter: let another one join first"
    );
    assert_eq!(replica.expect_rejection(evict(NodeId(9))).to_string(), "node 9 does not exist");
}

#[test]
fn every_stored_wrap_is_counted() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(create("k", |_| {}));
    assert_eq!(replica.wraps(1), 0, "wraps are not counted before format 3");
    replica.expect_ok(SwitchFormat { to: 3 });
    assert_eq!(replica.wraps(1), 2, "the count starts at the number of wrapped versions");
    replica.expect_ok(rotate("k", 1));
    replica.expect_ok(create("l", |_| {}));
    replica.expect_rejection(create("l", |_| {}));
    assert_eq!(replica.wraps(1), 4);
    replica.expect_ok(propose(2, &[N1, N2, N3]));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N2));
    replica.expect_ok(rewrap("k", 1, 2, V1));
    replica.expect_ok(rewrap("k", 1, 2, V1));
    assert_eq!((replica.wraps(1), replica.wraps(2)), (4, 1), "a repeated re-wrap is not counted");
    for (name, version) in [("k", V2), ("l", V1), ("ca", V1)] {
        replica.expect_ok(rewrap(name, 1, 2, version));
    }
    replica.expect_ok(schedule_destruction("l", None));
    replica.advance_time(DAY);
    assert_eq!(replica.wraps(2), 4, "a destroyed version was wrapped nonetheless");
    replica.expect_ok(RetireEpoch { epoch: Epoch(1) });
    assert_eq!(replica.wraps(1), 0, "retiring an epoch removes its count");
}

#[test]
fn kek_policy_patch_is_validated() {
    let mut replica = replica_at_format_3();
    assert_eq!(view::kek_policy(&replica.records).unwrap(), KekPolicy::default());
    let none = KekPolicyPatch::default;
    let period = |span| patch(KekPolicyPatch { rotation_period: Some(span), ..none() });
    let wraps = |wraps| patch(KekPolicyPatch { wraps_max: Some(wraps), ..none() });
    replica.assert_results([
        (period(MINUTE), "`kek_rotation_period` must be from 3600s to 315360000s"),
        (wraps(99), "`kek_wraps_max` must be from 100 to 1073741824"),
        (wraps((1 << 30) + 1), "`kek_wraps_max` must be from 100 to 1073741824"),
        (period(Span(0)), "settings"),
        (wraps(100), "settings"),
        (patch(KekPolicyPatch { rewrap_rate: Some(0), ..none() }), "settings"),
    ]);
    let expected = KekPolicy { rotation_period: Span(0), wraps_max: 100, rewrap_rate: 0 };
    assert_eq!(view::kek_policy(&replica.records).unwrap(), expected);
    let settings = SettingsPatch { min_destruction_after: Some(HOUR), ..SettingsPatch::default() };
    let both = Change::from(PatchKekPolicy {
        settings,
        kek: KekPolicyPatch { rewrap_rate: Some(5), ..none() },
    });
    let Receipt::KekPolicy(settings, policy, _) = replica.expect_ok(both) else {
        panic!("not settings")
    };
    assert_eq!((settings.min_destruction_after, policy.rewrap_rate), (HOUR, 5));
}
