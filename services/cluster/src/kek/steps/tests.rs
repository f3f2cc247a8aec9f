use std::collections::{BTreeMap, BTreeSet};

use model::{Cluster, Exposure, KekEpoch, KekPolicy, Succession, WrapCounts};
use model_types::{ClusterId, KekId, MemberRole, Revision, Span, Time};
use trust::Operators;

use super::super::observed_state::{RaftProgress, VersionCounts};
use super::*;
use crate::test_members::{LINEAGE, member, statement};

const ONE: NodeId = NodeId(1);

fn nodes(list: &[u64]) -> BTreeSet<NodeId> {
    list.iter().copied().map(NodeId).collect()
}

fn kek(epoch: u32) -> KekId {
    KekId([u8::try_from(epoch).unwrap(); 16])
}

fn epoch(number: u32, state: EpochState, shares: &[u64], acknowledged: &[u64]) -> KekEpoch {
    KekEpoch {
        epoch: Epoch(number),
        kek: kek(number),
        state,
        shares: nodes(shares).into_iter().map(|node| (node, vec![1])).collect(),
        canary: vec![2],
        acknowledged: nodes(acknowledged),
        forgotten: BTreeSet::new(),
        made_by: ONE,
        made_at: Time(0),
    }
}

/// Returns the state seen by the leader of a three-node cluster with no pending work.
fn steady_state() -> ObservedState {
    let statements: BTreeMap<_, _> = (1..=3).map(|node| (NodeId(node), statement(node))).collect();
    ObservedState {
        is_latest_rejected: false,
        me: ONE,
        is_leader: true,
        slot_healthy: true,
        cluster: Cluster {
            id: ClusterId([1; 16]),
            lineage: LINEAGE,
            format: model::FORMAT,
            operators: Operators { keys: vec![], threshold: 1 },
            next_node: NodeId(4),
            active_epoch: Epoch(2),
            latest_epoch: Epoch(2),
            revision: Revision(9),
        },
        epochs: vec![epoch(2, EpochState::Active, &[1, 2, 3], &[1, 2, 3])],
        version_counts: BTreeMap::new(),
        members: statements.values().map(|statement| member(statement, &[])).collect(),
        statements,
        keks_in_slot: BTreeSet::from([kek(2)]),
        moved: false,
        raft: RaftProgress {
            voters: nodes(&[1, 2, 3]),
            learners: BTreeSet::new(),
            joint: false,
            matched: nodes(&[1, 2, 3]).into_iter().map(|node| (node, 9000)).collect(),
            committed: 9000,
            silent_learners: BTreeSet::new(),
        },
        kits: BTreeSet::new(),
        verified_kits: BTreeMap::new(),
        escrowed: BTreeSet::new(),
        succession: None,
        policy: KekPolicy::default(),
        wraps: WrapCounts { all: 9, moved: 0 },
        now: Time(0),
        exposures: Vec::new(),
    }
}

/// Builds the record of a restore from a cluster whose HSMs held the KEK epochs up to `latest`.
fn restored_from(latest: u32, finished: bool) -> Succession {
    let finished_at = finished.then_some(Time(2));
    Succession {
        cause: model::SuccessionCause::Restored,
        from: ClusterId([9; 16]),
        term: 1,
        index: 1,
        at: Time(1),
        reason: String::new(),
        node: ONE,
        latest_epoch: Epoch(latest),
        rotation: model::BulkRotationProgress {
            finished_at,
            ..model::BulkRotationProgress::default()
        },
    }
}

const DAY: u64 = 24 * 3_600_000;

/// Marks `node`'s HSM as lost while it held the KEK epochs up to `latest`.
fn lose_hsm(observed: &mut ObservedState, node: u64, latest: u32, finished: bool) {
    let finished_at = finished.then_some(Time(2));
    observed.exposures.push(Exposure {
        node: NodeId(node),
        name: String::new(),
        at: Time(1),
        epochs: (1..=latest).map(Epoch).collect(),
        rotation: model::BulkRotationProgress {
            finished_at,
            ..model::BulkRotationProgress::default()
        },
    });
}

