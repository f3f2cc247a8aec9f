//! The cluster service's side of its connection to the backup service.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use backup_store::messages::{
    BackupStatus, BackupView, ChainResponse, ChainRpc, ChainStatus, DestinationStatus,
};
use futures_util::future::BoxFuture;
use model::BackupRecord;
use model_types::NodeId;
use pipeline::Error;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::cluster::ClusterServices;
use crate::divergence::DivergedMembers;
use crate::handles::ClusterHandles;
use crate::peer::client::{LeaderLocation, PeerClient};
use crate::protocol::{MemberRequest, MemberResponse, PeerRpc};
use crate::status::poller::BROADCAST_TIMEOUT;

type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// What the cluster service needs from this node's backup service.
pub trait Backups: Debug + Send + Sync {
    fn status(&self) -> BackupStatus;
    /// This node's newest complete backup that is not in the replicated state yet.
    fn newest_unrecorded(&self) -> Option<BackupRecord>;
    /// Has the members check their destinations, so that the status that follows is recent.
    fn check_destinations(&self) -> BoxFuture<'_, ()>;
    /// Polls all members. Returns `None` if no backup is configured or required.
    fn view(&self) -> BoxFuture<'_, Option<BackupView>>;
    /// Fails unless the voters share one destination, as `backup_before_use` requires.
    fn check_shared_destination(&self, deadline: Instant) -> Call<'_, ()>;
    /// Starts a scheduled backup, without waiting for it to finish.
    fn begin(&self) -> Result<(), Error>;
    /// On the leader, commits the record of another member's backup.
    fn commit_record(&self, from: NodeId, backup: BackupRecord) -> Call<'_, ()>;
    /// Handles another member's request.
    fn handle(&self, from: NodeId, request: ChainRpc) -> Call<'_, ChainResponse>;
}

/// The backup service is created after the cluster service, because it needs [`BackupPeers`].
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectedBackups(Arc<OnceLock<Box<dyn Backups>>>);

/// Sends the backup service's requests to other members.
#[derive(Clone, Debug)]
pub struct BackupPeers {
    pub handles: Arc<ClusterHandles>,
    pub(crate) client: PeerClient,
    pub(crate) diverged: DivergedMembers,
}

impl ClusterServices {
    /// Call this once, before the node serves any request or any other member.
    pub fn connect_backups(&self, backups: Box<dyn Backups>) {
        self.peer_handler.backups.0.set(backups).expect("a node has one backup service");
    }
}

impl Deref for ConnectedBackups {
    type Target = dyn Backups;

    fn deref(&self) -> &Self::Target {
        self.0.get().expect("the backup service is connected before the node serves").as_ref()
    }
}

impl BackupPeers {
    pub fn leader(&self) -> Result<NodeId, Error> {
        Ok(match self.client.leader()? {
            LeaderLocation::Local => self.handles.local.node_id(),
            LeaderLocation::Remote(leader) => leader,
        })
    }

    pub async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        self.client.catch_up(deadline).await
    }

    pub async fn backup_statuses(&self) -> Vec<(NodeId, BackupStatus)> {
        let request = || MemberRequest::BackupStatus;
        let mut statuses = Vec::new();
        for (node, reply) in self.client.broadcast(request, BROADCAST_TIMEOUT).await {
            if let Ok(MemberResponse::BackupStatus(status)) = reply {
                statuses.push((node, status));
            }
        }
        statuses
    }

    pub async fn chain_statuses(&self) -> Vec<(NodeId, ChainStatus)> {
        self.client.broadcast_rpc(|| PeerRpc::Chain(ChainRpc::Status), BROADCAST_TIMEOUT).await
    }

    pub async fn destination_statuses(&self) -> Vec<(NodeId, DestinationStatus)> {
        self.client.broadcast_rpc(|| PeerRpc::Chain(ChainRpc::Destination), BROADCAST_TIMEOUT).await
    }

    pub async fn check_destinations(&self) {
        self.client
            .broadcast_rpc::<()>(|| PeerRpc::Chain(ChainRpc::Check), BROADCAST_TIMEOUT)
            .await;
    }

    pub async fn begin_backup(&self, node: NodeId) -> Result<(), Error> {
        self.client.request(node, MemberRequest::MakeBackup, BROADCAST_TIMEOUT).await.map(drop)
    }

    pub async fn record_backup(&self, leader: NodeId, backup: BackupRecord) -> Result<(), Error> {
        self.client.rpc(leader, &PeerRpc::RecordBackup(Box::new(backup))).await
    }

    /// `T` is the content of the [`ChainResponse`] to that request.
    pub async fn call<T: DeserializeOwned>(&self, node: NodeId, rpc: ChainRpc) -> Result<T, Error> {
        self.client.rpc(node, &PeerRpc::Chain(rpc)).await
    }

    /// Returns whether the member accepted the request within the time allowed for a poll.
    pub async fn try_send(&self, node: NodeId, rpc: ChainRpc) -> bool {
        let rpc = PeerRpc::Chain(rpc);
        self.client.rpc_with_timeout::<()>(node, &rpc, BROADCAST_TIMEOUT).await.is_ok()
    }

    pub fn diverged_members(&self) -> BTreeMap<NodeId, u64> {
        self.diverged.all()
    }
}
