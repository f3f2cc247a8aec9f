//! Proves this node's membership to peers that do not know its key yet.
//!
//! A peer that was offline learns of new members from the Raft log, but it rejects the leader if
//! the leader is itself new. A rejected node therefore sends the members' operator-signed
//! admissions, which the peer can verify without trusting the sender.
//!
//! A node whose HSM is unavailable connects with an in-memory fallback (delegate) key, and sends
//! its identity key's signature over that key.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{Member, MembershipState, view};
use model_types::{NodeId, Time};
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transport::{Bytes, CallError, NotSent, Peers};
use trust::MemberStatement;
use wrapping::{Unwrapper, hsm_error};

use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::{Peer, Roster};
use crate::peer::delegates::DELEGATION_TTL;
use crate::peer::discovery::AddressDiscovery;
use crate::protocol::{Delegation, JoinRequest, JoinResponse, SignedDelegation};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often to contact peers while this node's HSM is down. The interval is short because the node
/// then authenticates with a fallback key, which peers reject until it has been sent to them.
const HSM_OUTAGE_POLL_INTERVAL: Duration = Duration::from_millis(250);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the identity key in the HSM re-signs the in-memory fallback key that authenticates
/// this node during HSM outages.
const DELEGATION_RENEWAL_INTERVAL: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(crate) struct Introducer {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    unwrapper: Unwrapper,
    discovery: AddressDiscovery,
    /// The peers that have been sent this node's fallback key during the current HSM outage.
    informed: Mutex<BTreeSet<NodeId>>,
}

impl Introducer {
    pub(crate) fn new(
        handles: Handles,
        peers: Peers,
        roster: Arc<Roster>,
        unwrapper: Unwrapper,
        discovery: AddressDiscovery,
    ) -> Self {
        Self { handles, peers, roster, unwrapper, discovery, informed: Mutex::default() }
    }

