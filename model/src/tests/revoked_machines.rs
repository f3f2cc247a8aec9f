//! Tests of what state format 8 keeps about a revoked machine.

use model_types::MachineId;

use super::access_changes::{JOB, in_team, machine, name, put_policy, revoke_machine, team};
use super::changes::DAY;
use super::replaced_tokens::in_format;
use super::replica::plan;
use crate::{
    Principal, PutPolicy, RevokePrincipal, SuccessionPlan, SwitchFormat, revoked_machines, view,
};

#[test]
fn the_policies_of_a_revoked_machine_are_known_before_and_after_the_switch_to_format_8() {
    for format in [7, 8] {
        let mut replica = in_format(format);
        replica.expect_ok(machine(JOB, "job"));
        replica.expect_ok(put_policy(in_team(), "p"));
        replica.expect_ok(revoke_machine("job"));
        for to in [format, 8] {
            replica.expect_ok(SwitchFormat { to });
            let revoked = revoked_machines(&replica.records).unwrap();
            assert_eq!(revoked[&(team(), name("job"))].policies, [(JOB, in_team(), name("p"))]);
        }
    }
}

#[test]
fn a_ban_passes_to_the_next_machine_and_into_the_tombstone_list() {
    let mut replica = in_format(8);
    replica.expect_ok(machine(JOB, "job"));
    let end = view::now(&replica.records).unwrap().plus(DAY);
    let principal = Principal::Machine(JOB);
    let ban = RevokePrincipal { principal, not_before: Some(end), may_shorten: false };
    replica.expect_ok(ban);
    replica.expect_ok(revoke_machine("job"));
    let (list, _) = view::access_tombstones(&replica.records, None, usize::MAX).unwrap();
    assert_eq!(list.restrictions.unwrap().machines[0].banned_until, Some(end));

    let next = MachineId([0xee; 16]);
    replica.expect_ok(machine(next, "job"));
    assert_eq!(view::account(&replica.records, &Principal::Machine(next)).unwrap().not_before, end);
}

#[test]
fn a_restore_keeps_the_restrictions_of_machines_that_it_does_not_bring_back() {
    let mut backup = in_format(8);
    backup.expect_ok(machine(JOB, "job"));
    let later = MachineId([0xee; 16]);
    let mut live = backup.clone();
    live.expect_ok(machine(later, "later"));
    let end = view::now(&live.records).unwrap().plus(DAY).plus(DAY);
    for (id, policy) in [(JOB, "no-job"), (later, "no-later")] {
        live.expect_ok(PutPolicy {
            scope: in_team(),
            id: name(policy),
            text: format!(r#"forbid (principal == Service::"machine/{id}", action, resource);"#),
            description: String::new(),
            only_forbids: true,
            singles_out: true,
            expected: None,
        });
        let principal = Principal::Machine(id);
        live.expect_ok(RevokePrincipal { principal, not_before: Some(end), may_shorten: false });
    }
    // The backup has the revoked machine, and lacks the one that still exists.
    live.expect_ok(revoke_machine("job"));

    let tombstones = Some(live.tombstone_list());
    let plan = SuccessionPlan { format: 8, tombstones, ..plan(&backup) };
    backup.create_successor(&plan).unwrap();
    backup.by = Principal::Cluster;
    let revoked = revoked_machines(&backup.records).unwrap();
    for (number, id, machine_name) in [(1, JOB, "job"), (2, later, "later")] {
        let policy = name(&format!("no-{machine_name}"));
        assert_eq!(revoked[&(team(), name(machine_name))].policies, [(id, in_team(), policy)]);
        let successor = MachineId([0xa0 + number; 16]);
        backup.expect_ok(machine(successor, machine_name));
        let account = view::account(&backup.records, &Principal::Machine(successor)).unwrap();
        assert_eq!(account.not_before, end, "{machine_name}");
    }
}
