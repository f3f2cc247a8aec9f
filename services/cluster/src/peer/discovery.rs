//! Address discovery: members announce their peer addresses to each other and verify the
//! announcements.

mod reachability;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, Peers, Refusal};

use self::reachability::Reachability;
use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;
use crate::peer::client::Messenger;
use crate::peer::locations::{Found, judge};
use crate::protocol::{Errand, Here, JoinAnswer, JoinRequest, Located, Message, ProcessId};
use crate::status::condition::{Condition, Setting};

/// The timeout for probing an address, including the connection and TLS handshake.
const LOOK: Duration = Duration::from_secs(1);
/// The timeout for an address announcement. It is longer than a probe, because the receiver probes
/// the address before it responds.
const TELL: Duration = Duration::from_millis(2500);

#[derive(Clone, Debug)]
pub(crate) struct Whereabouts {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    messenger: Messenger,
    condition: Condition,
    process: ProcessId,
    reachability: Arc<Mutex<Reachability>>,
}

impl Whereabouts {
    pub(crate) fn new(
        handles: Handles,
        peers: Peers,
        roster: Arc<Roster>,
        messenger: Messenger,
        condition: Condition,
    ) -> Self {
        // If the RNG fails, the start time is the best available way to distinguish two processes.
        let started = || u128::from(handles.local.now().0).to_be_bytes();
        let process = handles.local.seams().id().unwrap_or_else(|_| started());
        let reachability =
            Arc::new(Mutex::new(Reachability::new(&handles.local.node().peer_address)));
        Self { handles, peers, roster, messenger, condition, process, reachability }
    }

    /// Announces this node's address to `node`, and records whether that member could reach it.
    pub(crate) async fn tell(&self, node: NodeId) -> Result<(), CallError> {
        let peer_address = self.handles.local.node().peer_address.clone();
        let here = Here { node: self.handles.local.node_id(), process: self.process, peer_address };
        let told = self.messenger.errand_within(node, &Errand::Locate(here), TELL).await;
        let located = match told {
            Ok(located) => located,
            // Releases before state format 4 do not support this RPC and accept any address
            // unverified.
            Err(CallError::Refused(Refusal::Invalid(_))) => {
                self.messenger.call(node, &Message::Clock, LOOK).await?;
                Located::Reached
            }
            Err(error) => return Err(error),
        };
        self.take_in(node, located);
        Ok(())
    }

    fn take_in(&self, by: NodeId, located: Located) {
        let mut reachability = lock(&self.reachability);
        match located {
            Located::Reached => {
                self.roster.locations().confirm_own();
                reachability.record_success(by);
            }
            Located::NotReached => reachability.record_failure(by),
            Located::Copy => self.condition.stand_aside(by),
        }
        let warning = reachability.warning();
        self.condition.warnings().tell(Setting::PeerAddress, warning.map_or(Ok(()), Err));
    }

    /// Handles another member's address announcement by probing the address.
    pub(crate) async fn look(&self, from: NodeId, here: Here) -> Result<Located, Error> {
        // The IDs differ if the sender reuses a removed member's HSM and this node has not learned
        // of the replacement yet.
        let is_mistaken = here.node != from;
        if is_mistaken || self.roster.locations().knows(from, &here) {
            return Ok(Located::Reached);
        }
        let located = self.locate(from, Some(here.process), &here.peer_address).await?;
        if located == Located::Reached {
            self.roster.locate(from, here);
        }
        Ok(located)
    }

    /// Checks that a member is reachable at its new address before the leader commits that address.
    pub(crate) async fn check(&self, node: NodeId, address: &str) -> Result<(), Error> {
        let known = self.roster.peer(node).map(|peer| peer.peer_address);
        if node == self.handles.local.node_id() || known.as_deref() == Some(address) {
            return Ok(());
        }
        match self.locate(node, None, address).await? {
            Located::Reached => Ok(()),
            Located::NotReached | Located::Copy => {
                Err(Error::WrongState(format!("node {node} is not reached at {address}").into()))
            }
        }
    }

    async fn locate(
        &self,
        node: NodeId,
        process: Option<ProcessId>,
        address: &str,
    ) -> Result<Located, Error> {
        let gone = || Error::NotFound(format!("node {node}").into());
        let known = self.roster.peer(node).ok_or_else(gone)?.peer_address;
        let (at_known, at_told) = if known == address {
            let found = self.find(node, address).await;
            (found, found)
        } else {
            tokio::join!(self.find(node, &known), self.find(node, address))
        };
        let located = judge(process, at_known, at_told);
        tracing::info!(%node, known, address, ?located, "checked a member's announced address");
        Ok(located)
    }

    pub(crate) async fn reaches(&self, node: NodeId, address: &str) -> bool {
        self.find(node, address).await != Found::Nobody
    }

    async fn find(&self, node: NodeId, address: &str) -> Found {
        let deadline = Instant::now() + LOOK;
        let Ok(server) = self.peers.introduce(address, deadline).await else {
            return Found::Nobody;
        };
        if transport::Roster::node(&*self.roster, &server.server_spki) != Some(node.0) {
            return Found::Nobody;
        }
        let asked = Bytes::from(trust::encode(&JoinRequest::Process));
        match server.call(asked, deadline).await.map(|answer| trust::decode(&answer)) {
            Ok(Ok(JoinAnswer::Process(Some(process)))) => Found::Process(process),
            Err(CallError::Refused(Refusal::Invalid(_))) => Found::Unnamed,
            // The process has withdrawn as a duplicate, or is shutting down.
            Ok(_) | Err(_) => Found::Nobody,
        }
    }

    /// Returns this process's random ID, or `None` if it has withdrawn as a duplicate of another
    /// process.
    pub(crate) fn process(&self) -> Option<ProcessId> {
        (!self.condition.stands_aside()).then_some(self.process)
    }
}
