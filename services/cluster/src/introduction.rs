//! A member whose key another does not know yet introduces itself.
//!
//! A node that was away learns of new members from the log, but the log comes from the leader, and
//! the leader may be one of them. So whoever is turned away brings the signed statements; they are
//! worth the same from anybody. A member whose slot is away proves a key in its memory, and brings what
//! its identity key signed for that one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Member, Standing, view};
use model_types::{NodeId, Time};
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transport::{Bytes, CallError, NotSent, Peers};
use trust::Statement;
use wrapping::{Unwrapper, unserved};

use crate::delegates::VALID;
use crate::handles::Handles;
use crate::protocol::{Delegation, JoinAnswer, JoinRequest, SignedDelegation};
use crate::roster::{Peer, Roster};
use crate::whereabouts::Whereabouts;

const LOOK: Duration = Duration::from_secs(2);
/// Who knows its other key is who answers it.
const LOOK_WITHOUT_SLOT: Duration = Duration::from_millis(250);
const CALL: Duration = Duration::from_secs(1);
/// How often the identity key signs for the key in memory.
const SIGN: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(crate) struct Introducer {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    unwrapper: Unwrapper,
    whereabouts: Whereabouts,
}

impl Introducer {
    pub(crate) fn new(
        handles: Handles,
        peers: Peers,
        roster: Arc<Roster>,
        unwrapper: Unwrapper,
        whereabouts: Whereabouts,
    ) -> Self {
        Self { handles, peers, roster, unwrapper, whereabouts }
    }

