//! A test node's peer service. It routes requests as the `node` crate does, and can simulate
//! network faults.

use std::sync::Mutex;

use super::*;

/// Routes peer requests to Raft or the cluster services, subject to injected faults.
pub(super) struct Mounted {
    pub(super) handler: Handler,
    pub(super) answering: Answering,
    /// If set, the node handles Raft traffic but rejects other RPCs from members.
    pub(super) is_deaf: Arc<AtomicBool>,
    pub(super) unheard: Arc<Unheard>,
}

/// How long a call hangs on a link that drops all traffic. Callers time out before this.
const SILENCE: Duration = Duration::from_secs(5);

/// The members whose links to this node are cut, with the public keys that identify them.
#[derive(Default)]
pub(super) struct Unheard {
    nodes: Mutex<BTreeMap<NodeId, Vec<Vec<u8>>>>,
    /// Whether calls over a cut link hang instead of failing immediately.
    is_silent: AtomicBool,
    /// Cancels hung calls at shutdown. They would keep the node's database open, which a restart in
    /// the same process would report as corruption.
    pub(super) stopped: CancellationToken,
}

impl Unheard {
    pub(super) fn set(&self, nodes: impl Iterator<Item = (NodeId, Vec<Vec<u8>>)>, is_silent: bool) {
        *self.nodes.lock().unwrap() = nodes.collect();
        self.is_silent.store(is_silent, Ordering::Relaxed);
    }

    async fn hears(&self, caller: Caller) -> Result<(), Refusal> {
        let is_cut = {
            let nodes = self.nodes.lock().unwrap();
            match caller {
                Caller::Member(node) => nodes.contains_key(&NodeId(node)),
                Caller::Stranger { spki } => nodes.values().any(|keys| keys.contains(&spki)),
            }
        };
        if !is_cut {
            return Ok(());
        }
        if self.is_silent.load(Ordering::Relaxed) {
            self.stopped.run_until_cancelled(tokio::time::sleep(SILENCE)).await;
        }
        Err(Refusal::Unavailable("as if the link were cut".into()))
    }
}

impl transport::Service for Mounted {
    fn call(
        &self,
        from: Caller,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move {
            self.unheard.hears(from.clone()).await?;
            match (lane, from) {
                (Lane::Raft, from) => self.handler.call(from, lane, request).await,
                (Lane::Forward, _) if self.is_deaf.load(Ordering::Relaxed) => {
                    Err(Refusal::Unavailable("as if its slot were away".into()))
                }
                (Lane::Forward, Caller::Member(node)) => {
                    self.answering.member(NodeId(node), &request).await.map(Bytes::from)
                }
                (Lane::Join, from) => self.answering.join(from, &request).await.map(Bytes::from),
                _ => Err(Refusal::Denied("no".into())),
            }
        })
    }

    fn receive(
        &self,
        from: transport::NodeId,
        header: Bytes,
        body: Incoming,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move {
            self.unheard.hears(Caller::Member(from)).await?;
            self.handler.receive(from, header, body).await
        })
    }
}
