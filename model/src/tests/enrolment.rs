//! Tests of replacing a node, and of admitting nodes with an approval that operators signed in
//! advance.

use model_types::{NodeId, TokenId};
use trust::MemberStatement;

use super::changes::*;
use super::replica::*;
use crate::{
    Change, GrantJoins, JoinApplication, JoinChange, MembershipState, RevokeJoinToken, SetStanding,
    SwitchFormat, view,
};

const N4: NodeId = NodeId(4);
const N5: NodeId = NodeId(5);

fn replica_at_format_3() -> Replica {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 3 });
    replica
}

/// Builds a join request to replace node 3, using the HSM keys of test node `number`.
fn replace_node_3(number: u64) -> Change {
    apply_to_join(1, number, |request| {
        request.name = "n3".into();
        request.replaces = Some(N3);
    })
}

fn named(node: NodeId, slot: u64, name: &str) -> MemberStatement {
    MemberStatement { node, name: name.into(), ..statement(slot) }
}

fn standing(replica: &Replica, node: NodeId) -> Option<MembershipState> {
    view::member(&replica.records, node).unwrap().map(|member| member.standing)
}

#[test]
fn replacement_is_atomic() {
    let mut replica = replica_at_format_3();
    // The replacement node has new HSM keys, because the old HSM was destroyed.
    replica.assert_results([
        (apply_to_join(1, 9, |request| request.name = "n3".into()), "the node n3 exists already"),
        (replace_node_3(9), "node 4 AwaitingApproval"),
        (replace_node_3(9), "node 4 AwaitingApproval"),
    ]);
    let enrolment = view::enrolment(&replica.records, N4).unwrap().unwrap();
    assert_eq!((enrolment.replaces, enrolment.proved_to), (Some(N3), N1));
    assert_eq!(
        standing(&replica, N3),
        Some(MembershipState::Admitted),
        "a pending request removes no member"
    );
    replica.assert_results([(approve(&named(N4, 9, "n3")), "node 4 Admitted")]);
    assert_eq!(standing(&replica, N3), Some(MembershipState::Removed));
    assert_eq!(standing(&replica, N4), Some(MembershipState::Admitted));

    // The node loses its data volume twice but keeps its HSM. It gets a new id each time.
    let retry = |replaced| {
        apply_to_join(1, 9, move |request| {
            request.name = "n3".into();
            request.replaces = Some(replaced);
        })
    };
    replica.assert_results([
        (retry(N4), "node 5 AwaitingApproval"),
        (approve(&named(N5, 9, "n3")), "node 5 Admitted"),
        (retry(N4), "node 5 Approved"),
        (retry(N5), "node 6 AwaitingApproval"),
    ]);
    assert_eq!(standing(&replica, N4), Some(MembershipState::Removed));
}

#[test]
fn only_a_member_of_the_same_name_is_replaced() {
    let mut replica = replica_at_format_3();
    let replacing = |node: u64, name: &'static str| {
        apply_to_join(1, 9, move |request: &mut JoinApplication| {
            request.name = name.into();
            request.replaces = Some(NodeId(node));
        })
    };
    replica.assert_results([
        (replacing(7, "n7"), "node 7 does not exist"),
        (replacing(3, "other"), "the state does not allow that: node 3 is n3, not other"),
        (replacing(3, "n2"), "the state does not allow that: node 3 is n3, not n2"),
        (
            apply_to_join(1, 2, |request| {
                request.name = "n3".into();
                request.replaces = Some(N3);
            }),
            "a node with these public keys exists already",
        ),
        (
            Change::from(SetStanding { node: N3, standing: MembershipState::Removed }),
            "node 3 Removed",
        ),
        (replacing(3, "n3"), "node 3 does not exist"),
    ]);
}

#[test]
fn the_last_voter_is_not_replaced() {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 3 });
    replica.expect_ok(join_token(1, |_| {}));
    let request = apply_to_join(1, 9, |request| {
        request.name = "n1".into();
        request.replaces = Some(N1);
    });
    replica.assert_results([
        (request, "node 2 AwaitingApproval"),
        (
            approve(&named(N2, 9, "n1")),
            "the state does not allow that: node 1 is the last voter: let another one join first",
        ),
    ]);
    assert_eq!(standing(&replica, N1), Some(MembershipState::Admitted));
    assert_eq!(standing(&replica, N2), None);
}

