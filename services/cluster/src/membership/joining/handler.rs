//! Handles the join channel, used by nodes that want to join and by members that this node does not
//! recognize yet.

use std::sync::Arc;

use model::{Member, view};
use model_types::NodeId;
use pipeline::Error;
use transport::{Caller, Refusal};
use trust::{OperatorsLink, Statement};

use super::admission::Admissions;
use super::verifier::{Brought, Verifier};
use crate::auto_bootstrap::{Unattended, greeted};
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::peer::client::{Leader, Messenger, PATIENCE};
use crate::peer::discovery::Whereabouts;
use crate::protocol::{JoinAnswer, JoinRequest, Message, Reply, SignedDelegation, unexpected};

/// The maximum number of members in an introduction, and of signatures on one operator change.
const BROUGHT_MAX: usize = 128;

#[derive(Clone, Debug)]
pub(crate) struct Reception {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) messenger: Messenger,
    pub(crate) admissions: Admissions,
    pub(crate) unattended: Unattended,
    pub(crate) whereabouts: Whereabouts,
    pub(crate) verifier: Arc<Verifier>,
}

impl Reception {
    /// Handles a request from a caller that proved its key in the TLS handshake. The caller may
    /// have become a member since its previous request.
    pub(crate) async fn answer(&self, from: Caller, request: &[u8]) -> Result<Vec<u8>, Refusal> {
        let spki = match from {
            Caller::Stranger { spki } => spki,
            Caller::Member(node) => {
                let peer = self.roster.peer(NodeId(node));
                let gone = || Refusal::Denied(format!("node {node} was removed"));
                peer.ok_or_else(gone)?.statement.identity
            }
        };
        let asked = trust::decode(request).map_err(|error| Refusal::Invalid(error.to_string()))?;
        let answer = match asked {
            JoinRequest::Who => self.presence(),
            JoinRequest::Format => self.format(),
            JoinRequest::Operators => self.operators_links(),
            JoinRequest::Follow(links) => self.follow(&spki, links).await,
            JoinRequest::Introduce(members) => self.meet(&spki, members).await,
            JoinRequest::Delegate(theirs) => self.exchange_delegates(theirs.as_deref()),
            JoinRequest::Process => JoinAnswer::Process(self.whereabouts.process()),
            JoinRequest::Greet(greeting) => greeted(&self.unattended, &spki, &greeting)?,
            asked @ (JoinRequest::Ask(_)
            | JoinRequest::Apply(_)
            | JoinRequest::Prove(_)
            | JoinRequest::Vouch(_)) => match self.messenger.leader() {
                Ok(Leader::Here) => self.admissions.answer(&spki, asked).await,
                Ok(Leader::There(leader)) => self.relay(leader, &spki, request).await,
                Err(error) => JoinAnswer::Unavailable(error.to_string()),
            },
        };
        Ok(trust::encode(&answer))
    }

    fn presence(&self) -> JoinAnswer {
        match self.handles.local.read(|view| view::member(view, self.handles.local.node_id())) {
            Ok(Some(member)) => JoinAnswer::Presence {
                operators: self.roster.pinned().operators.clone(),
                member: Box::new(Member {
                    api_address: String::new(),
                    peer_address: String::new(),
                    zone: None,
                    ..member
                }),
            },
            Ok(None) => JoinAnswer::Unavailable("this node does not know the cluster yet".into()),
            Err(broken) => JoinAnswer::Unavailable(broken.to_string()),
        }
    }

    fn operators_links(&self) -> JoinAnswer {
        match self.handles.local.read(|view| view::operators_links(view)) {
            Ok(links) => JoinAnswer::Operators { links },
            Err(broken) => JoinAnswer::Unavailable(broken.to_string()),
        }
    }

    fn format(&self) -> JoinAnswer {
        match self.handles.local.read(|view| view::cluster(view)) {
            Ok(Some(cluster)) => JoinAnswer::Format { current: cluster.format },
            Ok(None) => JoinAnswer::Unavailable("this node does not know the cluster yet".into()),
            Err(broken) => JoinAnswer::Unavailable(broken.to_string()),
        }
    }

    fn exchange_delegates(&self, theirs: Option<&SignedDelegation>) -> JoinAnswer {
        let believed =
            theirs.map_or(Ok(()), |it| self.roster.believe(it, self.handles.local.now()));
        match believed {
            Ok(()) => JoinAnswer::Delegate(self.roster.delegates().signed().map(Box::new)),
            Err(why) => JoinAnswer::Refused(why.to_string()),
        }
    }

    async fn follow(&self, spki: &[u8], links: Vec<OperatorsLink>) -> JoinAnswer {
        if links.iter().any(|link| link.signatures.len() > BROUGHT_MAX) {
            return JoinAnswer::Refused(format!(
                "an operator change must have at most {BROUGHT_MAX} signatures"
            ));
        }
        let roster = Arc::clone(&self.roster);
        let follow = move || {
            roster.follow(&links);
            JoinAnswer::Introduced
        };
        self.verifier.verify(spki, Brought::Operators, follow).await
    }

    /// Accepts operator-signed member records from an unknown peer, unless the local state shows
    /// that the peer was removed. The cheap state checks run before signature verification.
    async fn meet(&self, spki: &[u8], members: Vec<Member>) -> JoinAnswer {
        let unsigned = || JoinAnswer::Refused("no operator signed for this key".into());
        if members.len() > BROUGHT_MAX {
            return JoinAnswer::Refused(format!(
                "an introduction must have at most {BROUGHT_MAX} members"
            ));
        }
        let names = |member: &&Member| {
            trust::decode::<Statement>(&member.statement)
                .is_ok_and(|statement| statement.identity == spki)
        };
        let Some(named) = members.iter().find(names).cloned() else { return unsigned() };
        if self.roster.was_removed(named.node) {
            return JoinAnswer::Refused(format!("node {} was removed", named.node));
        }
        if !self.roster.may_be_ours(named.node) {
            return JoinAnswer::Refused(
                "this cluster has replaced yours: empty the node's data directory and join again"
                    .into(),
            );
        }
        let roster = Arc::clone(&self.roster);
        let introduce = move || {
            // Verify the sender's own record first, so that an untrusted caller can trigger only
            // one verification.
            if named.verified(&roster.pinned()).is_err() {
                return unsigned();
            }
            roster.introduce(&members);
            JoinAnswer::Introduced
        };
        self.verifier.verify(spki, Brought::Members, introduce).await
    }

    async fn relay(&self, leader: NodeId, spki: &[u8], request: &[u8]) -> JoinAnswer {
        let message = Message::JoinRelay { spki: spki.to_vec(), request: request.to_vec() };
        let answer = match self.messenger.ask(leader, message, PATIENCE).await {
            Ok(Reply::Join(answer)) => {
                trust::decode(&answer).map_err(|error| Error::Internal(error.to_string()))
            }
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(error),
        };
        answer.unwrap_or_else(|error| JoinAnswer::Unavailable(error.to_string()))
    }
}
