//! Time as the log tells it: the maximum of all times seen.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{NodeId, Span, Time};

use super::applying::{Applying, Stop};
use super::change::Change;
use super::command::Command;
use super::records::{Records, read};
use super::reject::Reject;
use crate::at;
use crate::cluster::ClusterChange;
use crate::kek::KekEpoch;

/// How far one clock may carry the log's time ahead. More than that needs a majority's readings.
pub const MAX_JUMP: Span = Span(60_000);

impl<R: Records> Applying<'_, R> {
    /// One clock alone may not carry the log's time far.
    pub(super) fn advance(&mut self, command: &Command) -> Result<(), Stop> {
        let first = matches!(command.change, Change::Cluster(ClusterChange::Initialise(_)));
        let told = if let Change::Cluster(ClusterChange::Tick(tick)) = &command.change {
            self.witnessed(&tick.readings)?
        } else if first || command.at <= self.now.plus(MAX_JUMP) {
            command.at
        } else {
            return Err(Reject::ClockAhead { log: self.now }.into());
        };
        if told > self.now {
            self.now = told;
            self.draft.put(at::clock(), &told);
        }
        Ok(())
    }

    /// The median of a majority's clocks: no single clock moves it far.
    fn witnessed(&self, readings: &BTreeMap<NodeId, Time>) -> Result<Time, Stop> {
        // A member that never started has no clock: only those count that took the active KEK.
        let active = self.cluster()?.active_epoch;
        let held = read::<KekEpoch>(&self.draft, &at::epoch(active))?
            .map(|epoch| epoch.acknowledged)
            .unwrap_or_default();
        let voters: BTreeSet<_> = self.voters()?.intersection(&held).copied().collect();
        let mut clocks: Vec<Time> = readings
            .iter()
            .filter(|(node, _)| voters.contains(node))
            .map(|(_, time)| *time)
            .collect();
        if clocks.len() <= voters.len() / 2 {
            return Err(Reject::ClockUnwitnessed.into());
        }
        clocks.sort_unstable();
        Ok(clocks[(clocks.len() - 1) / 2])
    }
}
