//! The joining node's side of the join protocol. It retries until it is admitted, and uses its join
//! token as the only trust anchor.
//!
//! Before sending the token to a server, it checks that the operators named in the token have
//! signed the key that the server proved in the TLS handshake.

use std::time::Duration;

use crypto::sign::GRANTED_MEMBER;
use hsm::{HsmError, NodeKeys, Slot};
use model::Member;
use model_types::{ClusterId, NodeId};
use thiserror::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, JoinConnection, Peers};
use trust::{MemberStatement, TrustRoot, fingerprint};
use zeroize::Zeroizing;

use super::challenge;
use super::challenge::JoinerIdentity;
use super::parsed_token::{ParsedJoinToken, UntrustedServer};
use crate::peer::identity::SlotIdentity;
use crate::protocol::{
    Admission, ApplyRequest, ChallengeResponse, GrantSignature, JoinDetails, JoinRequest,
    JoinResponse,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// The details with which a node asks to become a member.
#[derive(Clone, Debug)]
pub struct JoiningNode {
    pub name: String,
    /// Empty for an arbiter.
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The newest state format that the node supports.
    pub format_max: u16,
    /// Whether to replace the member with the same name, whose HSM was lost. Not needed if the node
    /// still has that member's HSM and lost only its data.
    pub replace: bool,
}

/// Progress reported to the user while a node waits to join.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinProgress {
    /// No server has given a valid response yet. The node keeps retrying.
    Waiting { reason: String },
    /// The request is waiting for an operator to check this fingerprint and approve it.
    Pending { node: NodeId, fingerprint: String },
}

/// The result of a successful join, which the node persists before it starts its replica.
#[derive(Clone, Debug)]
pub struct AdmittedNode {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub pinned: TrustRoot,
    /// The members whose operator signatures were verified. They are the node's initial trusted
    /// peers.
    pub members: Vec<Member>,
    pub authority_pem: String,
}

