//! Members tell one another where they are, and look whether it is true.

mod reachability;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, Peers, Refusal};

use self::reachability::Reachability;
use crate::condition::{Condition, Setting};
use crate::handles::Handles;
use crate::locations::{Found, judge};
use crate::lock::lock;
use crate::messenger::Messenger;
use crate::protocol::{Errand, Here, JoinAnswer, JoinRequest, Located, Message, ProcessId};
use crate::roster::Roster;

/// For a connection, a handshake and an answer.
const LOOK: Duration = Duration::from_secs(1);
/// Who is told looks first.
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
        // Without randomness the time tells two processes apart as well as can be.
        let started = || u128::from(handles.local.now().0).to_be_bytes();
        let process = handles.local.seams().id().unwrap_or_else(|_| started());
        let reachability =
            Arc::new(Mutex::new(Reachability::new(&handles.local.node().peer_address)));
        Self { handles, peers, roster, messenger, condition, process, reachability }
    }

    /// Says where this node is, and takes in what the other one found.
    pub(crate) async fn tell(&self, node: NodeId) -> Result<(), CallError> {
        let peer_address = self.handles.local.node().peer_address.clone();
        let here = Here { node: self.handles.local.node_id(), process: self.process, peer_address };
        let told = self.messenger.errand_within(node, &Errand::Locate(here), TELL).await;
        let located = match told {
            Ok(located) => located,
            // Programs before format 4 do not know the errand, and believe every address.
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

    /// On the side that is told.
    pub(crate) async fn look(&self, from: NodeId, here: Here) -> Result<Located, Error> {
        // This node takes it for the member before it in its slot, until it is introduced.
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

    /// On the leader, before it writes down where a member says that it is.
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
        tracing::info!(%node, known, address, ?located, "a member says where it is");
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
            // It stands aside, or is about to end.
            Ok(_) | Err(_) => Found::Nobody,
        }
    }

    /// Which process this is; none that counts, if it stands aside.
    pub(crate) fn process(&self) -> Option<ProcessId> {
        (!self.condition.stands_aside()).then_some(self.process)
    }
}
