//! Polls members for the newest state format that they support.
//!
//! The Raft log starts at the oldest format, and a new cluster immediately switches to the newest
//! that its first node supports. Later switches require support from all members, including
//! learners. A member that does not recognize the query supports only the oldest format. An
//! unreachable member blocks the switch.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{FORMAT_OLDEST, view};
use model_types::NodeId;
use serde::{Deserialize, Serialize};
use transport::{CallError, PeerRejection};

use crate::handles::Handles;
use crate::lock::lock;
use crate::peer::client::PeerClient;
use crate::protocol::{MemberRequest, MemberResponse};
use crate::wake::ReconcilerWaker;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Tracks which versions of the replicated state's format each member supports. Clones share the
/// same data.
#[derive(Clone, Debug)]
pub(crate) struct FormatPoller {
    handles: Handles,
    peer_client: PeerClient,
    wake: ReconcilerWaker,
    /// The newest state format that each member supports. Empty unless an upgrade is pending.
    supported: Arc<Mutex<BTreeMap<NodeId, u16>>>,
}

/// A pending switch to a newer state format, and the members that block it, if any.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct FormatSwitch {
    pub to: u16,
    pub waits_for: Vec<(NodeId, UpgradeBlocker)>,
}

/// Why a member blocks the switch to a newer state format.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum UpgradeBlocker {
    /// The member is unreachable, so it is unknown whether it supports the newer state format.
    Absent,
    /// The member runs an older release or is configured with a lower `format_max`.
    ReadsOlder,
}

/// If any member supports a newer state format than the current one, returns that format and the
/// members that block the switch.
pub(crate) fn pending_switch(
    current: u16,
    members: impl Iterator<Item = NodeId>,
    supported: &BTreeMap<NodeId, u16>,
) -> Option<FormatSwitch> {
    let to = supported.values().copied().max().filter(|to| *to > current)?;
    let blocker = |node: NodeId| match supported.get(&node) {
        None => Some((node, UpgradeBlocker::Absent)),
        Some(format_max) => (*format_max < to).then_some((node, UpgradeBlocker::ReadsOlder)),
    };
    Some(FormatSwitch { to, waits_for: members.filter_map(blocker).collect() })
}

impl FormatPoller {
    pub(crate) fn new(handles: Handles, peer_client: PeerClient, wake: ReconcilerWaker) -> Self {
        Self { handles, peer_client, wake, supported: Arc::default() }
    }

    pub(crate) fn supported(&self) -> BTreeMap<NodeId, u16> {
        lock(&self.supported).clone()
    }

    /// Background task that asks the members which state formats they support, so that the leader
    /// can finish an upgrade. Only a leader that supports a newer format than the current one asks.
    pub(crate) async fn watch(self) {
        loop {
            let format = self.handles.local.read(|view| view::cluster(view));
            let behind = |format| format < self.handles.local.node().format_max;
            let supported = match format {
                Ok(Some(cluster)) if self.handles.local.is_leader() && behind(cluster.format) => {
                    self.poll(RPC_TIMEOUT).await
                }
                Ok(_) | Err(_) => BTreeMap::new(),
            };
            let before = std::mem::replace(&mut *lock(&self.supported), supported.clone());
            if before != supported {
                self.wake.notify();
            }
            pipeline::next_poll(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn poll(&self, limit: Duration) -> BTreeMap<NodeId, u16> {
        let mut formats =
            BTreeMap::from([(self.handles.local.node_id(), self.handles.local.node().format_max)]);
        for (node, response) in self.peer_client.broadcast(|| MemberRequest::Format, limit).await {
            let format_max = match response {
                Ok(MemberResponse::Format { most: format_max }) => format_max,
                Err(CallError::Rejected(PeerRejection::Invalid(_))) => FORMAT_OLDEST,
                Ok(_) | Err(_) => continue,
            };
            formats.insert(node, format_max);
        }
        formats
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_blocking_a_format_switch_are_listed() {
        let members = || [1, 2, 3].map(NodeId).into_iter();
        let supported = |list: &[(u64, u16)]| -> BTreeMap<NodeId, u16> {
            list.iter().map(|(node, format_max)| (NodeId(*node), *format_max)).collect()
        };
        let all = supported(&[(1, 2), (2, 2), (3, 2)]);
        assert_eq!(pending_switch(2, members(), &all), None, "no member supports a newer format");
        let next = FormatSwitch { to: 2, waits_for: Vec::new() };
        assert_eq!(pending_switch(1, members(), &all), Some(next), "no member blocks the switch");
        let waits_for =
            vec![(NodeId(2), UpgradeBlocker::ReadsOlder), (NodeId(3), UpgradeBlocker::Absent)];
        let blocked = pending_switch(1, members(), &supported(&[(1, 2), (2, 1)]));
        assert_eq!(blocked, Some(FormatSwitch { to: 2, waits_for }));
        assert_eq!(pending_switch(1, members(), &supported(&[(1, 1), (2, 1)])), None);
    }
}
