//! Chooses the files to restore from their names, and finds gaps. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{ClusterId, Time};

use super::problem::Problem;
use crate::chain::Linked;
use crate::destination::Entry;
use crate::names::{BackupName, ChainName, IncrementName};

/// A full backup and its increments, as a destination lists them.
#[derive(Clone, Debug, Default)]
pub(super) struct Chain {
    /// `None` if the full backup is unreadable, and nothing else names its cluster.
    pub(super) cluster: Option<ClusterId>,
    /// `None` for a downloaded backup, which has a name of the user's choice.
    pub(super) name: Option<BackupName>,
    pub(super) base_index: u64,
    /// The full backup, or `None` if it is missing.
    pub(super) base: Option<Entry>,
    /// Why the start of the full backup could not be read.
    pub(super) problem: Option<Problem>,
    pub(super) folder: Option<ChainName>,
    pub(super) increments: BTreeMap<IncrementName, Entry>,
    /// `increments` is complete if the chain goes beyond this log index.
    pub(super) listed_beyond: Option<u64>,
}

/// The files that lead to the chosen state.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    pub(super) chain: &'a Chain,
    pub(super) base: &'a Entry,
    pub(super) increments: Vec<IncrementName>,
}

/// The conditions under which a restore chooses its files.
#[derive(Debug)]
pub(super) struct Planner {
    pub(super) until: Time,
    /// The paths of the files that were read and cannot be used.
    pub(super) rejected: BTreeSet<String>,
    /// The log index and the time of each full backup that turned out to be after `until`.
    pub(super) too_recent: BTreeMap<u64, Time>,
}

impl Chain {
    /// Whether the name claims a later time. Nodes up to 0.5.0 took it from their own clocks, so
    /// it is only a hint.
    pub(super) fn is_named_after(&self, time: Time) -> bool {
        self.name.is_some_and(|name| name.at > time)
    }
}

impl Plan<'_> {
    pub(super) fn index(&self) -> u64 {
        self.increments.last().map_or(self.chain.base_index, |last| last.index)
    }
}

impl Planner {
    /// Returns the highest log index that a full backup reaches alone.
    pub(super) fn floor(&self, chains: &[Chain]) -> u64 {
        let usable = chains.iter().filter(|chain| self.usable_base(chain).is_some());
        usable.map(|chain| chain.base_index).max().unwrap_or(0)
    }

    /// Returns the chain and branch that reach the highest log index.
    pub(super) fn plan<'a>(&self, chains: &'a [Chain]) -> Option<Plan<'a>> {
        let plans = chains.iter().filter_map(|chain| {
            let base = self.usable_base(chain)?;
            let usable = chain.increments.iter().filter_map(|(name, file)| {
                (name.at <= self.until && !self.rejected.contains(&file.path)).then_some(*name)
            });
            let increments = Linked::new(chain.base_index, usable).longest_branch();
            Some(Plan { chain, base, increments })
        });
        plans.max_by_key(|plan| (plan.index(), plan.chain.base_index))
    }

    /// Removes and returns the chains that may begin before `until`, although their names in
    /// `postponed` say otherwise. Those are the chains that begin at or before the log index
    /// `reached`, and the next one unless an earlier log index is known to be too recent.
    pub(super) fn take_misdated(
        &self,
        chains: &[Chain],
        postponed: &mut Vec<Chain>,
        reached: u64,
    ) -> Vec<Chain> {
        let names = chains.iter().flat_map(|chain| chain.increments.keys());
        let later = names.filter(|name| name.at > self.until).map(|name| name.index);
        let later = later.chain(self.too_recent.keys().copied()).filter(|index| *index > reached);
        let undecided = reached.saturating_add(1)..later.min().unwrap_or(u64::MAX);
        let next = postponed.iter().map(|chain| chain.base_index);
        let last = next.filter(|index| undecided.contains(index)).min().unwrap_or(reached);
        postponed.extract_if(.., |chain| chain.base_index <= last).collect()
    }

    /// Describes the missing files that keep a restore from going beyond the log index `reached`.
    pub(super) fn gaps(&self, chains: &[Chain], reached: u64) -> Vec<String> {
        let mut gaps = Vec::new();
        for chain in chains {
            let names = chain.increments.keys().copied();
            let linked =
                Linked::new(chain.base_index, names.clone().filter(|_| chain.base.is_some()));
            let (connected, cut_off): (Vec<_>, Vec<_>) =
                names.partition(|name| linked.contains(name.index, name.hash));
            // A missing file may be from before `until`, unless a connected one is already later.
            let begins_later = chain.base_index > reached && chain.is_named_after(self.until);
            let ends_in_time = !begins_later && connected.iter().all(|name| name.at <= self.until);
            let is_wanted = |name: &IncrementName| {
                name.index > reached && (ends_in_time || name.at <= self.until)
            };
            let Some(folder) = chain.folder.filter(|_| cut_off.iter().any(is_wanted)) else {
                continue;
            };
            gaps.push(match chain.base {
                None => format!("the full backup {} is missing, but {folder} needs it", folder.base),
                Some(_) => format!(
                    "there is a gap before {folder}/{}: the increment that ends at log index {} is missing",
                    cut_off[0], cut_off[0].after
                ),
            });
        }
        gaps
    }

    fn usable_base<'a>(&self, chain: &'a Chain) -> Option<&'a Entry> {
        chain.base.as_ref().filter(|base| !self.rejected.contains(&base.path))
    }
}

