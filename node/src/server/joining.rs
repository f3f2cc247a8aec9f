//! Sends this node's join request to a cluster and reports its progress on the admin socket.

use cluster_service::JoinProgress;
use tokio::time::Instant;
use tracing::{info, warn};

use super::node::{NodeContext, StartMode};
use crate::admin::{AWAITING_REPLACEMENT, Join};

/// Requests admission until it is granted or rejected. A rejection leaves the node unchanged.
pub(super) async fn join(node: &NodeContext, join: &Join, deadline: Instant) -> Option<StartMode> {
    let me = node.joining_node(join.replace);
    let admitted = cluster_service::join(
        &node.slot,
        &join.token,
        &join.addresses,
        &me,
        deadline,
        |progress| match progress {
            JoinProgress::Waiting { reason: why } => {
                info!(%why, "waiting for a member to answer");
                node.set_phase("joining", Some(why));
            }
            JoinProgress::Pending { node: id, fingerprint } => {
                info!(node = %id, name = node.config.name, %fingerprint, "waiting for an operator to check the fingerprint and approve this node");
                node.set_phase("awaiting_approval", None);
            }
        },
    )
    .await;
    match admitted {
        Ok(admitted) => {
            let admitted = Box::new(admitted);
            let before = node.replaced_membership.clone().map(Box::new);
            Some(StartMode::Join { admitted, before })
        }
        Err(error) => {
            warn!(%error, "this node was not admitted");
            let phase = if node.replaced_membership.is_some() {
                AWAITING_REPLACEMENT
            } else {
                "uninitialised"
            };
            node.set_phase(phase, Some(error.to_string()));
            None
        }
    }
}
