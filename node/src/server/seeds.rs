//! Keeps the members and operator keys in `node.json` up to date, so that a node that loses its
//! state can fetch it from its peers.

use std::sync::Arc;
use std::time::Duration;

use cluster_service::{ClusterServices, Roster};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::data_dir::{DataDir, LocalMembership};

/// How often to compare the current members with those in `node.json`.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn sync_node_file(
    cluster: ClusterServices,
    roster: Arc<Roster>,
    dir: Arc<DataDir>,
    mut local: LocalMembership,
    stop: CancellationToken,
) {
    let mut joined = false;
    loop {
        // Update the member list in `node.json` only once this node has caught up with the Raft
        // log. Before that, its own list may lack recently added members.
        let members = if cluster.condition.can_serve() { roster.seeds() } else { None };
        let pinned = roster.pinned();
        let changed = |members: &Vec<_>| *members != local.seeds || *pinned != local.pinned;
        if !joined && cluster.condition.has_joined() {
            joined = true;
            if let Err(error) = dir.delete_former_data() {
                warn!(%error, "cannot delete the data of this node's previous membership");
            }
        }
        if let Some(seeds) = members.filter(changed) {
            let pinned = pinned.as_ref().clone();
            let dir = Arc::clone(&dir);
            let fresh = LocalMembership { pinned, seeds, ..local.clone() };
            let written = tokio::task::spawn_blocking(move || dir.write(&fresh).map(|()| fresh));
            match written.await {
                Ok(Ok(fresh)) => local = fresh,
                Ok(Err(error)) => warn!(%error, "cannot save the member list for the next start"),
                Err(error) => warn!(%error, "cannot save the member list for the next start"),
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = pipeline::next_poll(SYNC_INTERVAL) => {}
        }
    }
}
