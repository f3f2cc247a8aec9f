//! Finds the chains in a destination, and selects those of one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::io;

use crypto::backup::{DecryptingReader, Identities, OpenError, cluster_label};
use model_types::{ClusterId, Time};

use super::plan::Chain;
use super::{BackupFailure, parallel};
use crate::destination::{Destination, Entry};
use crate::names::{
    BACKUP_EXTENSION, BackupName, ChainName, INCREMENT_EXTENSION, IncrementName, format_time,
};

/// The chains of one cluster.
pub(super) struct Catalog {
    pub(super) chains: Vec<Chain>,
    /// See [`super::ChainSummary::ignored`].
    pub(super) ignored: Vec<String>,
    /// One line about each other cluster that has backups in the destination.
    pub(super) other_clusters: String,
    /// The increments that are not in the folder of a chain, each with the time of its last change.
    pub(super) misplaced: Vec<(Time, String)>,
}

/// Why no cluster can be selected. Each variant has the list of the clusters that were found.
#[derive(Debug, thiserror::Error)]
enum ClusterChoiceError {
    #[error("it has no backup of the cluster {0}, only of these:{1}")]
    Missing(ClusterId, String),
    #[error(
        "it has backups of several clusters, because every restore or rehearsal creates a new one. \
         With --cluster, choose the cluster that served production last, or at the time of --until:{0}"
    )]
    Ambiguous(String),
}

impl Catalog {
    /// Lists the top level of a destination. The increments are not listed yet.
    pub(super) fn read(
        destination: &Destination,
        identities: &Identities,
        cluster: Option<ClusterId>,
    ) -> Result<Self, BackupFailure> {
        let unusable =
            |cause: &dyn std::fmt::Display| BackupFailure::inconclusive(destination, cause);
        let entries = destination.list("", None).map_err(|error| unusable(&error))?;
        let backups = entries.iter().filter(|entry| entry.path.ends_with(BACKUP_EXTENSION));
        let mut backups: BTreeMap<_, _> = backups.map(|entry| (entry.name(), entry)).collect();
        let mut chains = Vec::new();
        for folder in entries.iter().filter_map(|entry| ChainName::parse(entry.name())) {
            chains.push(Chain {
                cluster: Some(folder.cluster),
                name: Some(folder.base),
                base_index: folder.base.index,
                base: backups.remove(folder.base.to_string().as_str()).cloned(),
                folder: Some(folder),
                ..Chain::default()
            });
        }
        let others: Vec<_> = backups.into_values().collect();
        let mut ignored = Vec::new();
        for chain in parallel::map(&others, |file| identify(destination, identities, file)) {
            match chain? {
                Ok(chain) => chains.push(chain),
                Err(reason) => ignored.push(reason.to_string()),
            }
        }
        if chains.is_empty() {
            let reasons: Vec<_> = ignored.iter().map(|reason| format!("\n  {reason}")).collect();
            let cause = "it has no backup: name the folder or prefix that directly holds `strongroom-*.age`";
            return Err(unusable(&format_args!("{cause}{}", reasons.concat())));
        }
        let others = chains.iter().filter_map(|chain| chain.cluster);
        let others = others.filter(|other| cluster.is_some_and(|id| id != *other)).collect();
        let other_clusters = describe_clusters(&chains, &others);
        let chains =
            select_cluster(chains, cluster, &mut ignored).map_err(|cause| unusable(&cause))?;
        let misplaced = misplaced_increments(destination, &entries, &chains);
        Ok(Self { chains, ignored, other_clusters, misplaced })
    }

    /// Lists the increments of each chain that may go beyond the log index `floor`. A bucket can
    /// hold millions of older increments, so this costs one short request for each other chain.
    /// Returns the paths of the increments whose names are invalid.
    pub(super) fn list_increments(
        &mut self,
        destination: &Destination,
        floor: u64,
    ) -> io::Result<Vec<String>> {
        let bound = IncrementName::bound_after(floor);
        let listings = parallel::map(&self.chains, |chain| {
            let is_unknown = chain.listed_beyond.is_none_or(|listed| listed > floor);
            let Some(folder) = chain.folder.filter(|_| is_unknown) else { return Ok(Vec::new()) };
            let folder = folder.to_string();
            if chain.base_index < floor && destination.list(&folder, Some(&bound))?.is_empty() {
                return Ok(Vec::new());
            }
            destination.list(&folder, None)
        });
        let mut misnamed = Vec::new();
        for (chain, files) in self.chains.iter_mut().zip(listings) {
            let files = match files {
                // Retention has just deleted this old chain.
                Err(error)
                    if error.kind() == io::ErrorKind::NotFound && chain.base_index < floor =>
                {
                    Vec::new()
                }
                files => files?,
            };
            let listed = if files.is_empty() { floor } else { 0 };
            chain.listed_beyond = Some(listed.min(chain.listed_beyond.unwrap_or(listed)));
            for file in files {
                match IncrementName::parse(file.name()) {
                    Some(name) => drop(chain.increments.insert(name, file)),
                    None if file.path.ends_with(INCREMENT_EXTENSION) => misnamed.push(file.path),
                    // Copying a chain's folder to where it exists puts the copy inside it.
                    None if ChainName::parse(file.name()).is_some() => {
                        let nested = destination.list(&file.path, None)?;
                        self.misplaced.extend(nested.iter().filter_map(time_and_path));
                    }
                    None => self.ignored.push(format!("{}: it is not an increment", file.path)),
                }
            }
        }
        Ok(misnamed)
    }

