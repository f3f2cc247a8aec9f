//! The network that connects a test cluster: loopback TCP or in-memory.

use transport::testing::MemoryNetwork;

use super::*;

pub(super) enum Network {
    Loopback(TcpListener),
    Memory(MemoryNetwork),
}

impl Network {
    pub(super) fn memory(&self) -> Option<MemoryNetwork> {
        match self {
            Self::Loopback(_) => None,
            Self::Memory(network) => Some(network.clone()),
        }
    }

    pub(super) async fn serve(
        self,
        address: String,
        peers: Peers,
        service: Arc<dyn transport::Service>,
        stop: CancellationToken,
    ) {
        match self {
            Self::Loopback(listener) => peers.serve(listener, service, stop).await,
            Self::Memory(network) => peers.serve(network.listen(&address), service, stop).await,
        }
    }
}

impl TestCluster {
    /// Restarts all members on an in-memory network.
    pub(super) async fn move_into_memory(&mut self) {
        let nodes: Vec<_> = self.nodes.keys().copied().map(NodeId).collect();
        let mut stopped = Vec::new();
        for node in nodes {
            stopped.push(self.stop_node(node).await);
        }
        let network = MemoryNetwork::default();
        for one in stopped {
            let network = Network::Memory(network.clone());
            let node = one.start_on(network, self.dir.path(), one.me.clone(), BTreeMap::new());
            self.nodes.insert(one.id.0, node.await.unwrap());
        }
    }
}

/// A fake API probe that derives the node ID from the host name, so `n2.test` is node 2.
#[derive(Debug)]
pub(super) struct HostNameProbe;

impl ApiProbe for HostNameProbe {
    fn node_at<'a>(&'a self, host: &'a str, _: u16) -> BoxFuture<'a, Option<NodeId>> {
        Box::pin(async { host.strip_prefix('n')?.strip_suffix(".test")?.parse().ok().map(NodeId) })
    }
}
