//! A test node's peer service. It routes requests as the `node` crate does, and can simulate
//! network faults.

use std::sync::Mutex;

use super::*;

/// Routes peer requests to Raft or the cluster services, subject to injected faults.
pub(super) struct TestPeerService {
    pub(super) handler: RaftHandler,
    pub(super) peer_handler: PeerHandler,
    /// If set, the node handles Raft traffic but rejects other RPCs from members.
    pub(super) is_raft_only: Arc<AtomicBool>,
    pub(super) cut_links: Arc<CutLinks>,
}

/// How long a call hangs on a link that drops all traffic. Callers time out before this.
const HANG_DURATION: Duration = Duration::from_secs(5);

/// The members whose links to this node are cut, with the public keys that identify them.
#[derive(Default)]
pub(super) struct CutLinks {
    nodes: Mutex<BTreeMap<NodeId, Vec<Vec<u8>>>>,
    /// Whether calls over a cut link hang instead of failing immediately.
    is_silent: AtomicBool,
    /// Cancels hung calls at shutdown. They would keep the node's database open, which a restart in
    /// the same process would report as corruption.
    pub(super) stopped: CancellationToken,
}

impl CutLinks {
    pub(super) fn set(&self, nodes: impl Iterator<Item = (NodeId, Vec<Vec<u8>>)>, is_silent: bool) {
        *self.nodes.lock().unwrap() = nodes.collect();
        self.is_silent.store(is_silent, Ordering::Relaxed);
    }

    async fn check_link(&self, caller: PeerCaller) -> Result<(), PeerRejection> {
        let is_cut = {
            let nodes = self.nodes.lock().unwrap();
            match caller {
                PeerCaller::Member(node) => nodes.contains_key(&NodeId(node)),
                PeerCaller::NonMember { spki } => nodes.values().any(|keys| keys.contains(&spki)),
            }
        };
        if !is_cut {
            return Ok(());
        }
        if self.is_silent.load(Ordering::Relaxed) {
            self.stopped.run_until_cancelled(tokio::time::sleep(HANG_DURATION)).await;
        }
        Err(PeerRejection::Unavailable("simulated link failure".into()))
    }
}

impl transport::Service for TestPeerService {
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move {
            self.cut_links.check_link(from.clone()).await?;
            match (channel, from) {
                (Channel::Raft, from) => self.handler.call(from, channel, request).await,
                (Channel::Forward, _) if self.is_raft_only.load(Ordering::Relaxed) => {
                    Err(PeerRejection::Unavailable("simulated HSM outage".into()))
                }
                (Channel::Forward, PeerCaller::Member(node)) => {
                    self.peer_handler.handle_member(NodeId(node), &request).await.map(Bytes::from)
                }
                (Channel::Join, from) => {
                    self.peer_handler.handle_join(from, &request).await.map(Bytes::from)
                }
                _ => Err(PeerRejection::Denied("no".into())),
            }
        })
    }

    fn receive(
        &self,
        from: transport::NodeId,
        header: Bytes,
        body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move {
            self.cut_links.check_link(PeerCaller::Member(from)).await?;
            self.handler.receive(from, header, body).await
        })
    }
}