    pub(crate) async fn run(self) {
        let introducer = Arc::new(self);
        let mut health = introducer.unwrapper.slot().health();
        let mut signed_at = None::<Instant>;
        // Contact peers concurrently, so that an unresponsive one does not delay the others.
        let mut tasks = JoinSet::new();
        let mut in_flight = BTreeSet::new();
        loop {
            let is_healthy = introducer.unwrapper.is_healthy();
            if is_healthy {
                lock(&introducer.informed).clear();
            }
            if is_healthy && signed_at.is_none_or(|at| at.elapsed() >= DELEGATION_RENEWAL_INTERVAL)
            {
                match introducer.renew_delegation().await {
                    Ok(()) => signed_at = Some(Instant::now()),
                    Err(error) => {
                        tracing::debug!(%error, "failed to sign this node's delegate key");
                    }
                }
            }
            for (node, peer) in introducer.roster.peers() {
                if node != introducer.handles.local.node_id() && in_flight.insert(node) {
                    let introducer = Arc::clone(&introducer);
                    tasks.spawn(async move {
                        introducer.contact(node, &peer).await;
                        node
                    });
                }
            }
            let pause = tokio::time::sleep(if is_healthy {
                POLL_INTERVAL
            } else {
                HSM_OUTAGE_POLL_INTERVAL
            });
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    Ok(()) = health.changed() => break,
                    Some(Ok(node)) = tasks.join_next() => drop(in_flight.remove(&node)),
                }
            }
        }
    }

    /// Signs this node's in-memory fallback key with its identity key in the HSM, so that peers
    /// accept the fallback key during an HSM outage.
    async fn renew_delegation(&self) -> Result<(), Error> {
        let delegates = self.roster.delegates();
        let key = delegates.own_key().map_err(|error| Error::Internal(error.to_string()))?;
        let valid_until = Time(
            self.handles.local.now().0
                + u64::try_from(DELEGATION_TTL.as_millis()).unwrap_or(u64::MAX),
        );
        let delegation = Delegation {
            lineage: self.roster.lineage(),
            node: self.handles.local.node_id(),
            key: transport::Identity::spki(&key).to_vec(),
            until: valid_until,
        };
        let signature =
            self.unwrapper.slot().sign(delegation.to_sign()).await.map_err(hsm_error)?;
        delegates.set_own(key, SignedDelegation { delegation, signature });
        Ok(())
    }

    /// Announces this node's address to a peer, and sends proof of membership if the peer does not
    /// recognize this node. This also keeps a connection open for forwarding requests, in case an
    /// HSM failure later prevents new TLS handshakes.
    async fn contact(&self, node: NodeId, peer: &Peer) {
        let announcement = self.discovery.announce(node).await;
        // If this node reuses a removed member's HSM, an outdated peer mistakes it for that member.
        // The peer then answers RPCs but rejects log entries.
        let mistaken = announcement.is_ok() && self.reuses_removed_identity() && self.lags(node);
        let is_rejected = matches!(announcement, Err(CallError::NotSent(NotSent::NotAdmitted(_))));
        let has_unknown_key = matches!(announcement, Err(CallError::NotSent(NotSent::WrongKey(_))));
        // A follower that has a leader need not prove its membership to peers that reject it. They
        // will learn of it from the Raft log.
        let follows = self.handles.local.leader().is_some() && !self.handles.local.is_leader();
        // Each channel has its own connection, so a peer that answered over an old connection may
        // still reject a new one for Raft.
        let needs_fallback_key = !self.unwrapper.is_healthy()
            && (is_rejected || (announcement.is_ok() && !lock(&self.informed).contains(&node)));
        let result = if has_unknown_key || needs_fallback_key {
            self.exchange_delegates(&peer.peer_address)
                .await
                .map(|()| lock(&self.informed).extend([node]))
        } else if !follows && (is_rejected || mistaken) {
            self.introduce(node, &peer.statement.identity, &peer.peer_address).await
        } else {
            Ok(())
        };
        if let Err(error) = result {
            tracing::debug!(%node, %error, "failed to introduce this node to a peer");
        }
    }

    /// Exchanges with a peer the signed public keys that each node falls back to during an HSM
    /// outage. The peer need not be authenticated, because a signed public key is useless without
    /// its private key.
    async fn exchange_delegates(&self, address: &str) -> Result<(), Error> {
        let own = self.roster.delegates().signed().map(Box::new);
        let response = self.call(address, &JoinRequest::Delegate(own)).await?;
        let JoinResponse::Delegate(theirs) = &response else {
            return Err(Error::Internal(format!("{response:?}")));
        };
        theirs.as_ref().map_or(Ok(()), |theirs| {
            self.roster.accept_delegation(theirs, self.handles.local.now())
        })
    }

    async fn call(&self, address: &str, request: &JoinRequest) -> Result<JoinResponse, Error> {
        let deadline = Instant::now() + RPC_TIMEOUT;
        let failed = |error: CallError| Error::Internal(error.to_string());
        let server = self.peers.connect_for_join(address, deadline).await.map_err(failed)?;
        let request = Bytes::from(trust::encode(request));
        let response = server.call(request, deadline).await.map_err(failed)?;
        trust::decode(&response).map_err(|error| Error::Internal(error.to_string()))
    }

    /// Returns whether this node's identity key previously belonged to a member that has been
    /// removed.
    fn reuses_removed_identity(&self) -> bool {
        let Some(own) = self.roster.peer(self.handles.local.node_id()) else { return false };
        let before = |member: &Member| {
            member.standing == MembershipState::Removed
                && trust::decode::<MemberStatement>(&member.statement)
                    .is_ok_and(|statement| statement.identity == own.statement.identity)
        };
        let members = self.handles.local.read(|view| view::members(view));
        members.is_ok_and(|members| members.iter().any(before))
    }

    /// Returns whether the member is behind the commit index, or its progress is unknown.
    fn lags(&self, node: NodeId) -> bool {
        let status = self.handles.replica.status();
        let matched_index = status.replication.and_then(|matched| matched.get(&node).copied());
        matched_index.is_none_or(|matched_index| matched_index < status.commit_index)
    }

    async fn introduce(&self, node: NodeId, identity: &[u8], address: &str) -> Result<(), Error> {
        let deadline = Instant::now() + RPC_TIMEOUT;
        let failed = |error: CallError| Error::Internal(error.to_string());
        let server = self.peers.connect_for_join(address, deadline).await.map_err(failed)?;
        if server.server_spki != identity {
            let node = self.handles.local.node_label(node);
            return Err(Error::Internal(format!("{address} is not {node}")));
        }
        let (members, links) = self.handles.local.read(|view| {
            Ok::<_, Error>((view::present_members(view)?, view::operators_links(view)?))
        })?;
        if !links.is_empty() {
            let request = Bytes::from(trust::encode(&JoinRequest::OperatorChanges(links)));
            server.call(request, deadline).await.map_err(failed)?;
        }
        let request = Bytes::from(trust::encode(&JoinRequest::Introduce(members)));
        let response = server.call(request, deadline).await.map_err(failed)?;
        match trust::decode(&response) {
            Ok(JoinResponse::Introduced) => {
                tracing::info!(
                    node = node.0,
                    "introduced this node to a member that did not know it"
                );
                Ok(())
            }
            Ok(other) => Err(Error::Internal(format!("{other:?}"))),
            Err(error) => Err(Error::Internal(error.to_string())),
        }
    }
}