fn admit(observed: &mut ObservedState, node: u64) {
    observed.statements.insert(NodeId(node), statement(node));
    observed.members.push(member(&statement(node), &[]));
}

fn draining(observed: &mut ObservedState, all: u64, damaged: u64) {
    observed.epochs.insert(0, epoch(1, EpochState::Draining, &[1, 2], &[1, 2]));
    observed.keks_in_slot.insert(kek(1));
    observed.version_counts.insert(Epoch(1), VersionCounts { all, damaged });
}

type Case = (&'static str, fn(&mut ObservedState), &'static [ReconcileStep]);

#[test]
fn next_steps_for_each_state() {
    use ReconcileStep::*;
    let cases: &[Case] = &[
        ("steady state", |_| {}, &[]),
        (
            "restored, still using the old cluster's KEK",
            |observed| observed.succession = Some(restored_from(2, false)),
            &[MakeEpoch],
        ),
        (
            "restored, and the KEK has been replaced",
            |observed| observed.succession = Some(restored_from(1, false)),
            &[RotateInherited],
        ),
        (
            "restored: rewrapping precedes key rotation",
            |observed| {
                draining(observed, 3, 0);
                observed.succession = Some(restored_from(1, false));
            },
            &[Rewrap(Epoch(1)), RotateInherited],
        ),
        ("the KEK is 90 days old", |observed| observed.now = Time(90 * DAY), &[MakeEpoch]),
        ("the KEK is younger", |observed| observed.now = Time(90 * DAY - 1), &[]),
        (
            "rotation by age is disabled",
            |observed| {
                observed.now = Time(9_000 * DAY);
                observed.policy.rotation_period = Span(0);
            },
            &[],
        ),
        (
            "the KEK is old, this node does not lead",
            |observed| {
                observed.now = Time(90 * DAY);
                observed.is_leader = false;
            },
            &[],
        ),
        (
            "the KEK is old, and the next one is being distributed",
            |observed| {
                observed.now = Time(90 * DAY);
                observed.cluster.latest_epoch = Epoch(3);
                observed.epochs.push(epoch(3, EpochState::Distributing, &[1, 2, 3], &[1]));
                observed.keks_in_slot.insert(kek(3));
            },
            &[],
        ),
        (
            "the KEK is old, but the previous rewrap is unfinished",
            |observed| {
                observed.now = Time(90 * DAY);
                draining(observed, 3, 0);
            },
            &[Rewrap(Epoch(1))],
        ),
        (
            "the KEK is old, and only damaged versions remain under the previous one",
            |observed| {
                observed.now = Time(90 * DAY);
                draining(observed, 3, 3);
            },
            &[MakeEpoch],
        ),
        ("the KEK reached its wrap limit", |observed| observed.wraps.all = 1 << 30, &[MakeEpoch]),
        ("the KEK is below its wrap limit", |observed| observed.wraps.all = (1 << 30) - 1, &[]),
        (
            "rewrapping alone reached the wrap limit",
            |observed| {
                observed.policy.wraps_max = 100;
                observed.wraps = WrapCounts { all: 199, moved: 100 };
            },
            &[],
        ),
        (
            "the wrap count reached twice the number of rewraps",
            |observed| {
                observed.policy.wraps_max = 100;
                observed.wraps = WrapCounts { all: 200, moved: 100 };
            },
            &[MakeEpoch],
        ),
        (
            "a lost HSM holds the active KEK",
            |observed| lose_hsm(observed, 3, 2, false),
            &[MakeEpoch],
        ),
        (
            "an HSM was lost, and the KEK has been replaced",
            |observed| lose_hsm(observed, 3, 1, false),
            &[RotateExposed(NodeId(3))],
        ),
        (
            "two HSMs were lost, one after the other",
            |observed| {
                lose_hsm(observed, 3, 1, true);
                lose_hsm(observed, 4, 1, false);
            },
            &[RotateExposed(NodeId(4))],
        ),
        (
            "an HSM was lost, and this node has not imported the new KEK",
            |observed| {
                lose_hsm(observed, 3, 1, false);
                observed.keks_in_slot.clear();
            },
            &[Accept(Epoch(2))],
        ),
        ("all exposed keys have been rotated", |observed| lose_hsm(observed, 3, 1, true), &[]),
        (
            "every key was rotated",
            |observed| observed.succession = Some(restored_from(1, true)),
            &[],
        ),
        ("the node moved", |observed| observed.moved = true, &[ReportAddress]),
        (
            "the KEK has not been imported yet",
            |observed| {
                observed.keks_in_slot.clear();
                observed.is_leader = false;
            },
            &[Accept(Epoch(2))],
        ),
        (
            "the KEK is imported but not acknowledged",
            |observed| {
                observed.epochs[0].acknowledged.remove(&ONE);
            },
            &[Acknowledge(Epoch(2))],
        ),
        (
            "the KEK was generated by an unverified member",
            |observed| {
                observed.epochs[0].made_by = NodeId(9);
                observed.keks_in_slot.clear();
            },
            &[],
        ),
        (
            "an epoch is retired",
            |observed| {
                observed.epochs.insert(0, epoch(1, EpochState::Retired, &[], &[1, 2]));
                observed.keks_in_slot.insert(kek(1));
            },
            &[Destroy(Epoch(1))],
        ),
        (
            "a retired KEK was destroyed, but that is not reported yet",
            |observed| observed.epochs.insert(0, epoch(1, EpochState::Retired, &[], &[1, 2])),
            &[Destroy(Epoch(1))],
        ),
        (
            "this node never imported the retired KEK",
            |observed| observed.epochs.insert(0, epoch(1, EpochState::Retired, &[], &[2])),
            &[],
        ),
        (
            "this node imported a KEK that was abandoned",
            |observed| {
                observed.epochs.insert(0, epoch(1, EpochState::Abandoned, &[1, 2], &[]));
                observed.keks_in_slot.insert(kek(1));
            },
            &[Destroy(Epoch(1))],
        ),
        (
            "a member was admitted",
            |observed| admit(observed, 4),
            &[AddLearner(NodeId(4)), MakeEpoch],
        ),
        (
            "a member was admitted, this node does not lead",
            |observed| {
                admit(observed, 4);
                observed.is_leader = false;
            },
            &[],
        ),
        (
            "a member record lacks operator signatures",
            |observed| {
                admit(observed, 4);
                observed.statements.remove(&NodeId(4));
            },
            &[],
        ),
        (
            "a member was admitted, but the leader's HSM is unhealthy",
            |observed| {
                admit(observed, 4);
                observed.slot_healthy = false;
            },
            &[AddLearner(NodeId(4))],
        ),
        (
            "the new member has its share already, unacknowledged",
            |observed| {
                admit(observed, 4);
                observed.epochs[0].shares.insert(NodeId(4), vec![1]);
                observed.raft.learners = nodes(&[4]);
            },
            &[],
        ),
        (
            "the new member holds the active epoch and has the log",
            |observed| {
                admit(observed, 4);
                observed.epochs[0] = epoch(2, EpochState::Active, &[1, 2, 3, 4], &[1, 2, 3, 4]);
                observed.raft.learners = nodes(&[4]);
                observed.raft.matched.insert(NodeId(4), 8990);
            },
            &[Promote(NodeId(4))],
        ),
        (
            "no promotion during a joint configuration",
            |observed| {
                admit(observed, 4);
                observed.epochs[0] = epoch(2, EpochState::Active, &[1, 2, 3, 4], &[1, 2, 3, 4]);
                observed.raft.learners = nodes(&[4]);
                observed.raft.matched.insert(NodeId(4), 8990);
                observed.raft.joint = true;
            },
            &[],
        ),
        (
            "the new member has the log, but no longer responds",
            |observed| {
                admit(observed, 4);
                observed.epochs[0] = epoch(2, EpochState::Active, &[1, 2, 3, 4], &[1, 2, 3, 4]);
                observed.raft.learners = nodes(&[4]);
                observed.raft.matched.insert(NodeId(4), 9000);
                observed.raft.silent_learners = nodes(&[4]);
            },
            &[],
        ),
        (
            "the new member is behind",
            |observed| {
                admit(observed, 4);
                observed.epochs[0] = epoch(2, EpochState::Active, &[1, 2, 3, 4], &[1, 2, 3, 4]);
                observed.raft.learners = nodes(&[4]);
                observed.raft.matched.insert(NodeId(4), 7900);
            },
            &[],
        ),
        (
            "a permanent learner",
            |observed| {
                admit(observed, 4);
                observed.members[3].role = MemberRole::Learner;
                observed.epochs[0] = epoch(2, EpochState::Active, &[1, 2, 3, 4], &[1, 2, 3, 4]);
                observed.raft.learners = nodes(&[4]);
                observed.raft.matched.insert(NodeId(4), 9000);
            },
            &[],
        ),
        (
            "keys are wrapped under a KEK that the new member lacks",
            |observed| {
                draining(observed, 5, 0);
                observed.raft.voters = nodes(&[1, 2]);
                observed.raft.learners = nodes(&[3]);
            },
            &[Rewrap(Epoch(1))],
        ),
        (
            "only damaged versions remain under the old KEK",
            |observed| {
                draining(observed, 5, 5);
                observed.raft.voters = nodes(&[1, 2]);
                observed.raft.learners = nodes(&[3]);
            },
            &[Promote(NodeId(3))],
        ),
        (
            "the slot lacks the outgoing epoch",
            |observed| {
                draining(observed, 5, 0);
                observed.epochs[0].shares.clear();
                observed.keks_in_slot.remove(&kek(1));
            },
            &[],
        ),
        (
            "the old KEK no longer wraps any key",
            |observed| draining(observed, 0, 0),
            &[Retire(Epoch(1))],
        ),
        (
            "a member was removed",
            |observed| observed.members[2].standing = MembershipState::Removed,
            &[RemoveFromRaft(NodeId(3)), MakeEpoch],
        ),
        (
            "a member was removed, and has no copy of the latest KEK",
            |observed| {
                observed.members[2].standing = MembershipState::Removed;
                observed.epochs[0].shares.remove(&NodeId(3));
                observed.raft.voters = nodes(&[1, 2]);
            },
            &[],
        ),
        (
            "the leader itself was removed",
            |observed| observed.members[0].standing = MembershipState::Removed,
            &[HandOver, MakeEpoch],
        ),
        (
            "a cordoned member needs no action",
            |observed| observed.members[2].standing = MembershipState::Cordoned,
            &[],
        ),
    ];
    for (case, change, expected) in cases {
        let mut observed = steady_state();
        change(&mut observed);
        assert_eq!(next_steps(&observed), *expected, "{case}");
    }
}

