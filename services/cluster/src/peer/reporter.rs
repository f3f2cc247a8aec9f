//! Reports facts about this member to the leader: its addresses, and the KEKs that
//! it has imported, rejected or destroyed.

use model::{AcknowledgeEpoch, ForgetEpoch, MoveMember, view};
use model_types::{Epoch, NodeId};
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::kek::RejectedShares;
use crate::peer::client::{LEADER_RPC_TIMEOUT, LeaderLocation, PeerClient};
use crate::protocol::{MemberRequest, PeerRpc};

#[derive(Clone, Debug)]
pub(crate) struct MemberReporter {
    handles: Handles,
    peer_client: PeerClient,
    rejected_shares: RejectedShares,
}

#[derive(Clone, Debug)]
pub(crate) enum MemberReport {
    Acknowledged(Epoch),
    Destroyed(Epoch),
    Moved { api_address: String, peer_address: String, zone: Option<String> },
}

impl MemberReporter {
    pub(crate) fn new(
        handles: Handles,
        peer_client: PeerClient,
        rejected_shares: RejectedShares,
    ) -> Self {
        Self { handles, peer_client, rejected_shares }
    }

    /// Asks the leader for a new KEK, because this node's copy for `epoch` does not unwrap.
    pub(crate) async fn reject_share(&self, epoch: Epoch) -> Result<(), Error> {
        match self.peer_client.leader()? {
            LeaderLocation::Local => {
                self.record_rejected_share(self.handles.local.node_id(), epoch)
            }
            LeaderLocation::Remote(leader) => {
                self.peer_client.rpc(leader, &PeerRpc::RejectShare(epoch)).await
            }
        }
    }

    /// Runs on the leader. An older epoch needs no replacement, because it has one already.
    pub(crate) fn record_rejected_share(&self, node: NodeId, epoch: Epoch) -> Result<(), Error> {
        let cluster = self.handles.local.read(|view| view::cluster(view))?;
        if cluster.is_some_and(|cluster| cluster.latest_epoch == epoch) {
            self.rejected_shares.record(node, epoch);
        }
        Ok(())
    }

    /// Sends a report to the leader, or commits it directly if this node is the leader.
    pub(crate) async fn send(&self, report: MemberReport) -> Result<(), Error> {
        match self.peer_client.leader()? {
            LeaderLocation::Local => self.commit(self.handles.local.node_id(), report).await,
            LeaderLocation::Remote(leader) => {
                self.peer_client.request(leader, report.into(), LEADER_RPC_TIMEOUT).await.map(drop)
            }
        }
    }

    /// Commits a member's report to the Raft log. Runs on the leader.
    pub(crate) async fn commit(&self, node: NodeId, report: MemberReport) -> Result<(), Error> {
        let deadline = Instant::now() + LEADER_RPC_TIMEOUT;
        match report {
            MemberReport::Acknowledged(epoch) => {
                self.handles.system.commit(AcknowledgeEpoch { epoch, node }, deadline).await?;
            }
            MemberReport::Destroyed(epoch) => {
                self.handles.system.commit(ForgetEpoch { epoch, node }, deadline).await?;
            }
            MemberReport::Moved { api_address, peer_address, zone } => {
                let change = MoveMember { node, api_address, peer_address, zone };
                self.handles.system.commit(change, deadline).await?;
            }
        }
        Ok(())
    }
}

impl From<MemberReport> for MemberRequest {
    fn from(report: MemberReport) -> Self {
        match report {
            MemberReport::Acknowledged(epoch) => Self::AcknowledgeEpoch { epoch },
            MemberReport::Destroyed(epoch) => Self::ForgotEpoch { epoch },
            MemberReport::Moved { api_address, peer_address, zone } => {
                Self::MoveMember { api_address, peer_address, zone }
            }
        }
    }
}
