//! Tests of nodes that join, change address and are removed.

use model_types::{NodeId, TokenId};

use super::changes::*;
use super::replica::*;
use crate::{
    ApproveJoin, Change, JoinStatus, MoveMember, Receipt, Reject, SetStanding, Standing, view,
};

fn stand(node: NodeId, standing: Standing) -> Change {
    Change::from(SetStanding { node, standing })
}

#[test]
fn a_join_token_lets_in_whom_it_was_made_for() {
    let mut replica = Replica::of_one();
    replica.ok(join_token(20, |token| token.name = Some("n2".into())));
    replica.ok(join_token(21, |token| token.name_pattern = Some("kms-*".into())));
    replica.ok(join_token(22, |token| token.zone = Some("b".into())));
    let called = |name: &'static str| move |ask: &mut Ask| ask.name = name.into();
    let refused = "the join token is unknown, expired, used up or not for this node";
    replica.story([
        (ask(29, 2, |_| {}), refused),
        (ask(20, 3, |_| {}), refused),
        (ask(20, 2, |ask| ask.digest = [0; 32]), refused),
        (ask(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (ask(21, 3, |_| {}), refused),
        (ask(21, 3, called("kms-0")), "node 3 AwaitingApproval"),
        (ask(22, 4, |_| {}), refused),
        (ask(22, 4, |ask| ask.zone = None), refused),
        (ask(22, 4, |ask| ask.zone = Some("b".into())), "node 4 AwaitingApproval"),
    ]);
}

#[test]
fn a_join_token_is_used_up_and_expires() {
    let mut replica = Replica::of_one();
    let refused = "the join token is unknown, expired, used up or not for this node";
    replica.story([
        (join_token(20, |token| token.uses = 1), "join token for 1"),
        (join_token(20, |_| {}), "the join token a5a5a5a5a5a5a5a50000000000000014 exists already"),
        (ask(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (ask(20, 3, |_| {}), refused),
        (ask(20, 2, |_| {}), "node 2 AwaitingApproval"),
        (ask(20, 2, |ask| ask.digest = [0; 32]), refused),
        (join_token(21, |token| token.ttl = MINUTE), "join token for 9"),
    ]);
    replica.now = BEGIN.plus(MINUTE);
    replica.story([(ask(21, 3, |_| {}), refused), (ask(20, 2, |_| {}), "node 2 AwaitingApproval")]);
    assert_eq!(view::join_token(&replica.records, TokenId(id(20))).unwrap().unwrap().uses_left, 0);
}

#[test]
fn a_node_is_admitted_by_the_statement_it_asked_for() {
    let mut replica = Replica::of_one();
    replica.ok(join_token(20, |_| {}));
    let Receipt::Join(join) = replica.ok(ask(20, 2, |_| {})) else { panic!("not a join") };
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
    replica.story([
        (wrong(N3, &bytes), "the join of node 3 does not exist"),
        (wrong(N2, &statement(3).to_bytes()), invalid),
        (wrong(N2, &bytes[1..]), invalid),
        (wrong(N2, &[bytes.as_slice(), &[0]].concat()), invalid),
        (wrong(N2, &[]), invalid),
        (approve(&join.statement), "node 2 Admitted"),
        (approve(&join.statement), "the state does not allow that: the join is approved already"),
        (ask(20, 2, |_| {}), "node 2 Approved"),
    ]);
    assert_eq!(revision(&replica).0, replica.index - 2);
    let member = view::member(&replica.records, N2).unwrap().unwrap();
    assert_eq!((member.statement, member.joined_at), (bytes, BEGIN));
    assert_eq!(view::join(&replica.records, N2).unwrap().unwrap().status, JoinStatus::Approved);
}

#[test]
fn a_name_and_a_slot_are_taken_once() {
    let mut replica = Replica::of_three();
    let as_another = |ask: &mut Ask| ask.name = "other".into();
    replica.story([
        (ask(1, 9, |ask| ask.name = "n1".into()), "the node n1 exists already"),
        (ask(1, 9, |ask| ask.name = "n2".into()), "the node n2 exists already"),
        (ask(1, 1, as_another), "a node with these public keys exists already"),
        (
            ask(1, 9, |ask| {
                as_another(ask);
                ask.identity = public_keys(3).1;
            }),
            "a node with these public keys exists already",
        ),
        (
            ask(1, 9, |ask| {
                as_another(ask);
                ask.enrolment = public_keys(3).0;
            }),
            "a node with these public keys exists already",
        ),
        (ask(1, 4, |_| {}), "node 4 AwaitingApproval"),
        (ask(1, 9, |ask| ask.name = "n4".into()), "the node n4 exists already"),
        (ask(1, 5, |_| {}), "node 5 AwaitingApproval"),
    ]);
}

#[test]
fn a_removed_node_comes_back_as_a_new_one() {
    let mut replica = Replica::of_three();
    replica.story([
        (stand(N3, Standing::Cordoned), "node 3 Cordoned"),
        (stand(N3, Standing::Admitted), "node 3 Admitted"),
        (stand(N3, Standing::Removed), "node 3 Removed"),
        (stand(N3, Standing::Admitted), "the state does not allow that: node 3 was removed"),
        (stand(N3, Standing::Removed), "the state does not allow that: node 3 was removed"),
        (stand(NodeId(9), Standing::Cordoned), "node 9 does not exist"),
        (ask(1, 3, |_| {}), "node 4 AwaitingApproval"),
        (ask(1, 3, |_| {}), "node 4 AwaitingApproval"),
        (stand(N2, Standing::Removed), "node 2 Removed"),
        (
            stand(N1, Standing::Removed),
            "the state does not allow that: node 1 is the last voter: let another one join first",
        ),
    ]);
}

#[test]
fn a_member_says_where_it_is() {
    let mut replica = Replica::of_three();
    let to = |node| {
        Change::from(MoveMember {
            node,
            api_address: "10.0.0.2:1".into(),
            peer_address: "10.0.0.2:2".into(),
            zone: None,
        })
    };
    replica.ok(to(N2));
    let moved = view::member(&replica.records, N2).unwrap().unwrap();
    assert_eq!((moved.api_address.as_str(), moved.zone), ("10.0.0.2:1", None));
    assert_eq!(view::cluster(&replica.records).unwrap().unwrap().revision.0, replica.index);
    assert_eq!(replica.no(to(NodeId(9))), Reject::NotFound("node 9".into()));
}

#[test]
fn a_fingerprint_is_ten_groups_of_five() {
    let text = statement(2).fingerprint();
    let groups: Vec<&str> = text.split('-').collect();
    assert_eq!((groups.len(), text.len()), (10, 59));
    assert!(groups.iter().all(|group| group.len() == 5), "{text}");
    // The fingerprint depends on where one public key ends and the other begins.
    let of = trust::fingerprint;
    assert_ne!(of(b"ab", b"c"), of(b"a", b"bc"));
}
