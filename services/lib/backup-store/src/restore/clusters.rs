//! Relates the clusters in a destination to each other. Only their states show which was restored
//! from which, so each is read.

use std::collections::BTreeSet;
use std::fmt::Write;

use model::{KeyVersion, StateReadError, Succession, SuccessionCause, view};
use model_types::ClusterId;

use super::catalog::Catalog;
use super::material::MissingMaterial;
use super::{BackupFailure, BackupReader, LoadedBackup, Selection};
use crate::destination::{Destination, Entry};
use crate::names::{BackupName, ChainName, format_time};

/// How many clusters a command reads besides the chosen one.
const CLUSTERS_MAX: usize = 32;

/// What the other clusters of its lineage have that a state lacks, with one sentence for each.
#[derive(Debug, Default)]
pub struct Relatives {
    /// The clusters that succeeded the state's cluster and have other key material, or that cannot
    /// be ruled out because they are unreadable.
    pub superseding: Vec<String>,
    /// The clusters that have or may have other key material, but only share a predecessor.
    pub diverged: Vec<String>,
}

impl BackupReader<'_> {
    /// Compares `backup`, which was read from `source` or from one of its files, with the other
    /// clusters there. Its predecessors are not read.
    pub fn compare_with_relatives(
        &self,
        source: &Destination,
        backup: &LoadedBackup,
    ) -> Result<Relatives, BackupFailure> {
        let mut relatives = Relatives::default();
        if backup.chain.as_ref().is_some_and(|chain| !chain.has_other_clusters) {
            return Ok(relatives);
        }
        // A single file often lies among downloads, which do not make their folder a destination.
        let is_relevant = |entry: &Entry| {
            let name = entry.name();
            backup.chain.is_some()
                || BackupName::parse(name).is_some()
                || ChainName::parse(name).is_some()
        };
        let catalog = Catalog::read(source, self.identities, &is_relevant)?;
        let unreadable = |error| BackupFailure::inconclusive(source, &error);
        let history = view::successions(&backup.records).map_err(unreadable)?;
        let related = catalog
            .chains
            .iter()
            .filter(|chain| chain.name.is_none_or(|name| name.is_of(backup.cluster.lineage)));
        let mut others: BTreeSet<_> = related.filter_map(|chain| chain.cluster).collect();
        others.remove(&backup.cluster.id);
        others.retain(|other| history.iter().all(|succession| succession.from != *other));
        // Log indexes continue across a restore, so a successor has none from before this cluster.
        let inherited = history.last().map_or(0, |succession| succession.index);
        let has_earlier_index = |id| {
            let mut chains = catalog.chains.iter();
            chains.any(|chain| chain.cluster == Some(id) && chain.base_index <= inherited)
        };
        for (id, other) in self.read_each(source, &catalog, others) {
            match other {
                Ok(other) => self.compare(backup, &other, &mut relatives).map_err(unreadable)?,
                Err(failure) if has_earlier_index(id) => {
                    relatives.diverged.push(format!("ignored the older cluster {id}: {failure}"));
                }
                Err(failure) => relatives.superseding.push(format!(
                    "the cluster {id} may be a successor with more keys, but cannot be read: {failure}"
                )),
            }
        }
        Ok(relatives)
    }

    fn compare(
        &self,
        backup: &LoadedBackup,
        other: &LoadedBackup,
        relatives: &mut Relatives,
    ) -> Result<(), StateReadError> {
        let history = view::successions(&other.records)?;
        let Some(last) = history.len().checked_sub(1) else { return Ok(()) };
        if other.cluster.lineage != backup.cluster.lineage {
            return Ok(());
        }
        let start = history.iter().position(|succession| succession.from == backup.cluster.id);
        let history = &history[start.unwrap_or(last)..];
        // What a successor has inherited is the cluster's own, which `until` leaves out on purpose.
        let is_relevant = |version: &KeyVersion| {
            self.selection.until.is_none() || version.created_at >= history[0].at
        };
        let missing = MissingMaterial::find(&backup.records, &other.records, &is_relevant)?;
        let subject = format!("the cluster {}, {},", other.cluster.id, describe_origin(history));
        let problem = other.chain.as_ref().and_then(|chain| chain.problems.first());
        let list =
            if start.is_some() { &mut relatives.superseding } else { &mut relatives.diverged };
        if let Some(missing) = missing {
            list.push(format!("{subject} has key material that this state lacks {missing}"));
        } else if let Some(problem) = problem {
            list.push(format!("{subject} may have more keys than can be read: {problem}"));
        }
        Ok(())
    }

    /// Returns one line for each cluster, with its origin.
    pub(super) fn describe_clusters(
        &self,
        source: &Destination,
        catalog: &Catalog,
        clusters: BTreeSet<ClusterId>,
    ) -> String {
        let mut text = String::new();
        for (id, state) in self.read_each(source, catalog, clusters) {
            let own = catalog.chains.iter().filter(|chain| chain.cluster == Some(id));
            let count = own.filter(|chain| chain.base.is_some()).count();
            let details = state.map_err(|failure| failure.to_string()).and_then(|state| {
                let history =
                    view::successions(&state.records).map_err(|error| error.to_string())?;
                let origin = describe_origin(&history[history.len().saturating_sub(1)..]);
                Ok(format!("complete up to {}, {origin}", format_time(state.complete_at)))
            });
            let details = details.unwrap_or_else(|cause| format!("origin unknown: {cause}"));
            let _ = write!(text, "\n  {id}  full backups: {count}, {details}");
        }
        text
    }

    /// Reads the most recent usable state of each cluster, one at a time.
    fn read_each(
        &self,
        source: &Destination,
        catalog: &Catalog,
        clusters: BTreeSet<ClusterId>,
    ) -> impl Iterator<Item = (ClusterId, Result<LoadedBackup, BackupFailure>)> {
        let selection = Selection { accepts_incomplete: true, ..Selection::default() };
        let reader = BackupReader { selection, ..*self };
        clusters.into_iter().enumerate().map(move |(number, id)| {
            if number >= CLUSTERS_MAX {
                let cause = format!("at most {CLUSTERS_MAX} clusters are read");
                return (id, Err(BackupFailure::Inconclusive(cause)));
            }
            (id, reader.read_chains(source, catalog.of_cluster(source, Some(id))))
        })
    }
}

/// Describes the restores and recoveries in `history`, newest first.
pub fn describe_origin(history: &[Succession]) -> String {
    let describe = |Succession { cause, from, at, reason, .. }: &Succession| {
        let verb = match cause {
            SuccessionCause::Restored => "restored",
            SuccessionCause::Recovered => "recovered",
        };
        let reason = if reason.is_empty() { String::new() } else { format!(" ({reason:?})") };
        format!("{verb} at {}{reason} from {from}", format_time(*at))
    };
    let steps: Vec<_> = history.iter().rev().map(describe).collect();
    if steps.is_empty() { "an original cluster".into() } else { steps.join(", which was ") }
}