/// Why a node failed to join a cluster.
#[derive(Debug, Error)]
pub enum JoinError {
    #[error("the join token is malformed")]
    Token,
    #[error("HSM slot error: {0}")]
    Slot(#[from] HsmError),
    #[error("cannot set up the peer transport: {0}")]
    Peers(#[from] transport::SetupError),
    #[error("the cluster refuses: {0}")]
    Rejected(String),
    #[error("not admitted in time: {0}")]
    Deadline(String),
}

/// Requests membership until the node is admitted or rejected, or the deadline passes. `addresses`
/// are the peer addresses of existing members.
pub async fn join(
    slot: &Slot,
    token: &str,
    addresses: &[String],
    me: &JoiningNode,
    deadline: Instant,
    mut progress: impl FnMut(JoinProgress),
) -> Result<AdmittedNode, JoinError> {
    let parsed_token = ParsedJoinToken::parse(token).ok_or(JoinError::Token)?;
    let mut keys = slot.node_keys(&me.name).await?;
    if me.api_address.is_empty() {
        // An arbiter offers no key to which a KEK could be wrapped.
        keys.enrolment_spki.clear();
    }
    let peers = non_member_transport(slot, &keys, transport::Options::default())?;
    let client = JoinClient { slot, parsed_token, token, keys, me };
    let mut last_reported = None;
    let mut reason = "no address was given".to_owned();
    loop {
        for address in addresses {
            let now = match client.attempt(&peers, address).await {
                Ok(AttemptOutcome::Admitted(admitted)) => return Ok(*admitted),
                Ok(AttemptOutcome::Rejected(reason)) => return Err(JoinError::Rejected(reason)),
                Ok(AttemptOutcome::Pending(node)) => {
                    let fingerprint =
                        fingerprint(&client.keys.enrolment_spki, &client.keys.identity_spki);
                    reason = "this node awaits an operator's signature".into();
                    JoinProgress::Pending { node, fingerprint }
                }
                Err(failed) => {
                    reason = format!("{address}: {failed}");
                    JoinProgress::Waiting { reason: reason.clone() }
                }
            };
            let pending = matches!(now, JoinProgress::Pending { .. });
            if last_reported.as_ref() != Some(&now) {
                progress(now.clone());
                last_reported = Some(now);
            }
            if pending {
                break;
            }
        }
        if Instant::now() + POLL_INTERVAL >= deadline {
            return Err(JoinError::Deadline(reason));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Creates the peer transport for a node that has no cluster yet, and so has no trusted peers.
pub fn non_member_transport(
    slot: &Slot,
    keys: &NodeKeys,
    options: transport::Options,
) -> Result<Peers, transport::SetupError> {
    let identity = SlotIdentity::new(slot.clone(), keys.identity_spki.clone());
    Peers::new(std::sync::Arc::new(identity), std::sync::Arc::new(EmptyRoster), options)
}

struct JoinClient<'a> {
    slot: &'a Slot,
    parsed_token: ParsedJoinToken,
    token: &'a str,
    keys: NodeKeys,
    me: &'a JoiningNode,
}

enum AttemptOutcome {
    Pending(NodeId),
    Admitted(Box<AdmittedNode>),
    Rejected(String),
}

/// Why a join attempt through one server failed. Another server may succeed.
#[derive(Debug, Error)]
enum AttemptError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("its response is malformed")]
    Malformed,
    #[error(transparent)]
    Untrusted(#[from] UntrustedServer),
    #[error("it sent an unexpected response")]
    Unexpected,
    #[error("{0}")]
    Unavailable(String),
    #[error("this slot does not answer the leader's challenge: {0}")]
    Slot(#[from] HsmError),
}

impl JoinClient<'_> {
    async fn attempt(&self, peers: &Peers, address: &str) -> Result<AttemptOutcome, AttemptError> {
        let deadline = Instant::now() + RPC_TIMEOUT;
        let server = peers.connect_for_join(address, deadline).await?;
        let identity_response = send_request(&server, &JoinRequest::Identify, deadline).await?;
        let JoinResponse::Identity { operators, member } = identity_response else {
            return Err(AttemptError::Unexpected);
        };
        let format = send_request(&server, &JoinRequest::Format, deadline).await?;
        let JoinResponse::Format { current } = format else {
            return Err(AttemptError::Unexpected);
        };
        if let Err(newer) = model::check_format_supported(current, self.me.format_max) {
            return Ok(AttemptOutcome::Rejected(newer.to_string()));
        }
        if let Some(reason) = crate::upgrade::join_refusal(current) {
            return Ok(AttemptOutcome::Rejected(reason));
        }
        let changes = send_request(&server, &JoinRequest::Operators, deadline).await?;
        let JoinResponse::Operators { links } = changes else {
            return Err(AttemptError::Unexpected);
        };
        let pinned = self.parsed_token.resolve_operators(&operators, &links)?;
        ParsedJoinToken::verify_server(&pinned, &member, &server.server_spki)?;
        // The server is now authenticated, so it is safe to send the join token.
        let request = JoinRequest::Apply(Box::new(self.application()));
        let mut response = send_request(&server, &request, deadline).await?;
        if let JoinResponse::Challenge(challenge) = response {
            let sealed = challenge::respond(self.slot, &challenge, &self.identity()).await?;
            let apply = self.application();
            let challenge = challenge.id;
            let request =
                JoinRequest::Prove(Box::new(ChallengeResponse { apply, challenge, sealed }));
            response = send_request(&server, &request, deadline).await?;
        }
        if let JoinResponse::Grantable { statement, grant } = response {
            self.check_own_statement(&pinned, &statement)?;
            pinned.verify_grant(&grant).map_err(UntrustedServer::from)?;
            let Some(key) = &self.parsed_token.key else {
                return Ok(AttemptOutcome::Pending(statement.node));
            };
            let signature = key.sign(GRANTED_MEMBER, &statement.to_bytes()).to_vec();
            let apply = self.application();
            let request = JoinRequest::Vouch(Box::new(GrantSignature { apply, signature }));
            response = send_request(&server, &request, deadline).await?;
        }
        match response {
            JoinResponse::Pending { statement } => {
                self.check_own_statement(&pinned, &statement)?;
                Ok(AttemptOutcome::Pending(statement.node))
            }
            JoinResponse::Admitted(admission) => self
                .accept(pinned, *admission)
                .map(|admitted| AttemptOutcome::Admitted(Box::new(admitted))),
            JoinResponse::Refused(reason) => Ok(AttemptOutcome::Rejected(reason)),
            JoinResponse::Identity { .. }
            | JoinResponse::Introduced
            | JoinResponse::Unavailable(_)
            | JoinResponse::Format { .. }
            | JoinResponse::Challenge(_)
            | JoinResponse::Operators { .. }
            | JoinResponse::Greeted(_)
            | JoinResponse::Delegate(_)
            | JoinResponse::Process(_)
            | JoinResponse::Grantable { .. } => Err(AttemptError::Unexpected),
        }
    }

    fn details(&self) -> JoinDetails {
        JoinDetails {
            token: self.parsed_token.without_private_key(self.token),
            name: self.me.name.clone(),
            enrolment: self.keys.enrolment_spki.clone(),
            identity: self.keys.identity_spki.clone(),
            api_address: self.me.api_address.clone(),
            peer_address: self.me.peer_address.clone(),
            zone: self.me.zone.clone(),
        }
    }

    fn application(&self) -> ApplyRequest {
        ApplyRequest { ask: self.details(), replace: self.me.replace }
    }

    fn identity(&self) -> JoinerIdentity<'_> {
        JoinerIdentity {
            lineage: self.parsed_token.lineage,
            name: &self.me.name,
            enrolment: &self.keys.enrolment_spki,
            identity: &self.keys.identity_spki,
        }
    }

    fn accept(
        &self,
        pinned: TrustRoot,
        admission: Admission,
    ) -> Result<AdmittedNode, AttemptError> {
        let Admission { cluster, node, members, authority_pem } = admission;
        let own = members
            .iter()
            .find(|member| member.node == node)
            .ok_or(UntrustedServer::Foreign("this node is not among its members"))?;
        self.check_own_statement(&pinned, &own.verified(&pinned).map_err(UntrustedServer::from)?)?;
        let is_verified = |member: &Member| member.verified(&pinned).is_ok();
        let members = members.into_iter().filter(is_verified).collect();
        Ok(AdmittedNode { cluster, node, pinned, members, authority_pem })
    }

    /// Checks that the description of the new member, as returned by the server, names the expected
    /// cluster and has this node's name and public keys.
    fn check_own_statement(
        &self,
        pinned: &TrustRoot,
        statement: &MemberStatement,
    ) -> Result<(), UntrustedServer> {
        let same = statement.lineage == pinned.lineage
            && statement.name == self.me.name
            && statement.enrolment == self.keys.enrolment_spki
            && statement.identity == self.keys.identity_spki;
        if same {
            Ok(())
        } else {
            Err(UntrustedServer::Foreign("its statement is not about this node"))
        }
    }
}

/// Sends a request to a server, and turns an `Unavailable` response into an error.
async fn send_request(
    server: &JoinConnection,
    request: &JoinRequest,
    deadline: Instant,
) -> Result<JoinResponse, AttemptError> {
    let bytes = Zeroizing::new(trust::encode(request));
    let response = server.call(Bytes::copy_from_slice(&bytes), deadline).await?;
    let response = trust::decode(&response).map_err(|_| AttemptError::Malformed)?;
    if let JoinResponse::Unavailable(reason) = response {
        Err(AttemptError::Unavailable(reason))
    } else {
        Ok(response)
    }
}

/// An empty set of trusted peers, for a node that has not joined yet.
#[derive(Debug)]
struct EmptyRoster;

impl transport::Roster for EmptyRoster {
    fn node(&self, _: &[u8]) -> Option<transport::NodeId> {
        None
    }

    fn spki(&self, _: transport::NodeId) -> Option<Vec<u8>> {
        None
    }
}

#[cfg(test)]
mod tests {
    use model_types::TokenId;

    use super::super::parsed_token::token_tail;
    use super::*;
    use crate::test_members::{member, operators, statement};

    #[test]
    fn admission_must_match_the_request() {
        let (keys, pinned) = operators(1, 1);
        let me = JoiningNode {
            name: "n2".into(),
            api_address: String::new(),
            peer_address: String::new(),
            zone: None,
            format_max: model::FORMAT,
            replace: false,
        };
        let mine = statement(2);
        let node_keys = NodeKeys {
            enrolment_spki: mine.enrolment.clone(),
            identity_spki: mine.identity.clone(),
        };
        let slot = hsm::testing::in_memory(hsm::PoolOptions::default());
        let token = format!("sj.{}.c2VjcmV0{}", TokenId([3; 16]), token_tail(&pinned));
        let parsed_token = ParsedJoinToken::parse(&token).unwrap();
        let client = JoinClient { slot: &slot, parsed_token, token: "", keys: node_keys, me: &me };
        let admission = |own: Member| Admission {
            cluster: ClusterId([1; 16]),
            node: NodeId(2),
            members: vec![member(&statement(1), &[&keys[0]]), own],
            authority_pem: String::new(),
        };
        let is_accepted = |own| client.accept(pinned.clone(), admission(own)).is_ok();
        assert!(is_accepted(member(&mine, &[&keys[0]])));
        assert!(!is_accepted(member(&mine, &[])), "no operator signature");
        let swapped = MemberStatement { enrolment: vec![9], ..mine.clone() };
        assert!(!is_accepted(member(&swapped, &[&keys[0]])), "the enrolment key was swapped");
        assert!(!is_accepted(member(&statement(3), &[&keys[0]])), "the record is for another node");
    }
}
