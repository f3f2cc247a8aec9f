//! Tests of the members' reports that they have purged destroyed keys.

use model_types::{Minting, NodeId, Revision};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::*;

pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes: [Change; _] = [
        SwitchFormat { to: 6 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        PurgeCopies.into(),
        RecordPurge { node: N1, through: Revision(3), has_old_data: false }.into(),
        SetStanding { node: N3, standing: MembershipState::Removed }.into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

fn destroy(replica: &mut Replica, name: &str) {
    replica.expect_ok(schedule_destruction(name, None));
    replica.advance_time(DAY);
}

fn purge(replica: &mut Replica, node: NodeId, has_old_data: bool) {
    replica.expect_ok(RecordPurge { node, through: Revision(replica.index), has_old_data });
}

fn copies(replica: &Replica, name: &str) -> ResidualCopies {
    let purges = view::key_purges(&replica.records, &replica.key(name)).unwrap();
    ResidualCopies::locate(&purges, &|node| node == N1)
}

#[test]
fn only_a_purge_that_reaches_the_destruction_counts() {
    let mut replica = history().0;
    destroy(&mut replica, "k");
    let Revision(destroyed) = replica.key("k").revision;
    let report =
        |node, through| RecordPurge { node, through: Revision(through), has_old_data: false };
    replica.expect_ok(report(N1, destroyed - 1));
    for invalid in
        [report(N1, destroyed - 1), report(N2, 0), report(N2, u64::MAX), report(N3, destroyed)]
    {
        replica.expect_rejection(invalid);
    }
    let before = copies(&replica, "k");
    assert_eq!([before.kept_by, before.unknown, before.removed], [[N1], [N2], [N3]]);

    replica.expect_ok(report(N1, destroyed));
    let confirmed = view::key_purges(&replica.records, &replica.key("k")).unwrap();
    assert!(matches!(confirmed[0].1, PurgeState::Clean(_)));
    // Later changes to the key, destructions and purges do not move the time of the confirmation.
    replica.expect_ok(ReleaseName { target: target("k") });
    replica.expect_ok(create("later", |_| {}));
    destroy(&mut replica, "later");
    purge(&mut replica, N1, false);
    assert_eq!(view::key_purges(&replica.records, &replica.key("k")).unwrap(), confirmed);
}

#[test]
fn removed_members_and_old_replicas_cannot_hold_a_later_key() {
    let mut replica = history().0;
    destroy(&mut replica, "k");
    replica.expect_ok(create("later", |_| {}));
    destroy(&mut replica, "later");
    purge(&mut replica, N1, true);
    purge(&mut replica, N2, false);
    assert_eq!(copies(&replica, "later"), ResidualCopies::default());
    assert_eq!(copies(&replica, "k").old_data, [N1]);
    purge(&mut replica, N1, false);
    assert_eq!(copies(&replica, "k"), ResidualCopies { removed: vec![N3], ..Default::default() });
}

#[test]
fn a_rewrap_that_arrives_after_the_destruction_needs_another_purge() {
    let mut replica = history().0;
    let from = replica.version("k", V1).wrapped.unwrap().epoch;
    let next = view::cluster(&replica.records).unwrap().unwrap().latest_epoch.0 + 1;
    for change in
        [propose_escrowed(next, &[N1, N2], &[]), acknowledge(next, N1), acknowledge(next, N2)]
    {
        replica.expect_ok(change);
    }
    destroy(&mut replica, "k");
    purge(&mut replica, N1, false);
    let item = RewrappedVersion { key: replica.key("k").id, version: V1, wrapped: wrapped(next) };
    replica.expect_ok(Rewrap { from, items: vec![item] });
    assert_eq!(copies(&replica, "k").kept_by, [N1]);
    assert_eq!(view::last_deletion(&replica.records).unwrap().unwrap().revision.0, replica.index);
}

#[test]
fn a_restore_keeps_the_time_of_a_destruction_and_invents_none() {
    let mut live = history().0;
    destroy(&mut live, "k");
    let listed = live.tombstone_list();
    for (tombstones, expected) in [(None, None), (Some(listed), Some(live.now))] {
        let mut backup = history().0;
        let plan = SuccessionPlan { tombstones, at: live.now.plus(DAY), ..plan(&backup) };
        backup.create_successor(&plan).unwrap();
        assert_eq!(backup.key("k").state.destroyed_at(), expected);
        assert_eq!(backup.version("k", V1).state.destroyed_at(), expected);
        assert_eq!(view::last_deletion(&backup.records).unwrap().map(|last| last.at), expected);
    }
}
