//! Address discovery: members announce their peer addresses to each other and verify the
//! announcements.

mod reachability;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, Peers};

use self::reachability::Reachability;
use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;
use crate::peer::client::PeerClient;
use crate::peer::locations::{ProbeResult, classify_announcement};
use crate::protocol::{
    AddressAnnouncement, AddressCheck, JoinRequest, JoinResponse, PeerRpc, ProcessId,
};
use crate::status::condition::{NodeCondition, WarningKind};

/// The timeout for probing an address, including the connection and TLS handshake.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for an address announcement. It is longer than a probe, because the receiver probes
/// the address before it responds.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(2500);

#[derive(Clone, Debug)]
pub(crate) struct AddressDiscovery {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    peer_client: PeerClient,
    condition: NodeCondition,
    process: ProcessId,
    reachability: Arc<Mutex<Reachability>>,
}

impl AddressDiscovery {
    pub(crate) fn new(
        handles: Handles,
        peers: Peers,
        roster: Arc<Roster>,
        peer_client: PeerClient,
        condition: NodeCondition,
    ) -> Self {
        // If the RNG fails, the start time is the best available way to distinguish two processes.
        let started = || u128::from(handles.local.now().0).to_be_bytes();
        let process = handles.local.environment().random_id().unwrap_or_else(|_| started());
        let reachability =
            Arc::new(Mutex::new(Reachability::new(&handles.local.node().peer_address)));
        Self { handles, peers, roster, peer_client, condition, process, reachability }
    }

    /// Announces this node's address to `node`, and records whether that member could reach it.
    pub(crate) async fn announce(&self, node: NodeId) -> Result<(), CallError> {
        let peer_address = self.handles.local.node().peer_address.clone();
        let announcement = AddressAnnouncement {
            node: self.handles.local.node_id(),
            process: self.process,
            peer_address,
        };
        let locate = PeerRpc::Locate(announcement);
        let located = self.peer_client.rpc_with_timeout(node, &locate, ANNOUNCE_TIMEOUT).await?;
        self.record_result(node, located);
        // If all members have moved, only this node may know where they are. Another member that
        // became the leader could otherwise never reach the rest.
        for moved in self.roster.announcements_to_relay().into_iter().filter(|it| it.node != node) {
            let relay = PeerRpc::Relay(moved);
            let _: Result<AddressCheck, _> =
                self.peer_client.rpc_with_timeout(node, &relay, ANNOUNCE_TIMEOUT).await;
        }
        Ok(())
    }

    fn record_result(&self, by: NodeId, located: AddressCheck) {
        let mut reachability = lock(&self.reachability);
        match located {
            AddressCheck::Reached => {
                self.roster.locations().confirm_own();
                reachability.record_success(by);
            }
            AddressCheck::NotReached => reachability.record_failure(by),
            AddressCheck::Duplicate => self.condition.mark_duplicate(by),
        }
        let warning = reachability.warning(&|node| self.handles.local.node_label(node));
        self.condition.warnings().report(WarningKind::PeerAddress, warning.map_or(Ok(()), Err));
    }

    /// Handles another member's address announcement by probing the address.
    pub(crate) async fn handle_announcement(
        &self,
        from: NodeId,
        announcement: AddressAnnouncement,
    ) -> Result<AddressCheck, Error> {
        // `from` is looked up from the sender's TLS key. It differs from the announced node ID if
        // the sender reuses the HSM, and thus the key, of a removed member, and this node has not
        // yet learned of the replacement.
        let is_mistaken = announcement.node != from;
        if is_mistaken || self.roster.locations().knows(from, &announcement) {
            return Ok(AddressCheck::Reached);
        }
        let located =
            self.locate(from, Some(announcement.process), &announcement.peer_address).await?;
        if located == AddressCheck::Reached {
            self.roster.record_address(from, announcement);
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
            AddressCheck::Reached => Ok(()),
            AddressCheck::NotReached | AddressCheck::Duplicate => {
                let node = self.handles.local.node_label(node);
                Err(Error::WrongState(format!("{node} is not reached at {address}").into()))
            }
        }
    }

    async fn locate(
        &self,
        node: NodeId,
        process: Option<ProcessId>,
        address: &str,
    ) -> Result<AddressCheck, Error> {
        let not_found = || Error::NotFound(self.handles.local.node_label(node).to_string().into());
        let known = self.roster.peer(node).ok_or_else(not_found)?.peer_address;
        let (at_known, at_announced) = if known == address {
            let probed = self.probe(node, address).await;
            (probed, probed)
        } else {
            tokio::join!(self.probe(node, &known), self.probe(node, address))
        };
        let located = classify_announcement(process, at_known, at_announced);
        let name = self.handles.local.node_label(node).name;
        tracing::info!(%node, name, known, address, ?located, "checked a member's announced address");
        Ok(located)
    }

    pub(crate) async fn reaches(&self, node: NodeId, address: &str) -> bool {
        self.probe(node, address).await != ProbeResult::Unreachable
    }

    async fn probe(&self, node: NodeId, address: &str) -> ProbeResult {
        let deadline = Instant::now() + PROBE_TIMEOUT;
        let Ok(server) = self.peers.connect_for_join(address, deadline).await else {
            return ProbeResult::Unreachable;
        };
        if transport::Roster::node(&*self.roster, &server.server_spki) != Some(node.0) {
            return ProbeResult::Unreachable;
        }
        let request = Bytes::from(trust::encode(&JoinRequest::Process));
        match server.call(request, deadline).await.map(|response| trust::decode(&response)) {
            Ok(Ok(JoinResponse::Process(Some(process)))) => ProbeResult::Process(process),
            // The probed node returned no process ID. It is shutting down, or has stopped
            // participating because another process has the same node identity.
            Ok(_) | Err(_) => ProbeResult::Unreachable,
        }
    }

    /// Returns the random ID that this process chose at startup. Returns `None` if it has stopped
    /// participating because another process has the same node identity.
    pub(crate) fn process(&self) -> Option<ProcessId> {
        (!self.condition.is_duplicate()).then_some(self.process)
    }
}
