//! The replicated clock: the latest timestamp of any applied command.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{NodeId, Span, Time};

use super::change::Change;
use super::command::Command;
use super::context::{Applying, Stop};
use super::records::{Records, read};
use super::reject::Reject;
use crate::at;
use crate::cluster::ClusterChange;
use crate::kek::KekEpoch;

/// How far a single node's timestamp may advance the replicated clock. A larger jump needs clock
/// readings from a majority.
pub const MAX_JUMP: Span = Span(60_000);

impl<R: Records> Applying<'_, R> {
    /// Advances the replicated clock to the command's time. Rejects a large jump that only one
    /// node's clock supports.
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

    /// Returns the median of a majority's clock readings, which a single wrong clock cannot move
    /// far.
    fn witnessed(&self, readings: &BTreeMap<NodeId, Time>) -> Result<Time, Stop> {
        // Count only voters that have acknowledged the active KEK, because a member that never
        // started cannot report its clock.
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
