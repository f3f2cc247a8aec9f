//! `node.json` follows the members and the operators: a start whose state is lost asks the members for it.

use std::sync::Arc;
use std::time::Duration;

use cluster_service::{ClusterServices, Roster};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::data_dir::{DataDir, Local};

/// How often it is looked whether the members are still those in `node.json`.
const KEEP: Duration = Duration::from_secs(1);

pub(super) async fn keep(
    cluster: ClusterServices,
    roster: Arc<Roster>,
    dir: Arc<DataDir>,
    mut local: Local,
    stop: CancellationToken,
) {
    let mut joined = false;
    loop {
        // A state that is not back yet may be of a time when there were fewer.
        let members = if cluster.condition.can_serve() { roster.seeds() } else { None };
        let pinned = roster.pinned();
        let changed = |members: &Vec<_>| *members != local.seeds || *pinned != local.pinned;
        if !joined && cluster.condition.has_joined() {
            joined = true;
            if let Err(error) = dir.forget_former() {
                warn!(%error, "what this node was before is not deleted");
            }
        }
        if let Some(seeds) = members.filter(changed) {
            let pinned = pinned.as_ref().clone();
            let (dir, fresh) = (Arc::clone(&dir), Local { pinned, seeds, ..local.clone() });
            let written = tokio::task::spawn_blocking(move || dir.write(&fresh).map(|()| fresh));
            match written.await {
                Ok(Ok(fresh)) => local = fresh,
                Ok(Err(error)) => warn!(%error, "the members are not kept for the next start"),
                Err(error) => warn!(%error, "the members are not kept for the next start"),
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(KEEP) => {}
        }
    }
}