    pub(crate) async fn keep(self) {
        let introducer = Arc::new(self);
        let mut health = introducer.unwrapper.slot().health();
        let mut signed_at = None::<Instant>;
        // Who does not answer keeps nobody else waiting.
        let (mut meetings, mut met) = (JoinSet::new(), BTreeSet::new());
        loop {
            let is_healthy = introducer.unwrapper.is_healthy();
            if is_healthy && signed_at.is_none_or(|at| at.elapsed() >= SIGN) {
                match introducer.delegate().await {
                    Ok(()) => signed_at = Some(Instant::now()),
                    Err(error) => tracing::debug!(%error, "no key stands for this node's"),
                }
            }
            for (node, peer) in introducer.roster.peers() {
                if node != introducer.handles.local.node_id() && met.insert(node) {
                    let introducer = Arc::clone(&introducer);
                    meetings.spawn(async move {
                        introducer.meet(node, &peer).await;
                        node
                    });
                }
            }
            let pause = tokio::time::sleep(if is_healthy { LOOK } else { LOOK_WITHOUT_SLOT });
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    Ok(()) = health.changed() => break,
                    Some(Ok(node)) = meetings.join_next() => drop(met.remove(&node)),
                }
            }
        }
    }

    /// Has the identity key sign for the key in memory.
    async fn delegate(&self) -> Result<(), Error> {
        let delegates = self.roster.delegates();
        let key = delegates.own_key().map_err(|error| Error::Internal(error.to_string()))?;
        let until =
            Time(self.handles.local.now().0 + u64::try_from(VALID.as_millis()).unwrap_or(u64::MAX));
        let delegation = Delegation {
            lineage: self.roster.lineage(),
            node: self.handles.local.node_id(),
            key: transport::Identity::spki(&key).to_vec(),
            until,
        };
        let signature = self.unwrapper.slot().sign(delegation.to_sign()).await.map_err(unserved)?;
        delegates.hold(key, SignedDelegation { delegation, signature });
        Ok(())
    }

    /// Every member tells all others where it is, and so holds a connection on which a request can be forwarded
    /// when it can make no other.
    async fn meet(&self, node: NodeId, peer: &Peer) {
        let asked = self.whereabouts.tell(node).await;
        // Whoever does not know that this node took another's place, in its slot, takes it for that
        // one: it answers, and does not take the log.
        let mistaken = asked.is_ok() && self.is_in_anothers_slot() && self.lags(node);
        let turned_away = matches!(asked, Err(CallError::NotSent(NotSent::NotAdmitted(_))));
        let is_strange = matches!(asked, Err(CallError::NotSent(NotSent::WrongKey(_))));
        // Followers of a leader need nobody else to know them.
        let follows = self.handles.local.leader().is_some() && !self.handles.local.is_leader();
        let told = if is_strange || turned_away && !self.unwrapper.is_healthy() {
            self.exchange_delegates(&peer.peer_address).await
        } else if !follows && (turned_away || mistaken) {
            self.introduce(node, &peer.statement.identity, &peer.peer_address).await
        } else {
            Ok(())
        };
        if let Err(error) = told {
            tracing::debug!(%node, %error, "not introduced");
        }
    }

    /// Each of two members tells the other which key stands for its own. Who answers need not be known: the
    /// statements are worth nothing to anybody else.
    async fn exchange_delegates(&self, address: &str) -> Result<(), Error> {
        let own = self.roster.delegates().signed().map(Box::new);
        let answer = self.ask(address, &JoinRequest::Delegate(own)).await?;
        let JoinAnswer::Delegate(theirs) = &answer else {
            return Err(Error::Internal(format!("{answer:?}")));
        };
        theirs
            .as_ref()
            .map_or(Ok(()), |theirs| self.roster.believe(theirs, self.handles.local.now()))
    }

    async fn ask(&self, address: &str, request: &JoinRequest) -> Result<JoinAnswer, Error> {
        let deadline = Instant::now() + CALL;
        let failed = |error: CallError| Error::Internal(error.to_string());
        let server = self.peers.introduce(address, deadline).await.map_err(failed)?;
        let request = Bytes::from(trust::encode(request));
        let answer = server.call(request, deadline).await.map_err(failed)?;
        trust::decode(&answer).map_err(|error| Error::Internal(error.to_string()))
    }

    /// Whether the slot was that of a member that is removed by now.
    fn is_in_anothers_slot(&self) -> bool {
        let Some(own) = self.roster.peer(self.handles.local.node_id()) else { return false };
        let before = |member: &Member| {
            member.standing == Standing::Removed
                && trust::decode::<Statement>(&member.statement)
                    .is_ok_and(|statement| statement.identity == own.statement.identity)
        };
        let members = self.handles.local.read(|view| view::members(view));
        members.is_ok_and(|members| members.iter().any(before))
    }

    /// Whether a member is not known to have the log, as far as this node can tell.
    fn lags(&self, node: NodeId) -> bool {
        let status = self.handles.replica.status();
        let has = status.replication.and_then(|matched| matched.get(&node).copied());
        has.is_none_or(|has| has < status.commit_index)
    }

    async fn introduce(&self, node: NodeId, identity: &[u8], address: &str) -> Result<(), Error> {
        let deadline = Instant::now() + CALL;
        let failed = |error: CallError| Error::Internal(error.to_string());
        let server = self.peers.introduce(address, deadline).await.map_err(failed)?;
        if server.server_spki != identity {
            return Err(Error::Internal(format!("{address} is not node {node}")));
        }
        let (members, links) = self.handles.local.read(|view| {
            Ok::<_, Error>((view::present_members(view)?, view::operators_links(view)?))
        })?;
        if !links.is_empty() {
            let request = Bytes::from(trust::encode(&JoinRequest::Follow(links)));
            server.call(request, deadline).await.map_err(failed)?;
        }
        let request = Bytes::from(trust::encode(&JoinRequest::Introduce(members)));
        let answer = server.call(request, deadline).await.map_err(failed)?;
        match trust::decode(&answer) {
            Ok(JoinAnswer::Introduced) => {
                tracing::info!(node = node.0, "introduced to a member that was away");
                Ok(())
            }
            Ok(other) => Err(Error::Internal(format!("{other:?}"))),
            Err(error) => Err(Error::Internal(error.to_string())),
        }
    }
}