    /// Returns the increments of the chain that was started last. Those that
    /// [`Self::list_increments`] has skipped are listed now.
    pub(super) fn latest_increments(&self, destination: &Destination) -> io::Result<Vec<Entry>> {
        let Some(chain) = self.chains.iter().max_by_key(|chain| chain.folder) else {
            return Ok(Vec::new());
        };
        match chain.folder.filter(|_| chain.increments.is_empty()) {
            Some(folder) => destination.list(&folder.to_string(), None),
            None => Ok(chain.increments.values().cloned().collect()),
        }
    }
}

/// Finds the increments that a copy has put into the top level, a renamed folder or a nested copy
/// of the destination.
fn misplaced_increments(
    destination: &Destination,
    top_level: &[Entry],
    chains: &[Chain],
) -> Vec<(Time, String)> {
    // Listing fails if the entry is a file.
    let list = |entry: &Entry| destination.list(&entry.path, None).unwrap_or_default();
    let is_unknown = |entry: &&Entry| {
        !entry.name().starts_with("audit-")
            && ![BACKUP_EXTENSION, INCREMENT_EXTENSION].iter().any(|end| entry.path.ends_with(end))
            && ChainName::parse(entry.name()).is_none()
    };
    let cluster = chains.iter().find_map(|chain| chain.cluster);
    let is_own_chain = |entry: &&Entry| {
        ChainName::parse(entry.name()).is_some_and(|chain| Some(chain.cluster) == cluster)
    };
    let nested: Vec<_> = top_level.iter().filter(is_unknown).flat_map(list).collect();
    let newest = nested.iter().filter(is_own_chain).max_by_key(|entry| entry.name());
    let deeper = newest.map(list).unwrap_or_default();
    top_level.iter().chain(&nested).chain(&deeper).filter_map(time_and_path).collect()
}

fn time_and_path(increment: &Entry) -> Option<(Time, String)> {
    Some((IncrementName::time_in(increment.name())?, increment.path.clone()))
}

/// Describes a full backup that has no increments. The inner error says why the file is ignored.
fn identify(
    destination: &Destination,
    identities: &Identities,
    file: &Entry,
) -> Result<Result<Chain, BackupFailure>, BackupFailure> {
    let path = destination.locate(&file.path);
    let unreadable = |error: io::Error| BackupFailure::inconclusive(&path, &error);
    let open = || destination.open(file).map_err(unreadable);
    let name = BackupName::parse(file.name());
    let chain = |cluster, base_index| Chain {
        cluster,
        name,
        base_index,
        base: Some(file.clone()),
        ..Chain::default()
    };
    let reason = match DecryptingReader::start(identities, open()?) {
        Ok(mut reader) => match raft_store::backup::identify(&mut reader) {
            Ok((cluster, index)) => return Ok(Ok(chain(Some(cluster), index))),
            Err(error) => match BackupFailure::of_read(&path, &error) {
                damage @ BackupFailure::Damaged(_) => damage,
                failure @ BackupFailure::Inconclusive(_) => return Err(failure),
            },
        },
        Err(OpenError::Io(error)) => return Err(unreadable(error)),
        Err(error) => BackupFailure::of_open(&path, &error),
    };
    // An unreadable scheduled backup stays a candidate, so that it is never skipped silently.
    let label = cluster_label(&mut open()?).map_err(unreadable)?;
    Ok(name.map(|name| chain(label, name.index)).ok_or(reason))
}

/// Keeps the chains of one cluster, because log indexes of two clusters cannot be compared.
fn select_cluster(
    mut chains: Vec<Chain>,
    wanted: Option<ClusterId>,
    ignored: &mut Vec<String>,
) -> Result<Vec<Chain>, ClusterChoiceError> {
    let clusters: BTreeSet<_> = chains.iter().filter_map(|chain| chain.cluster).collect();
    let selected = match wanted {
        Some(id) if clusters.contains(&id) || clusters.is_empty() => Some(id),
        None if clusters.len() <= 1 => clusters.first().copied(),
        Some(id) => {
            return Err(ClusterChoiceError::Missing(id, describe_clusters(&chains, &clusters)));
        }
        None => return Err(ClusterChoiceError::Ambiguous(describe_clusters(&chains, &clusters))),
    };
    let own = chains.iter().filter(|chain| chain.cluster == selected);
    let newest = own.filter_map(|chain| chain.name).max();
    let is_newer = |chain: &Chain| match chain.name.zip(newest) {
        Some((name, newest)) => name.lineage == newest.lineage && name.at >= newest.at,
        None => chain.name.is_some(),
    };
    let newer = chains.iter().filter(|chain| chain.cluster != selected && is_newer(chain));
    let newer: BTreeSet<_> = newer.filter_map(|chain| chain.cluster).collect();
    ignored
        .extend(newer.iter().map(|cluster| format!("the newer backups of the cluster {cluster}")));
    // An unreadable backup may be this cluster's, but matters only if none of them is newer.
    chains
        .retain(|chain| chain.cluster == selected || (chain.cluster.is_none() && is_newer(chain)));
    Ok(chains)
}

fn describe_clusters(chains: &[Chain], clusters: &BTreeSet<ClusterId>) -> String {
    let mut text = String::new();
    for cluster in clusters {
        let own = chains.iter().filter(|chain| chain.cluster == Some(*cluster));
        let count = own.clone().filter(|chain| chain.base.is_some()).count();
        let times: BTreeSet<Time> = own.filter_map(|chain| Some(chain.name?.at)).collect();
        let _ = write!(text, "\n  {cluster}  full backups: {count}");
        if let Some((first, last)) = times.first().zip(times.last()) {
            let _ = write!(text, ", from {} to {}", format_time(*first), format_time(*last));
        }
    }
    text
}
