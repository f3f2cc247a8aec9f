//! Handles the join channel, used by nodes that want to join and by members that this node does not
//! recognize yet.

use std::sync::Arc;

use model::{Member, view};
use model_types::NodeId;
use pipeline::Error;
use transport::{PeerCaller, PeerRejection};
use trust::{MemberStatement, OperatorsLink};

use super::admission::AdmissionHandler;
use super::verifier::{PayloadKind, ThrottledVerifier};
use crate::auto_bootstrap::{AutoAdmission, handle_greeting};
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::peer::client::{LEADER_RPC_TIMEOUT, LeaderLocation, PeerClient};
use crate::peer::discovery::AddressDiscovery;
use crate::protocol::{
    JoinRequest, JoinResponse, MemberRequest, MemberResponse, SignedDelegation, unexpected_response,
};

/// Limits the lists in a request from a peer that is not yet trusted: the number of member records,
/// and the number of signatures on one change of the operator keys.
const MAX_REQUEST_ITEMS: usize = 128;

#[derive(Clone, Debug)]
pub(crate) struct JoinHandler {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) peer_client: PeerClient,
    pub(crate) admissions: AdmissionHandler,
    pub(crate) auto_admission: AutoAdmission,
    pub(crate) discovery: AddressDiscovery,
    pub(crate) verifier: Arc<ThrottledVerifier>,
}

impl JoinHandler {
    /// Handles a request from a caller that proved its key in the TLS handshake. The caller may
    /// have become a member since its previous request.
    pub(crate) async fn handle(
        &self,
        from: PeerCaller,
        request: &[u8],
    ) -> Result<Vec<u8>, PeerRejection> {
        let spki = match from {
            PeerCaller::NonMember { spki } => spki,
            PeerCaller::Member(node) => {
                let peer = self.roster.peer(NodeId(node));
                let gone = || PeerRejection::Denied("this node was removed".into());
                peer.ok_or_else(gone)?.statement.identity
            }
        };
        let decoded =
            trust::decode(request).map_err(|error| PeerRejection::Invalid(error.to_string()))?;
        let response = match decoded {
            JoinRequest::Identify => self.identity_response(),
            JoinRequest::Format => self.format(),
            JoinRequest::Operators => self.operators_links(),
            JoinRequest::OperatorChanges(links) => self.accept_operator_changes(&spki, links).await,
            JoinRequest::Introduce(members) => self.accept_introduction(&spki, members).await,
            JoinRequest::Delegate(theirs) => self.exchange_delegates(theirs.as_deref()),
            JoinRequest::Process => JoinResponse::Process(self.discovery.process()),
            JoinRequest::Greet(greeting) => {
                handle_greeting(&self.auto_admission, &spki, &greeting)?
            }
            JoinRequest::Ask(_) => {
                JoinResponse::Refused("the node must run a newer release".into())
            }
            decoded @ (JoinRequest::Apply(_) | JoinRequest::Prove(_) | JoinRequest::Vouch(_)) => {
                match self.peer_client.leader() {
                    Ok(LeaderLocation::Local) => self.admissions.handle(&spki, decoded).await,
                    Ok(LeaderLocation::Remote(leader)) => self.relay(leader, &spki, request).await,
                    Err(error) => JoinResponse::Unavailable(error.to_string()),
                }
            }
        };
        Ok(trust::encode(&response))
    }

    fn identity_response(&self) -> JoinResponse {
        match self.handles.local.read(|view| view::member(view, self.handles.local.node_id())) {
            Ok(Some(member)) => JoinResponse::Identity {
                operators: self.roster.pinned().operators.clone(),
                member: Box::new(Member {
                    api_address: String::new(),
                    peer_address: String::new(),
                    zone: None,
                    ..member
                }),
            },
            Ok(None) => JoinResponse::Unavailable("this node does not know the cluster yet".into()),
            Err(error) => JoinResponse::Unavailable(error.to_string()),
        }
    }

    fn operators_links(&self) -> JoinResponse {
        match self.handles.local.read(|view| view::operators_links(view)) {
            Ok(links) => JoinResponse::Operators { links },
            Err(error) => JoinResponse::Unavailable(error.to_string()),
        }
    }

    fn format(&self) -> JoinResponse {
        match self.handles.local.read(|view| view::cluster(view)) {
            Ok(Some(cluster)) => JoinResponse::Format { current: cluster.format },
            Ok(None) => JoinResponse::Unavailable("this node does not know the cluster yet".into()),
            Err(error) => JoinResponse::Unavailable(error.to_string()),
        }
    }

    fn exchange_delegates(&self, theirs: Option<&SignedDelegation>) -> JoinResponse {
        let accepted =
            theirs.map_or(Ok(()), |it| self.roster.accept_delegation(it, self.handles.local.now()));
        match accepted {
            Ok(()) => JoinResponse::Delegate(self.roster.delegates().signed().map(Box::new)),
            Err(reason) => JoinResponse::Refused(reason.to_string()),
        }
    }

    async fn accept_operator_changes(
        &self,
        spki: &[u8],
        links: Vec<OperatorsLink>,
    ) -> JoinResponse {
        if links.iter().any(|link| link.signatures.len() > MAX_REQUEST_ITEMS) {
            return JoinResponse::Refused(format!(
                "an operator change must have at most {MAX_REQUEST_ITEMS} signatures"
            ));
        }
        let roster = Arc::clone(&self.roster);
        let follow = move || {
            roster.apply_operator_changes(&links);
            JoinResponse::Introduced
        };
        self.verifier.verify(spki, PayloadKind::Operators, follow).await
    }

    /// Handles a peer that this node does not know yet and that proves its membership by sending
    /// operator-signed member records. A peer known to have been removed is rejected, before any
    /// costly signature verification.
    async fn accept_introduction(&self, spki: &[u8], members: Vec<Member>) -> JoinResponse {
        let unsigned = || JoinResponse::Refused("no operator signed for this key".into());
        if members.len() > MAX_REQUEST_ITEMS {
            return JoinResponse::Refused(format!(
                "an introduction must have at most {MAX_REQUEST_ITEMS} members"
            ));
        }
        let names = |member: &&Member| {
            trust::decode::<MemberStatement>(&member.statement)
                .is_ok_and(|statement| statement.identity == spki)
        };
        let Some(named) = members.iter().find(names).cloned() else { return unsigned() };
        if self.roster.was_removed(named.node) {
            let node = model_types::NodeLabel::named(named.node.0, &named.name);
            return JoinResponse::Refused(format!("{node} was removed"));
        }
        if !self.roster.may_belong_to_cluster(named.node) {
            return JoinResponse::Refused(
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
            JoinResponse::Introduced
        };
        self.verifier.verify(spki, PayloadKind::Members, introduce).await
    }

    async fn relay(&self, leader: NodeId, spki: &[u8], request: &[u8]) -> JoinResponse {
        let message = MemberRequest::JoinRelay { spki: spki.to_vec(), request: request.to_vec() };
        let response = match self.peer_client.request(leader, message, LEADER_RPC_TIMEOUT).await {
            Ok(MemberResponse::Join(response)) => {
                trust::decode(&response).map_err(|error| Error::Internal(error.to_string()))
            }
            Ok(other) => Err(unexpected_response(&other)),
            Err(error) => Err(error),
        };
        response.unwrap_or_else(|error| JoinResponse::Unavailable(error.to_string()))
    }
}
