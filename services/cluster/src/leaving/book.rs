//! What whoever lets members go remembers. Losing it costs time, and no quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use crate::protocol::{Intent, Leave};
use crate::surveyor::NodeView;

/// Who does not answer for so long is gone, and was not only slow.
const SILENT: Duration = Duration::from_secs(10);
/// Who was let go is back or removed by then, or needs a person.
const BACK: Duration = Duration::from_mins(3);

/// What whoever decides remembers. Losing it costs time, and no quorum.
#[derive(Debug, Default)]
pub(crate) struct Book {
    /// Members that were let go and may not know it yet, by the run in which they asked.
    let_go: BTreeMap<NodeId, u64>,
    /// Members that do not answer: since when, and when that was last seen.
    silent: BTreeMap<NodeId, (Instant, Instant)>,
}

impl Book {
    /// Lets a member go that asked in this run.
    pub(crate) fn let_go(&mut self, node: NodeId, run: u64) {
        self.let_go.insert(node, run);
    }

    pub(crate) fn was_let_go(&self, node: NodeId) -> bool {
        self.let_go.contains_key(&node)
    }

    pub(crate) fn hear(&mut self, nodes: &[NodeView], said: &BTreeMap<NodeId, Leave>) {
        let now = Instant::now();
        let silent = nodes.iter().filter(|view| view.status.is_none());
        let since = |node: NodeId| match self.silent.get(&node) {
            // Nobody looked meanwhile: it may have been there.
            Some((since, seen)) if now - *seen < SILENT => *since,
            Some(_) | None => now,
        };
        self.silent = silent.map(|view| (view.node, (since(view.node), now))).collect();
        // An earlier leader may have released them, and they cannot say so after they have stopped.
        let released = said.iter().filter(|(_, said)| said.intent == Intent::Goes);
        self.let_go.extend(released.map(|(node, said)| (*node, said.run)));
        let silent = &self.silent;
        self.let_go.retain(|node, run| match said.get(node) {
            // It is back when it says another run, and stays after all when it says so.
            Some(said) => said.run == *run && said.intent != Intent::Stays,
            None => silent.get(node).is_some_and(|(since, seen)| *seen - *since < BACK),
        });
    }

    pub(crate) fn is_gone(&self, node: NodeId) -> bool {
        self.silent.get(&node).is_some_and(|(since, seen)| *seen - *since >= SILENT)
    }
}
