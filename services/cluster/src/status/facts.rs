//! What the doctor needs to know besides the cluster status.

use model::view;
use pipeline::Error;
use trust::Operators;

use crate::cluster::ClusterServices;
use crate::kek::kit_summaries;
use crate::protocol::{NodeFacts, PeerRpc};
use crate::status::poller::BROADCAST_TIMEOUT;

impl ClusterServices {
    /// Returns the facts of this node, and of the other members that respond.
    pub async fn member_facts(&self) -> Vec<NodeFacts> {
        let client = &self.overview.status_poller.peer_client;
        let others = client.broadcast_rpc(|| PeerRpc::Facts, BROADCAST_TIMEOUT).await;
        others.into_iter().map(|(_, facts)| facts).chain([self.peer_handler.facts()]).collect()
    }

    /// Returns the operators that this node trusts.
    pub fn trusted_operators(&self) -> Operators {
        self.overview.roster.pinned().operators.clone()
    }

    /// Counts the verified recovery kits that can recover the active KEK.
    pub fn covering_kits(&self) -> Result<usize, Error> {
        let (kits, escrow) = self.overview.handles.local.read(|view| {
            let active = pipeline::active_epoch(view)?.epoch;
            Ok::<_, Error>((view::kits(view)?, view::escrow(view, active)?))
        })?;
        let kits = kit_summaries(&self.overview.roster.pinned(), &kits, &escrow);
        Ok(kits.iter().filter(|kit| kit.escrowed).count())
    }
}