#[cfg(test)]
mod tests {
    use model_types::Lineage;

    use super::*;

    /// Builds a chain from ranges of log indexes. An increment's time equals its last index.
    fn chain(base_index: u8, ranges: &[(u8, u8)]) -> Chain {
        let entry = |path| Entry { path, listed_bytes: 0 };
        let increment = |&(after, index): &(u8, u8)| {
            let name = IncrementName {
                index: index.into(),
                after: after.into(),
                at: Time(index.into()),
                previous: [after; 6],
                hash: [index; 6],
            };
            (name, entry(format!("{base_index}/{index}")))
        };
        let base = BackupName::new(Lineage([1; 16]), Time(0), base_index.into());
        Chain {
            base_index: base.index,
            base: Some(entry(base_index.to_string())),
            folder: Some(ChainName { base, cluster: ClusterId([2; 16]) }),
            increments: ranges.iter().map(increment).collect(),
            ..Chain::default()
        }
    }

    /// Returns the indexes of the chosen files, and the number of gaps.
    fn choose(chains: &[Chain], until: u64, rejected: &[&str]) -> (Vec<u64>, usize) {
        let rejected = rejected.iter().map(ToString::to_string).collect();
        let planner = Planner { until: Time(until), rejected, too_recent: BTreeMap::new() };
        let plan = planner.plan(chains).unwrap();
        let increments = plan.increments.iter().map(|name| name.index);
        let indexes = [plan.chain.base_index].into_iter().chain(increments).collect();
        (indexes, planner.gaps(chains, plan.index()).len())
    }

    #[test]
    fn the_highest_index_wins_and_only_gaps_that_matter_count() {
        let branched = [chain(1, &[(1, 3), (3, 4), (3, 5), (4, 7)])];
        assert_eq!(choose(&branched, 99, &[]), (vec![1, 3, 4, 7], 0));
        assert_eq!(choose(&branched, 6, &[]), (vec![1, 3, 5], 0));
        assert_eq!(choose(&branched, 99, &["1/4"]), (vec![1, 3, 5], 0));

        let overlapping = [chain(1, &[(1, 9)]), chain(5, &[(5, 8)])];
        assert_eq!(choose(&overlapping, 99, &[]), (vec![1, 9], 0));
        assert_eq!(choose(&overlapping, 99, &["1"]), (vec![5, 8], 0));

        let broken = || chain(1, &[(1, 2), (2, 3), (5, 7)]);
        assert_eq!(choose(&[broken()], 99, &[]), (vec![1, 2, 3], 1));
        assert_eq!(choose(&[broken()], 6, &[]), (vec![1, 2, 3], 1), "it may be before the time");
        assert_eq!(choose(&[broken()], 2, &[]), (vec![1, 2], 0), "it is after the time");
        assert_eq!(choose(&[broken(), chain(7, &[])], 99, &[]), (vec![7], 0));

        let orphans = || Chain { base: None, ..chain(5, &[(5, 8)]) };
        assert_eq!(choose(&[chain(1, &[]), orphans()], 99, &[]), (vec![1], 1));
        assert_eq!(choose(&[orphans(), chain(9, &[])], 99, &[]), (vec![9], 0), "it has expired");
    }

    #[test]
    fn a_chain_with_a_late_name_is_tried_unless_an_earlier_index_is_too_recent() {
        let take = |known: Chain, too_recent: &[(u64, Time)], reached| {
            let too_recent = too_recent.iter().copied().collect();
            let planner = Planner { until: Time(6), rejected: BTreeSet::new(), too_recent };
            let mut postponed = vec![chain(20, &[]), chain(2, &[]), chain(10, &[])];
            let taken = planner.take_misdated(&[known], &mut postponed, reached);
            taken.iter().map(|chain| chain.base_index).collect::<Vec<_>>()
        };
        assert_eq!(take(chain(1, &[(1, 5)]), &[], 5), [2, 10]);
        assert_eq!(take(chain(1, &[(1, 5), (5, 10)]), &[], 5), [2]);
        assert_eq!(take(chain(1, &[(1, 5), (5, 11)]), &[], 5), [2, 10]);
        assert_eq!(take(chain(1, &[(1, 5)]), &[(8, Time(8))], 5), [2]);
        assert_eq!(take(chain(1, &[]), &[], 1), [2]);
    }
}
