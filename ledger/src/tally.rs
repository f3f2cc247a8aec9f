//! Takes what a node has counted to the leader, which gives it leaves.

use std::time::Duration;

use decision::{Counts, Error};
use domain::{Counted, Tally};
use terms::NodeId;
use tokio::time::Instant;

use crate::ledger::{Ledger, lock, soon};
use crate::messages::Message;

const STRANGERS_EVERY: Duration = Duration::from_secs(10);
/// A correct member sends counts once a second.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const TEXT_MAX: usize = 64;

/// Counts that were taken, and stay until the leader has them.
#[derive(Default)]
pub(crate) struct Unsent {
    strangers: Vec<(String, u64)>,
    callers: Vec<Counted>,
    strangers_sent: Option<Instant>,
}

impl Ledger {
    pub(crate) async fn send_counts(&self, unsent: &mut Unsent) -> Result<(), Error> {
        if unsent.strangers.is_empty()
            && unsent.strangers_sent.is_none_or(|at| at.elapsed() > STRANGERS_EVERY)
        {
            unsent.strangers = self.lane.counts().take_strangers();
        }
        if unsent.callers.is_empty() {
            unsent.callers = self.lane.counts().take_callers(self.lane.now());
        }
        let (strangers, callers) = (unsent.strangers.clone(), unsent.callers.clone());
        let Some(leader) = self.lane.leader().filter(|_| strangers.len() + callers.len() > 0)
        else {
            return Ok(());
        };
        if leader == self.lane.node_id() {
            self.tally(Tally { node: leader, strangers, callers }).await?;
        } else {
            self.ask(leader, &Message::Tally { strangers, callers })
                .await
                .ok_or(Error::OutcomeUnknown)?;
        }
        let strangers_sent =
            (!unsent.strangers.is_empty()).then(Instant::now).or(unsent.strangers_sent);
        *unsent = Unsent { strangers_sent, ..Unsent::default() };
        Ok(())
    }

    pub(crate) async fn tally(&self, tally: Tally) -> Result<(), Error> {
        let is_bounded = tally.strangers.len().max(tally.callers.len()) <= Counts::TAKEN_MAX
            && tally.strangers.iter().all(|(from, _)| from.len() <= TEXT_MAX)
            && tally
                .callers
                .iter()
                .all(|it| it.reason.len().max(it.by.to_string().len()) <= TEXT_MAX);
        if !is_bounded || self.is_early(tally.node) {
            return Err(Error::Invalid("too many counts".into()));
        }
        self.lane.change_cluster(tally, soon()).await
    }

    fn is_early(&self, node: NodeId) -> bool {
        lock(&self.shared.tallied)
            .insert(node, Instant::now())
            .is_some_and(|last| last.elapsed() < PAUSE_MIN)
    }
}