#[test]
fn latest_request_for_a_name_replaces_earlier_ones() {
    let mut replica = replica_at_format_3();
    let name = |request: &mut JoinApplication| request.name = "new".into();
    replica.assert_results([
        (apply_to_join(1, 8, name), "node 4 AwaitingApproval"),
        (apply_to_join(1, 9, name), "node 5 AwaitingApproval"),
        (approve(&named(N4, 8, "new")), "the join of node 4 does not exist"),
        (apply_to_join(1, 9, |request| request.name = "newer".into()), "node 5 AwaitingApproval"),
        (approve(&named(N5, 9, "new")), "node 5 Admitted"),
        (apply_to_join(1, 8, name), "the node new exists already"),
    ]);
}

#[test]
fn grant_limits_must_match_its_join_token() {
    let mut replica = replica_at_format_3();
    replica.expect_ok(join_token(50, |token| token.name_pattern = Some("kms-*".into())));
    let fitting = |uses| {
        grant(50, move |grant| {
            grant.name_pattern = Some("kms-*".into());
            grant.uses = uses;
        })
    };
    let differs = "the grant must have the same limits as its join token";
    let invalid = "the grant is for another join token";
    let swapped = |change| {
        let Change::Join(JoinChange::GrantJoins(it)) = change else { return change };
        Change::from(GrantJoins { token: TokenId(id(1)), grant: it.grant })
    };
    replica.assert_results([
        (grant(51, |_| {}), "the join token a5a5a5a5a5a5a5a50000000000000033 does not exist"),
        (grant(50, |_| {}), differs),
        (fitting(8), differs),
        (grant(50, |grant| grant.lineage = model_types::Lineage(id(9))), invalid),
        (swapped(fitting(9)), invalid),
        (fitting(9), "done"),
        (fitting(9), "done"),
        (fitting(10), "a grant for a5a5a5a5a5a5a5a50000000000000032 exists already"),
    ]);
}

#[test]
fn a_grant_admits_within_its_bounds() {
    let mut replica = replica_at_format_3();
    replica.expect_ok(join_token(50, |token| token.uses = 2));
    replica
        .expect_ok(grant(50, |grant| (grant.uses, grant.expires_at) = (2, START_TIME.plus(HOUR))));
    let rejection = "the join token is unknown, expired, used up or not for this node";
    replica.assert_results([
        (admit_granted(&statement(4)), "the join of node 4 does not exist"),
        (apply_to_join(50, 4, |_| {}), "node 4 AwaitingApproval"),
        (admit_granted(&statement(5)), "the join of node 5 does not exist"),
        (admit_granted(&statement(4)), "node 4 Admitted"),
        (apply_to_join(50, 5, |_| {}), "node 5 AwaitingApproval"),
        (apply_to_join(50, 6, |_| {}), rejection),
        (apply_to_join(1, 6, |_| {}), "node 6 AwaitingApproval"),
        (admit_granted(&statement(6)), rejection),
    ]);
    replica.advance_time(HOUR);
    replica.assert_results([
        (admit_granted(&statement(5)), rejection),
        (approve(&statement(5)), "node 5 Admitted"),
    ]);
}

#[test]
fn revoked_join_token_admits_no_node() {
    let mut replica = replica_at_format_3();
    let rejection = "the join token is unknown, expired, used up or not for this node";
    let revoke = || Change::from(RevokeJoinToken { id: TokenId(id(50)) });
    replica.assert_results([
        (join_token(50, |_| {}), "join token for 9"),
        (grant(50, |_| {}), "done"),
        (apply_to_join(50, 4, |_| {}), "node 4 AwaitingApproval"),
        (revoke(), "done"),
        (revoke(), "the join token a5a5a5a5a5a5a5a50000000000000032 does not exist"),
        (apply_to_join(50, 5, |_| {}), rejection),
        (admit_granted(&statement(4)), rejection),
    ]);
}

#[test]
fn replacement_requires_format_3() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 2 });
    replica.assert_results([
        (replace_node_3(9), "that needs format 3 of the state, which is at format 2"),
        (grant(1, |_| {}), "that needs format 3 of the state, which is at format 2"),
    ]);
}
