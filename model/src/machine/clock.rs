//! The replicated clock: the latest timestamp of any applied command.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{NodeId, Span, Time};

use super::change::Change;
use super::command::Command;
use super::context::{ApplyContext, ApplyError};
use super::records::read;
use super::reject::Reject;
use crate::at;
use crate::cluster::ClusterChange;
use crate::kek::KekEpoch;
use crate::members::Member;

/// How far the timestamp of one command may advance the state machine's clock. A larger jump needs
/// clock readings from a majority of the voters.
pub const CLOCK_JUMP_MAX: Span = Span(60_000);

impl ApplyContext<'_> {
    /// Advances the state machine's clock to the command's timestamp. A large jump is rejected
    /// unless clock readings from a majority of the voters confirm it.
    pub(super) fn advance_clock(&mut self, command: &Command) -> Result<(), ApplyError> {
        let first = matches!(command.change, Change::Cluster(ClusterChange::Initialise(_)));
        let proposed = if let Change::Cluster(ClusterChange::Tick(tick)) = &command.change {
            self.majority_time(&tick.readings)?
        } else if first || command.at <= self.now.plus(CLOCK_JUMP_MAX) {
            command.at
        } else {
            return Err(Reject::ClockAhead { log: self.now }.into());
        };
        if proposed > self.now {
            self.now = proposed;
            self.draft.put(at::clock(), &proposed);
        }
        Ok(())
    }

    /// Returns the median of the voters' clock readings, and fails unless a majority reported one.
    /// A single wrong clock cannot move the median far.
    fn majority_time(&self, readings: &BTreeMap<NodeId, Time>) -> Result<Time, ApplyError> {
        // A member that was admitted but never started cannot report its clock, so it must not
        // count towards the required majority. Count only voters that have acknowledged the active
        // KEK, which shows that they have run. An arbiter holds no KEK, so its reading shows that.
        let active = self.cluster()?.active_epoch;
        let stored = read::<KekEpoch>(&self.draft, &at::epoch(active))?
            .map_or_default(|epoch| epoch.acknowledged);
        let has_run = |member: &Member| {
            stored.contains(&member.node)
                || (member.is_arbiter() && readings.contains_key(&member.node))
        };
        let voters = crate::view::members(&self.draft)?.into_iter().filter(Member::has_vote);
        let voters: BTreeSet<_> = voters.filter(has_run).map(|member| member.node).collect();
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
