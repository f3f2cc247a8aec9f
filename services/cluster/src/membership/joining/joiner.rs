//! The joining node's side of the join protocol. It retries until it is admitted, and uses its join
//! token as the only trust anchor.
//!
//! Before sending the token to a server, it checks that the operators named in the token have
//! signed the key that the server proved in the TLS handshake.

use std::time::Duration;

use crypto::sign::GRANTED_MEMBER;
use hsm::{HsmError, NodeKeys, Slot};
use model::{ENROLMENT_FORMAT, FORMAT_OLDEST, Member};
use model_types::{ClusterId, NodeId};
use thiserror::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, Introduction, Peers, Refusal};
use trust::{Pinned, Statement, fingerprint};
use zeroize::Zeroizing;

use super::challenge;
use super::challenge::Asker;
use super::parsed_token::{Ticket, Unbelieved};
use crate::peer::identity::SlotIdentity;
use crate::protocol::{Admission, Apply, Ask, JoinAnswer, JoinRequest, Proof, Vouched};

const POLL: Duration = Duration::from_millis(500);
const CALL: Duration = Duration::from_secs(5);

/// The details with which a node asks to become a member.
#[derive(Clone, Debug)]
pub struct Newcomer {
    pub name: String,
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
pub enum Progress {
    /// No server has given a valid response yet. The node keeps retrying.
    Waiting { why: String },
    /// The request is waiting for an operator to check this fingerprint and approve it.
    Pending { node: NodeId, fingerprint: String },
}

/// The result of a successful join, which the node persists before it starts its replica.
#[derive(Clone, Debug)]
pub struct Admitted {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub pinned: Pinned,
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
    Refused(String),
    #[error("not admitted in time: {0}")]
    Deadline(String),
}

/// Requests membership until the node is admitted or rejected, or the deadline passes. `addresses`
/// are the peer addresses of existing members.
pub async fn join(
    slot: &Slot,
    token: &str,
    addresses: &[String],
    me: &Newcomer,
    deadline: Instant,
    mut progress: impl FnMut(Progress),
) -> Result<Admitted, JoinError> {
    let ticket = Ticket::parse(token).ok_or(JoinError::Token)?;
    let keys = slot.node_keys(&me.name).await?;
    let peers = stranger(slot, &keys, transport::Options::default())?;
    let asking = Asking { slot, ticket, token, keys, me };
    let mut told = None;
    let mut why = "no address was given".to_owned();
    loop {
        for address in addresses {
            let now = match asking.ask(&peers, address).await {
                Ok(Heard::Admitted(admitted)) => return Ok(*admitted),
                Ok(Heard::Refused(why)) => return Err(JoinError::Refused(why)),
                Ok(Heard::Pending(node)) => {
                    let fingerprint =
                        fingerprint(&asking.keys.enrolment_spki, &asking.keys.identity_spki);
                    why = format!("node {node} awaits an operator's signature");
                    Progress::Pending { node, fingerprint }
                }
                Err(failed) => {
                    why = format!("{address}: {failed}");
                    Progress::Waiting { why: why.clone() }
                }
            };
            let pending = matches!(now, Progress::Pending { .. });
            if told.as_ref() != Some(&now) {
                progress(now.clone());
                told = Some(now);
            }
            if pending {
                break;
            }
        }
        if Instant::now() + POLL >= deadline {
            return Err(JoinError::Deadline(why));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Creates the peer transport for a node that has no cluster yet, and so has no trusted peers.
pub fn stranger(
    slot: &Slot,
    keys: &NodeKeys,
    options: transport::Options,
) -> Result<Peers, transport::SetupError> {
    let identity = SlotIdentity::new(slot.clone(), keys.identity_spki.clone());
    Peers::new(std::sync::Arc::new(identity), std::sync::Arc::new(Nobody), options)
}

struct Asking<'a> {
    slot: &'a Slot,
    ticket: Ticket,
    token: &'a str,
    keys: NodeKeys,
    me: &'a Newcomer,
}

enum Heard {
    Pending(NodeId),
    Admitted(Box<Admitted>),
    Refused(String),
}

/// Why a join attempt through one server failed. Another server may succeed.
#[derive(Debug, Error)]
enum Doubt {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("its response is malformed")]
    Malformed,
    #[error(transparent)]
    Unbelieved(#[from] Unbelieved),
    #[error("it sent an unexpected response")]
    Unexpected,
    #[error("{0}")]
    Unavailable(String),
    #[error("this slot does not answer the leader's challenge: {0}")]
    Slot(#[from] HsmError),
}

impl Asking<'_> {
    async fn ask(&self, peers: &Peers, address: &str) -> Result<Heard, Doubt> {
        let deadline = Instant::now() + CALL;
        let server = peers.introduce(address, deadline).await?;
        let who = tell(&server, &JoinRequest::Who, deadline).await?;
        let JoinAnswer::Presence { operators, member } = who else { return Err(Doubt::Unexpected) };
        let current = self.format(&server, deadline).await?;
        if let Err(newer) = model::readable(current, self.me.format_max) {
            return Ok(Heard::Refused(newer.to_string()));
        }
        let links = if current < ENROLMENT_FORMAT {
            Vec::new()
        } else {
            let changes = tell(&server, &JoinRequest::Operators, deadline).await?;
            let JoinAnswer::Operators { links } = changes else { return Err(Doubt::Unexpected) };
            links
        };
        let pinned = self.ticket.pins(&operators, &links)?;
        Ticket::believe(&pinned, &member, &server.server_spki)?;
        // The server is now authenticated, so it is safe to send the join token.
        let request = if current < ENROLMENT_FORMAT {
            JoinRequest::Ask(Box::new(self.question()))
        } else {
            JoinRequest::Apply(Box::new(self.application()))
        };
        let mut answer = tell(&server, &request, deadline).await?;
        if let JoinAnswer::Challenge(challenge) = answer {
            let sealed = challenge::answer(self.slot, &challenge, &self.asker()).await?;
            let (apply, challenge) = (self.application(), challenge.id);
            let request = JoinRequest::Prove(Box::new(Proof { apply, challenge, sealed }));
            answer = tell(&server, &request, deadline).await?;
        }
        if let JoinAnswer::Grantable { statement, grant } = answer {
            self.is_mine(&pinned, &statement)?;
            pinned.verify_grant(&grant).map_err(Unbelieved::from)?;
            let Some(key) = &self.ticket.key else { return Ok(Heard::Pending(statement.node)) };
            let signature = key.sign(GRANTED_MEMBER, &statement.to_bytes()).to_vec();
            let apply = self.application();
            let request = JoinRequest::Vouch(Box::new(Vouched { apply, signature }));
            answer = tell(&server, &request, deadline).await?;
        }
        match answer {
            JoinAnswer::Pending { statement } => {
                self.is_mine(&pinned, &statement)?;
                Ok(Heard::Pending(statement.node))
            }
            JoinAnswer::Admitted(admission) => {
                self.accept(pinned, *admission).map(|admitted| Heard::Admitted(Box::new(admitted)))
            }
            JoinAnswer::Refused(why) => Ok(Heard::Refused(why)),
            JoinAnswer::Presence { .. }
            | JoinAnswer::Introduced
            | JoinAnswer::Unavailable(_)
            | JoinAnswer::Format { .. }
            | JoinAnswer::Challenge(_)
            | JoinAnswer::Operators { .. }
            | JoinAnswer::Greeted(_)
            | JoinAnswer::Delegate(_)
            | JoinAnswer::Process(_)
            | JoinAnswer::Grantable { .. } => Err(Doubt::Unexpected),
        }
    }

    fn question(&self) -> Ask {
        Ask {
            token: self.ticket.shown(self.token),
            name: self.me.name.clone(),
            enrolment: self.keys.enrolment_spki.clone(),
            identity: self.keys.identity_spki.clone(),
            api_address: self.me.api_address.clone(),
            peer_address: self.me.peer_address.clone(),
            zone: self.me.zone.clone(),
        }
    }

    fn application(&self) -> Apply {
        Apply { ask: self.question(), replace: self.me.replace }
    }

    fn asker(&self) -> Asker<'_> {
        Asker {
            lineage: self.ticket.lineage,
            name: &self.me.name,
            enrolment: &self.keys.enrolment_spki,
            identity: &self.keys.identity_spki,
        }
    }

    /// Queries the cluster's state format. A server that does not recognize the query supports only
    /// the oldest format.
    async fn format(&self, server: &Introduction, deadline: Instant) -> Result<u16, Doubt> {
        match tell(server, &JoinRequest::Format, deadline).await {
            Err(Doubt::Call(CallError::Refused(Refusal::Invalid(_)))) => Ok(FORMAT_OLDEST),
            answer => {
                let JoinAnswer::Format { current } = answer? else { return Err(Doubt::Unexpected) };
                Ok(current)
            }
        }
    }

    fn accept(&self, pinned: Pinned, admission: Admission) -> Result<Admitted, Doubt> {
        let Admission { cluster, node, members, authority_pem } = admission;
        let own = members
            .iter()
            .find(|member| member.node == node)
            .ok_or(Unbelieved::Foreign("this node is not among its members"))?;
        self.is_mine(&pinned, &own.verified(&pinned).map_err(Unbelieved::from)?)?;
        let believed = |member: &Member| member.verified(&pinned).is_ok();
        let members = members.into_iter().filter(believed).collect();
        Ok(Admitted { cluster, node, pinned, members, authority_pem })
    }

    /// Checks that a member statement has the expected lineage and this node's name and keys.
    fn is_mine(&self, pinned: &Pinned, statement: &Statement) -> Result<(), Unbelieved> {
        let same = statement.lineage == pinned.lineage
            && statement.name == self.me.name
            && statement.enrolment == self.keys.enrolment_spki
            && statement.identity == self.keys.identity_spki;
        if same { Ok(()) } else { Err(Unbelieved::Foreign("its statement is not about this node")) }
    }
}

/// Sends a request to a server, and turns an `Unavailable` response into an error.
async fn tell(
    server: &Introduction,
    request: &JoinRequest,
    deadline: Instant,
) -> Result<JoinAnswer, Doubt> {
    let bytes = Zeroizing::new(trust::encode(request));
    let answer = server.call(Bytes::copy_from_slice(&bytes), deadline).await?;
    let answer = trust::decode(&answer).map_err(|_| Doubt::Malformed)?;
    if let JoinAnswer::Unavailable(why) = answer {
        Err(Doubt::Unavailable(why))
    } else {
        Ok(answer)
    }
}

/// An empty set of trusted peers, for a node that has not joined yet.
#[derive(Debug)]
struct Nobody;

impl transport::Roster for Nobody {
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
    fn an_admission_is_taken_only_for_what_was_asked() {
        let (keys, pinned) = operators(1, 1);
        let me = Newcomer {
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
        let dir = tempfile::tempdir().unwrap();
        let token = hsm::TokenConfig::Embedded {
            path: dir.path().join("token"),
            pin: secrecy::SecretString::from("1234"),
        };
        let slot = Slot::open(token, hsm::Options::default()).unwrap();
        let token = format!("sj.{}.c2VjcmV0{}", TokenId([3; 16]), token_tail(&pinned));
        let ticket = Ticket::parse(&token).unwrap();
        let asking = Asking { slot: &slot, ticket, token: "", keys: node_keys, me: &me };
        let admission = |own: Member| Admission {
            cluster: ClusterId([1; 16]),
            node: NodeId(2),
            members: vec![member(&statement(1), &[&keys[0]]), own],
            authority_pem: String::new(),
        };
        let taken = |own| asking.accept(pinned.clone(), admission(own)).is_ok();
        assert!(taken(member(&mine, &[&keys[0]])));
        assert!(!taken(member(&mine, &[])), "nobody signed");
        let swapped = Statement { enrolment: vec![9], ..mine.clone() };
        assert!(!taken(member(&swapped, &[&keys[0]])), "the enrolment key was swapped");
        assert!(!taken(member(&statement(3), &[&keys[0]])), "it is about another node");
    }
}
