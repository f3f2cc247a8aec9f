//! The node asks a cluster to admit it.

use cluster_service::Progress;
use tokio::time::Instant;
use tracing::{info, warn};

use super::node::{Begin, Node};
use crate::admin::{Join, REPLACEABLE};

/// Requests admission until it is granted or rejected. A rejection leaves the node unchanged.
pub(super) async fn join(node: &Node, join: &Join, deadline: Instant) -> Option<Begin> {
    let me = node.newcomer(join.replace);
    let admitted = cluster_service::join(
        &node.slot,
        &join.token,
        &join.addresses,
        &me,
        deadline,
        |progress| match progress {
            Progress::Waiting { why } => {
                info!(%why, "waiting for a member to answer");
                node.show("joining", Some(why));
            }
            Progress::Pending { node: id, fingerprint } => {
                info!(node = %id, %fingerprint, "waiting for an operator to check the fingerprint and approve this node");
                node.show("awaiting_approval", None);
            }
        },
    )
    .await;
    match admitted {
        Ok(admitted) => {
            let (admitted, before) = (Box::new(admitted), node.lost.clone().map(Box::new));
            Some(Begin::Join { admitted, before })
        }
        Err(error) => {
            warn!(%error, "this node was not admitted");
            let phase = if node.lost.is_some() { REPLACEABLE } else { "uninitialised" };
            node.show(phase, Some(error.to_string()));
            None
        }
    }
}
