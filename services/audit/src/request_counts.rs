//! Sends the leader this node's counts of requests that have no individual audit record. The leader
//! records the totals in the audit log.

use std::time::Duration;

use model::{Principal, Tally};
use pipeline::{Counts, Error};
use tokio::time::Instant;

use crate::peer_protocol::Message;
use crate::service::{Ledger, soon};

const STRANGERS_EVERY: Duration = Duration::from_secs(10);
const TEXT_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Unsent {
    /// The counts to send. They are retried unchanged until acknowledged, because an earlier
    /// attempt may have been committed.
    tally: Option<Tally>,
    strangers_sent: Option<Instant>,
}

impl Ledger {
    pub(crate) async fn send_counts(&self, unsent: &mut Unsent) -> Result<(), Error> {
        if unsent.tally.is_none() {
            unsent.tally = self.take_counts(unsent.strangers_sent)?;
        }
        let Some((tally, leader)) = unsent.tally.clone().zip(self.local.leader()) else {
            return Ok(());
        };
        if leader == self.local.node_id() {
            self.tally(tally).await?;
        } else {
            self.ask(leader, &Message::Tally(tally)).await.ok_or(Error::OutcomeUnknown)?;
        }
        if unsent.tally.take().is_some_and(|sent| !sent.strangers.is_empty()) {
            unsent.strangers_sent = Some(Instant::now());
        }
        Ok(())
    }

    fn take_counts(&self, strangers_sent: Option<Instant>) -> Result<Option<Tally>, Error> {
        let (id, node, counts) =
            (self.local.seams().id()?, self.local.node_id(), self.recorder.counts());
        let is_due = strangers_sent.is_none_or(|at| at.elapsed() > STRANGERS_EVERY);
        let strangers = if is_due { counts.take_strangers() } else { Vec::new() };
        let callers = counts.take_callers(self.local.now());
        Ok((strangers.len() + callers.len() > 0).then_some(Tally { id, node, strangers, callers }))
    }

    pub(crate) async fn tally(&self, tally: Tally) -> Result<(), Error> {
        let is_bounded = tally.strangers.len().max(tally.callers.len()) <= Counts::TAKEN_MAX
            && tally.strangers.iter().all(|(from, _)| from.len() <= TEXT_MAX)
            && tally
                .callers
                .iter()
                .all(|it| it.reason.len() <= TEXT_MAX && it.by.to_string().len() <= Principal::MAX);
        if !is_bounded || self.is_early(tally.node, "counts") {
            return Err(Error::Invalid("too many counts".into()));
        }
        self.system.commit(tally, soon()).await
    }
}
