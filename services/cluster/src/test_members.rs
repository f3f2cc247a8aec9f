//! Test helpers that build operator keys and signed member records.

use crypto::sign::{MEMBER, OperatorKey};
use model::{Member, MembershipState};
use model_types::{Lineage, MemberRole, NodeId, Time};
use trust::{MemberStatement, Operators, Signature, TrustRoot};

use crate::protocol::{NodeStatus, Phase, Role};
use crate::status::poller::NodeView;

pub(crate) const LINEAGE: Lineage = Lineage([7; 16]);

pub(crate) fn operators(count: usize, threshold: u16) -> (Vec<OperatorKey>, TrustRoot) {
    let keys: Vec<_> = (0..count).map(|_| OperatorKey::generate().unwrap()).collect();
    let operators = Operators { keys: keys.iter().map(|key| key.public().0).collect(), threshold };
    (keys, TrustRoot::initial(LINEAGE, operators))
}

pub(crate) fn statement(node: u64) -> MemberStatement {
    MemberStatement {
        lineage: LINEAGE,
        node: NodeId(node),
        name: format!("n{node}"),
        enrolment: vec![1, u8::try_from(node).unwrap()],
        identity: vec![2, u8::try_from(node).unwrap()],
    }
}

pub(crate) fn member(statement: &MemberStatement, signers: &[&OperatorKey]) -> Member {
    let bytes = statement.to_bytes();
    let sign = |key: &&OperatorKey| Signature {
        by: key.public().0,
        bytes: key.sign(MEMBER, &bytes).to_vec(),
    };
    Member {
        node: statement.node,
        name: statement.name.clone(),
        signatures: signers.iter().map(sign).collect(),
        statement: bytes,
        api_address: format!("127.0.0.1:{}", 1000 + statement.node.0),
        peer_address: format!("127.0.0.1:{}", 2000 + statement.node.0),
        zone: None,
        role: MemberRole::Voter,
        standing: MembershipState::Admitted,
        joined_at: Time(0),
    }
}

/// Returns the leader's view of `member` as a healthy Raft voter that holds the active KEK.
pub(crate) fn node_view(member: &Member) -> NodeView {
    let status = NodeStatus {
        phase: Phase::Serving,
        role: Role::Follower,
        hsm_kind: String::new(),
        hsm_healthy: true,
        hsm_reason: None,
        hsm_profile: String::new(),
        applied_index: 0,
        digest_index: 0,
        digest: String::new(),
        version: String::new(),
        fit: true,
    };
    NodeView {
        node: member.node,
        name: member.name.clone(),
        api_address: member.api_address.clone(),
        peer_address: member.peer_address.clone(),
        zone: member.zone.clone(),
        standing: member.standing,
        role: member.role,
        votes: true,
        acknowledged: true,
        status: Some(status),
        silence: None,
        heard_at: None,
        lag: Some(0),
        storage: None,
    }
}
