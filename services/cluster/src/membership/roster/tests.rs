use super::snapshot::trusted_peers;
use super::*;
use crate::test_members::{member, operators, statement};

fn nodes(peers: &BTreeMap<NodeId, Peer>) -> Vec<u64> {
    peers.keys().map(|node| node.0).collect()
}

#[test]
fn seeds_are_trusted_until_the_state_contains_this_node() {
    let (keys, pinned) = operators(1, 1);
    let (untrusted_keys, _) = operators(1, 1);
    let signed = |node| member(&statement(node), &[&keys[0]]);
    let none = BTreeMap::new();
    let seeds = [signed(1), signed(2), member(&statement(9), &[&untrusted_keys[0]])];
    let me = NodeId(3);

    let empty = trusted_peers(&pinned, me, NodeId(0), &[], &seeds, &none);
    assert_eq!(nodes(&empty), [1, 2], "an unsigned seed must not be trusted");
    let replaying = trusted_peers(&pinned, me, NodeId(0), &[signed(1)], &seeds, &none);
    assert_eq!(nodes(&replaying), [1, 2], "seeds apply until this node is in the state");
    let caught_up = trusted_peers(&pinned, me, NodeId(0), &[signed(1), signed(3)], &seeds, &none);
    assert_eq!(nodes(&caught_up), [1, 3], "the state supersedes the seeds");
}

#[test]
fn configured_address_overrides_the_stored_one() {
    let (keys, pinned) = operators(1, 1);
    let seeds = [1, 2].map(|node| member(&statement(node), &[&keys[0]]));
    let name = seeds[1].verified(&pinned).unwrap().name.clone();
    let roster = Roster::new(NodeId(1), pinned, seeds.to_vec());
    let before = roster.peers();
    let roster = roster.with_address_overrides(BTreeMap::from([(name, "new:1".to_owned())]));
    let address = |node| raft_store::AddressBook::peer_address(&roster, NodeId(node)).unwrap();
    assert_eq!(address(2), "new:1");
    assert_eq!(roster.peer(NodeId(2)).unwrap().peer_address, "new:1");
    assert_eq!(roster.peers()[&NodeId(2)].peer_address, "new:1");
    assert_eq!(address(1), before[&NodeId(1)].peer_address, "other addresses must not change");
}

#[test]
fn removed_member_cannot_be_reintroduced() {
    let (keys, pinned) = operators(1, 1);
    let signed = |node| member(&statement(node), &[&keys[0]]);
    let removed = Member { standing: MembershipState::Removed, ..signed(2) };
    let introduced = BTreeMap::from([(NodeId(2), signed(2)), (NodeId(4), signed(4))]);
    let peers = trusted_peers(
        &pinned,
        NodeId(1),
        NodeId(0),
        &[signed(1), removed],
        &[signed(2)],
        &introduced,
    );
    assert_eq!(nodes(&peers), [1, 4]);
}

#[test]
fn member_of_a_previous_cluster_cannot_be_introduced() {
    let (keys, pinned) = operators(1, 1);
    let signed = |node| member(&statement(node), &[&keys[0]]);
    let introduced = [1, 2, 3, 5].map(|node| (NodeId(node), signed(node)));
    let introduced = BTreeMap::from(introduced);
    let peers =
        trusted_peers(&pinned, NodeId(4), NodeId(4), &[signed(4)], &[signed(4)], &introduced);
    assert_eq!(nodes(&peers), [4, 5]);

    // A node that has just joined has no replicated state yet. It takes the cluster's lowest node
    // ID from the member list that it received on joining.
    let roster = Roster::new(NodeId(5), pinned, vec![signed(4)]);
    roster.introduce(&[signed(1), signed(6)]);
    assert_eq!(nodes(&roster.peers()), [4, 6]);
    assert!(!roster.may_belong_to_cluster(NodeId(3)) && roster.may_belong_to_cluster(NodeId(4)));
}

#[test]
fn unsigned_member_in_the_state_is_not_trusted() {
    let (keys, pinned) = operators(1, 1);
    let (untrusted_keys, _) = operators(1, 1);
    let members =
        [member(&statement(1), &[&keys[0]]), member(&statement(2), &[&untrusted_keys[0]])];
    let peers = trusted_peers(&pinned, NodeId(1), NodeId(0), &members, &[], &BTreeMap::new());
    assert_eq!(nodes(&peers), [1]);
}

#[test]
fn signed_operator_change_updates_the_trusted_members() {
    use trust::{MemberStatement, Operators, OperatorsStatement, Signature};
    let (old, pinned) = operators(1, 1);
    let (new, after) = operators(2, 2);
    let one = member(&statement(1), &[&old[0]]);
    let two = member(&statement(2), &[&old[0]]);
    let three = member(&statement(3), &[&new[0], &new[1]]);
    let roster = Roster::new(NodeId(1), pinned.clone(), vec![one.clone(), two]);
    let link = |after: &Operators, signers: &[&crypto::sign::OperatorKey]| {
        let vouched = vec![OperatorsStatement::endorsement_digest(
            MemberStatement::ENDORSEMENT_LABEL,
            &one.statement,
        )];
        let lineage = pinned.lineage;
        let before = pinned.operators.clone();
        let after = after.clone();
        let statement =
            OperatorsStatement { lineage, number: 1, before, after, vouched }.to_bytes();
        let sign = |key: &&crypto::sign::OperatorKey| Signature {
            by: key.public().0,
            bytes: key.sign(crypto::sign::OPERATORS, &statement).to_vec(),
        };
        OperatorsLink { signatures: signers.iter().map(sign).collect(), statement }
    };
    roster.introduce(std::slice::from_ref(&three));
    assert_eq!(nodes(&roster.peers()), [1, 2], "node 3's signers are not operators yet");
    let a = &new[0];
    let b = &new[1];
    for few in [&[a, b][..], &[&old[0], a], &[&old[0]]] {
        roster.apply_operator_changes(&[link(&after.operators, few)]);
        assert_eq!(roster.pinned().number, 0);
    }
    roster.apply_operator_changes(&[link(&after.operators, &[&old[0], a, b])]);
    roster.introduce(&[three]);
    assert_eq!(nodes(&roster.peers()), [1, 3], "the new operators did not endorse node 2");
    assert_eq!(roster.pinned().operators, after.operators);
}

#[test]
fn seeds_are_used_before_the_replica_exists() {
    let (keys, pinned) = operators(1, 1);
    let one = member(&statement(1), &[&keys[0]]);
    let two = member(&statement(2), &[&keys[0]]);
    let roster = Roster::new(NodeId(3), pinned, vec![one]);
    assert_eq!(transport::Roster::node(&roster, &[2, 1]), Some(1));
    assert_eq!(transport::Roster::spki(&roster, 1), Some(vec![2, 1]));
    let address = raft_store::AddressBook::peer_address(&roster, NodeId(1));
    assert_eq!(address.as_deref(), Some("127.0.0.1:2001"));
    assert_eq!(transport::Roster::node(&roster, &[2, 2]), None);
    roster.introduce(&[two]);
    assert_eq!(transport::Roster::node(&roster, &[2, 2]), Some(2));
}
