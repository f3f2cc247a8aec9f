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
use transport::{CallError, Refusal};

use crate::handles::Handles;
use crate::lock::lock;
use crate::peer::client::Messenger;
use crate::protocol::{Message, Reply};
use crate::wake::Wake;

const LOOK: Duration = Duration::from_millis(500);
const CALL: Duration = Duration::from_secs(1);

/// Tracks the state formats that members support. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct Formats {
    handles: Handles,
    messenger: Messenger,
    wake: Wake,
    /// The newest state format that each member supports. Empty unless an upgrade is pending.
    heard: Arc<Mutex<BTreeMap<NodeId, u16>>>,
}

/// A pending switch to a newer state format, and the members that block it, if any.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct FormatSwitch {
    pub to: u16,
    pub waits_for: Vec<(NodeId, Holdup)>,
}

/// Why a member blocks the switch to a newer state format.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Holdup {
    /// The member is unreachable, so its supported format is unknown.
    Absent,
    /// The member runs an older release or is configured with a lower `format_max`.
    ReadsOlder,
}

/// If any member supports a newer state format than the current one, returns that format and the
/// members that block the switch.
pub(crate) fn held_up(
    in_force: u16,
    members: impl Iterator<Item = NodeId>,
    heard: &BTreeMap<NodeId, u16>,
) -> Option<FormatSwitch> {
    let to = heard.values().copied().max().filter(|to| *to > in_force)?;
    let holdup = |node: NodeId| match heard.get(&node) {
        None => Some((node, Holdup::Absent)),
        Some(most) => (*most < to).then_some((node, Holdup::ReadsOlder)),
    };
    Some(FormatSwitch { to, waits_for: members.filter_map(holdup).collect() })
}

impl Formats {
    pub(crate) fn new(handles: Handles, messenger: Messenger, wake: Wake) -> Self {
        Self { handles, messenger, wake, heard: Arc::default() }
    }

    pub(crate) fn heard(&self) -> BTreeMap<NodeId, u16> {
        lock(&self.heard).clone()
    }

    /// Background task that polls the members while this node is the leader and supports a newer
    /// state format than the current one.
    pub(crate) async fn watch(self) {
        loop {
            let format = self.handles.local.read(|view| view::cluster(view));
            let behind = |format| format < self.handles.local.node().format_max;
            let heard = match format {
                Ok(Some(cluster)) if self.handles.local.is_leader() && behind(cluster.format) => {
                    self.ask(CALL).await
                }
                Ok(_) | Err(_) => BTreeMap::new(),
            };
            let before = std::mem::replace(&mut *lock(&self.heard), heard.clone());
            if before != heard {
                self.wake.call();
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    pub(crate) async fn ask(&self, limit: Duration) -> BTreeMap<NodeId, u16> {
        let mut formats =
            BTreeMap::from([(self.handles.local.node_id(), self.handles.local.node().format_max)]);
        for (node, answer) in self.messenger.ask_others(|| Message::Format, limit).await {
            let most = match answer {
                Ok(Reply::Format { most }) => most,
                Err(CallError::Refused(Refusal::Invalid(_))) => FORMAT_OLDEST,
                Ok(_) | Err(_) => continue,
            };
            formats.insert(node, most);
        }
        formats
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_holds_a_format_up_is_named() {
        let members = || [1, 2, 3].map(NodeId).into_iter();
        let heard = |list: &[(u64, u16)]| -> BTreeMap<NodeId, u16> {
            list.iter().map(|(node, most)| (NodeId(*node), *most)).collect()
        };
        let all = heard(&[(1, 2), (2, 2), (3, 2)]);
        assert_eq!(held_up(2, members(), &all), None, "there is nothing newer");
        let next = FormatSwitch { to: 2, waits_for: Vec::new() };
        assert_eq!(held_up(1, members(), &all), Some(next), "nobody holds it up");
        let waits_for = vec![(NodeId(2), Holdup::ReadsOlder), (NodeId(3), Holdup::Absent)];
        let held = held_up(1, members(), &heard(&[(1, 2), (2, 1)]));
        assert_eq!(held, Some(FormatSwitch { to: 2, waits_for }));
        assert_eq!(held_up(1, members(), &heard(&[(1, 1), (2, 1)])), None);
    }
}