#[test]
fn demotion_waits_until_the_other_voters_have_a_quorum() {
    let demotes = |change: fn(&mut ObservedState)| {
        let mut observed = steady_state();
        observed.members[2].role = MemberRole::Learner;
        change(&mut observed);
        next_steps(&observed).contains(&ReconcileStep::Demote(NodeId(3)))
    };
    assert!(demotes(|_| {}));
    assert!(!demotes(|observed| observed.members[1].standing = MembershipState::Removed));
    // Node 2 looks caught up, but stopped before the last change to the members.
    assert!(!demotes(|observed| observed.cluster.revision = Revision(9001)));
}

#[test]
fn kek_is_wrapped_only_to_current_verified_members() {
    let mut observed = steady_state();
    observed.members[1].standing = MembershipState::Removed;
    observed.statements.remove(&NodeId(3));
    let to: Vec<_> = observed.recipients().into_iter().map(|(node, _)| node.0).collect();
    assert_eq!(to, [1]);
}

#[test]
fn leader_needs_every_kek_that_still_wraps_keys() {
    let mut observed = steady_state();
    assert!(observed.holds_required_keks());
    draining(&mut observed, 3, 0);
    assert!(observed.holds_required_keks());
    observed.keks_in_slot.remove(&kek(1));
    assert!(!observed.holds_required_keks(), "the old KEK still wraps keys");
    observed.version_counts.insert(Epoch(1), VersionCounts { all: 0, damaged: 0 });
    assert!(observed.holds_required_keks());
    observed.keks_in_slot.remove(&kek(2));
    assert!(!observed.holds_required_keks());
}
