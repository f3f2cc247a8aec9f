//! Compares this replica's state with the other members', at equal log indexes.
//!
//! Checksums detect damaged files, but not a wrong record that `apply` computed. Every node polls
//! the others' digests and judges itself, so the comparison needs no leader.

mod verdict;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use model_types::{LongWait, NodeId};

use self::verdict::{Comparison, Verdict};
use crate::handles::Handles;
use crate::lock::lock;
use crate::metrics::{STATE_COMPARED, STATE_DIFFERS, STATE_DIVERGED};
use crate::peer::client::PeerClient;
use crate::protocol::{DigestReport, PeerRpc};
use crate::status::condition::{WarningKind, Warnings};
use crate::status::poller::BROADCAST_TIMEOUT;

const COMPARISON_INTERVAL: LongWait = LongWait::from_secs(5);

pub(crate) const DIVERGED_MESSAGE: &str = "its state differs from that of a majority of the voters, so \
    it only votes and forwards requests. Repair it with `strongroom join --replace`, which keeps its \
    old data";

/// The members that this node has seen diverge, each with this node's log index at that time.
#[derive(Clone, Debug, Default)]
pub(crate) struct DivergedMembers(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl DivergedMembers {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        lock(&self.0).contains_key(&node)
    }

    pub(crate) fn all(&self) -> BTreeMap<NodeId, u64> {
        lock(&self.0).clone()
    }
}

#[derive(Debug)]
pub(crate) struct DivergenceMonitor {
    pub(crate) handles: Handles,
    pub(crate) peer_client: PeerClient,
    pub(crate) warnings: Warnings,
    pub(crate) diverged: DivergedMembers,
}

impl DivergenceMonitor {
    pub(crate) async fn run(self) {
        STATE_COMPARED.set(0.0);
        self.publish(&Verdict::Unknown);
        loop {
            self.compare().await;
            tokio::time::sleep(COMPARISON_INTERVAL.duration()).await;
        }
    }

    async fn compare(&self) {
        let replica = &self.handles.replica;
        let me = self.handles.local.node_id();
        let mut reports: Vec<(NodeId, DigestReport)> =
            self.peer_client.broadcast_rpc(|| PeerRpc::Digests, BROADCAST_TIMEOUT).await;
        reports.push((me, DigestReport::of(replica)));
        for (node, _) in reports.iter().filter(|(_, report)| report.is_diverged) {
            lock(&self.diverged.0).entry(*node).or_insert_with(|| replica.applied_index());
        }
        let digests = reports.into_iter().map(|(node, report)| (node, report.digests)).collect();
        let comparison = Comparison { digests, voters: replica.status().voters };
        for node in comparison.digests.keys().copied() {
            let verdict = comparison.verdict(node);
            if let Verdict::Diverged { index } = verdict
                && !self.diverged.contains(node)
            {
                self.record(node, index);
            }
            if node == me {
                self.publish(&verdict);
            }
        }
    }

    fn record(&self, node: NodeId, index: u64) {
        let replica = &self.handles.replica;
        let name = self.handles.local.node_label(node).name;
        tracing::error!(node = node.0, name, index, "a member's state differs from the majority's");
        lock(&self.diverged.0).insert(node, replica.applied_index());
        if node == self.handles.local.node_id()
            && let Err(error) = replica.mark_diverged(index)
        {
            tracing::error!(%error, "cannot record for the next startup that the state has diverged");
        }
    }

    /// Updates the warning and the metrics. An unknown result changes neither.
    fn publish(&self, verdict: &Verdict) {
        let local = &self.handles.local;
        let is_diverged = self.handles.replica.is_diverged();
        let problem = match verdict {
            _ if is_diverged => Some(DIVERGED_MESSAGE.to_owned()),
            Verdict::Unknown | Verdict::Diverged { .. } => return,
            Verdict::Agrees => {
                STATE_COMPARED.set(local.now().0 / 1000);
                None
            }
            Verdict::Undecided { others } => {
                let names = others.iter().map(|other| local.node_label(*other).to_string());
                Some(format!(
                    "its state differs from that of {}, and no majority of the voters shows which is \
                     right. It sends no snapshots meanwhile. Start every voter, and replace no node \
                     until one is named",
                    names.collect::<Vec<_>>().join(", ")
                ))
            }
        };
        STATE_DIVERGED.set(is_diverged);
        STATE_DIFFERS.set(problem.is_some());
        self.handles.replica.set_disputed(problem.is_some());
        self.warnings.report(WarningKind::StateDigest, problem.map_or(Ok(()), Err));
    }
}
