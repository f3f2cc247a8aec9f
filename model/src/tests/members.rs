//! Tests of nodes that join, change address and are removed.

use model_types::{NodeId, TokenId};

use super::changes::*;
use super::replica::*;
use crate::{
    ApproveJoin, Change, JoinStatus, MembershipState, MoveMember, Receipt, Reject, SetStanding,
    view,
};

fn set_standing(node: NodeId, standing: MembershipState) -> Change {
    Change::from(SetStanding { node, standing })
}

#[test]
fn join_token_restricts_name_and_zone() {
    let mut replica = Replica::single_node();
    replica.expect_ok(join_token(20, |token| token.name = Some("n2".into())));
    replica.expect_ok(join_token(21, |token| token.name_pattern = Some("kms-*".into())));
    replica.expect_ok(join_token(22, |token| token.zone = Some("b".into())));
    let called = |name: &'static str| move |options: &mut JoinOptions| options.name = name.into();
    let rejection = "the join token is unknown, expired, used up or not for this node";
    replica.assert_results([
        (request_join(29, 2, |_| {}), rejection),
        (request_join(20, 3, |_| {}), rejection),
        (request_join(20, 2, |options| options.digest = [0; 32]), rejection),
        (request_join(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (request_join(21, 3, |_| {}), rejection),
        (request_join(21, 3, called("kms-0")), "node 3 AwaitingApproval"),
        (request_join(22, 4, |_| {}), rejection),
        (request_join(22, 4, |options| options.zone = None), rejection),
        (request_join(22, 4, |options| options.zone = Some("b".into())), "node 4 AwaitingApproval"),
    ]);
}

#[test]
fn a_join_token_is_used_up_and_expires() {
    let mut replica = Replica::single_node();
    let rejection = "the join token is unknown, expired, used up or not for this node";
    replica.assert_results([
        (join_token(20, |token| token.uses = 1), "join token for 1"),
        (join_token(20, |_| {}), "the join token a5a5a5a5a5a5a5a50000000000000014 exists already"),
        (request_join(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (request_join(20, 3, |_| {}), rejection),
        (request_join(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (request_join(20, 2, |options| options.digest = [0; 32]), rejection),
        (join_token(21, |token| token.ttl = MINUTE), "join token for 9"),
    ]);
    replica.now = START_TIME.plus(MINUTE);
    replica.assert_results([
        (request_join(21, 3, |_| {}), rejection),
        (request_join(20, 2, |_| {}), "node 2 AwaitingApproval"),
    ]);
    assert_eq!(view::join_token(&replica.records, TokenId(id(20))).unwrap().unwrap().uses_left, 0);
}

#[test]
fn approval_must_match_the_join_request() {
    let mut replica = Replica::single_node();
    replica.expect_ok(join_token(20, |_| {}));
    let Receipt::Join(join) = replica.expect_ok(request_join(20, 2, |_| {})) else {
        panic!("not a join")
    };
    assert_eq!(join.statement, statement(2));
    let revision = |replica: &Replica| view::cluster(&replica.records).unwrap().unwrap().revision;
    let wrong = |node, statement: &[u8]| {
        Change::from(ApproveJoin {
            node,
            statement: statement.to_vec(),
            signatures: vec![signature()],
        })
    };
    let invalid = "the statement is not about this node";
    let bytes = statement(2).to_bytes();
    replica.assert_results([
        (wrong(N3, &bytes), "the join of node 3 does not exist"),
        (wrong(N2, &statement(3).to_bytes()), invalid),
        (wrong(N2, &bytes[1..]), invalid),
        (wrong(N2, &[bytes.as_slice(), &[0]].concat()), invalid),
        (wrong(N2, &[]), invalid),
        (approve(&join.statement), "node 2 Admitted"),
        (approve(&join.statement), "the state does not allow that: the join is approved already"),
        (request_join(20, 2, |_| {}), "node 2 Approved"),
    ]);
    assert_eq!(revision(&replica).0, replica.index - 2);
    let member = view::member(&replica.records, N2).unwrap().unwrap();
    assert_eq!((member.statement, member.joined_at), (bytes, START_TIME));
    assert_eq!(view::join(&replica.records, N2).unwrap().unwrap().status, JoinStatus::Approved);
}

#[test]
fn node_names_and_hsm_keys_are_unique() {
    let mut replica = Replica::three_nodes();
    let as_another = |options: &mut JoinOptions| options.name = "other".into();
    replica.assert_results([
        (request_join(1, 9, |options| options.name = "n1".into()), "the node n1 exists already"),
        (request_join(1, 9, |options| options.name = "n2".into()), "the node n2 exists already"),
        (request_join(1, 1, as_another), "a node with these public keys exists already"),
        (
            request_join(1, 9, |options| {
                as_another(options);
                options.identity = public_keys(3).1;
            }),
            "a node with these public keys exists already",
        ),
        (
            request_join(1, 9, |options| {
                as_another(options);
                options.enrolment = public_keys(3).0;
            }),
            "a node with these public keys exists already",
        ),
        (request_join(1, 4, |_| {}), "node 4 AwaitingApproval"),
        (request_join(1, 9, |options| options.name = "n4".into()), "the node n4 exists already"),
        (request_join(1, 5, |_| {}), "node 5 AwaitingApproval"),
    ]);
}

#[test]
fn a_removed_node_comes_back_as_a_new_one() {
    let mut replica = Replica::three_nodes();
    replica.assert_results([
        (set_standing(N3, MembershipState::Cordoned), "node 3 Cordoned"),
        (set_standing(N3, MembershipState::Admitted), "node 3 Admitted"),
        (set_standing(N3, MembershipState::Removed), "node 3 Removed"),
        (
            set_standing(N3, MembershipState::Admitted),
            "the state does not allow that: node 3 was removed",
        ),
        (
            set_standing(N3, MembershipState::Removed),
            "the state does not allow that: node 3 was removed",
        ),
        (set_standing(NodeId(9), MembershipState::Cordoned), "node 9 does not exist"),
        (request_join(1, 3, |_| {}), "node 4 AwaitingApproval"),
        (request_join(1, 3, |_| {}), "node 4 AwaitingApproval"),
        (set_standing(N2, MembershipState::Removed), "node 2 Removed"),
        (
            set_standing(N1, MembershipState::Removed),
            "the state does not allow that: node 1 is the last voter: let another one join first",
        ),
    ]);
}

#[test]
fn member_addresses_can_change() {
    let mut replica = Replica::three_nodes();
    let to = |node| {
        Change::from(MoveMember {
            node,
            api_address: "10.0.0.2:1".into(),
            peer_address: "10.0.0.2:2".into(),
            zone: None,
        })
    };
    replica.expect_ok(to(N2));
    let moved = view::member(&replica.records, N2).unwrap().unwrap();
    assert_eq!((moved.api_address.as_str(), moved.zone), ("10.0.0.2:1", None));
    assert_eq!(view::cluster(&replica.records).unwrap().unwrap().revision.0, replica.index);
    assert_eq!(replica.expect_rejection(to(NodeId(9))), Reject::NotFound("node 9".into()));
}

#[test]
fn a_fingerprint_is_ten_groups_of_five() {
    let text = statement(2).fingerprint();
    let groups: Vec<&str> = text.split('-').collect();
    assert_eq!((groups.len(), text.len()), (10, 59));
    assert!(groups.iter().all(|group| group.len() == 5), "{text}");
    // A node's fingerprint hashes two public keys. Two different pairs must have different
    // fingerprints even if their concatenated bytes are equal.
    let of = trust::fingerprint;
    assert_ne!(of(b"ab", b"c"), of(b"a", b"bc"));
}
