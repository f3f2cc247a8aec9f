//! Finds the chains in a destination, and selects those of one cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use crypto::backup::{DecryptingReader, Identities, OpenError, cluster_label};
use model_types::ClusterId;

use super::plan::Chain;
use super::problem::Problem;
use super::{BackupFailure, Selection, parallel};
use crate::destination::{Destination, Entry};
use crate::names::{BACKUP_EXTENSION, BackupName, ChainName, INCREMENT_EXTENSION, IncrementName};

/// How many `.age` files with other names than those of scheduled backups are opened.
const DOWNLOADS_MAX: usize = 10_000;
/// How many unknown subfolders are searched for misplaced increments.
const UNKNOWN_FOLDERS_MAX: usize = 1_000;
/// How many of the last increments in such a subfolder are considered.
const MISPLACED_MAX: usize = 10_000;
/// How many chains with doubtful times are searched for another history.
const LATEST_CHAINS_MAX: usize = 16;
const RENAMED: &str = "it was renamed or forged: no node gives an increment such a name";
const MISPLACED: &str = "this increment has later changes, but is misplaced: it must be in a folder \
                         that is named like its full backup, with `-` and the cluster's id in place of `.age`";

/// The chains of a destination, or of one cluster in it.
#[derive(Clone, Default)]
pub(super) struct Catalog {
    pub(super) chains: Vec<Chain>,
    /// See [`super::ChainSummary::ignored`].
    pub(super) ignored: Vec<String>,
    /// The files that may hold any state, but cannot be read.
    pub(super) unidentified: Vec<Problem>,
    /// What may hide increments of a chain.
    pub(super) doubts: Vec<(ChainName, Problem)>,
    pub(super) strays: Vec<Stray>,
    /// The entries of the top level that are neither backups nor increments.
    unknown: Vec<Entry>,
}

/// An increment that a copy has renamed, or has put outside the folder of its chain.
#[derive(Clone)]
pub(super) struct Stray {
    pub(super) name: IncrementName,
    pub(super) path: String,
    pub(super) cause: &'static str,
}

/// Why no cluster can be selected. The list of the clusters follows each message.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClusterChoiceError {
    #[error("it has no backup of the cluster {0}, only of these:")]
    Missing(ClusterId),
    #[error(
        "it has backups of several clusters, because every restore, recovery or rehearsal creates a \
         new one. Choose one with --cluster. A cluster lacks the keys that were created in its \
         successors, so choose the last successor that was not a rehearsal:"
    )]
    Ambiguous,
}

impl Catalog {
    /// Lists the entries of the top level that `is_relevant` accepts. The increments are not
    /// listed yet.
    pub(super) fn read(
        destination: &Destination,
        identities: &Identities,
        is_relevant: &dyn Fn(&Entry) -> bool,
    ) -> Result<Self, BackupFailure> {
        let entries = destination.list("", None);
        let entries = entries.map_err(|error| BackupFailure::inconclusive(destination, &error))?;
        let mut catalog = Self::default();
        let mut backups = BTreeMap::new();
        let mut folders = Vec::new();
        for entry in entries.into_iter().filter(is_relevant) {
            if entry.path.ends_with(BACKUP_EXTENSION) {
                backups.insert(entry.path.clone(), entry);
            } else if entry.path.ends_with(INCREMENT_EXTENSION) {
                catalog.strays.extend(Stray::misplaced(entry));
            } else if let Some(folder) = ChainName::parse(entry.name()) {
                folders.push(folder);
            } else if !entry.path.starts_with("audit-") && entry.listed_bytes == 0 {
                catalog.unknown.push(entry);
            }
        }
        for folder in folders {
            catalog.chains.push(Chain {
                cluster: Some(folder.cluster),
                name: Some(folder.base),
                base_index: folder.base.index,
                base: backups.remove(&folder.base.to_string()),
                folder: Some(folder),
                ..Chain::default()
            });
        }
        catalog.identify_all(destination, identities, backups.into_values().collect());
        Ok(catalog)
    }

    /// Adds the full backups that have no increments.
    fn identify_all(&mut self, source: &Destination, identities: &Identities, files: Vec<Entry>) {
        const ADVICE: &str = "It may hold a newer state. Only if it does not";
        let (mut files, downloads): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|file| BackupName::parse(file.name()).is_some());
        if downloads.len() > DOWNLOADS_MAX {
            let cause = format!("only {DOWNLOADS_MAX} `.age` files with other names are read");
            let problem = Problem::from(BackupFailure::inconclusive(source, &cause));
            self.unidentified.push(problem.or_advise("If the others are not backups"));
        }
        files.extend(downloads.into_iter().take(DOWNLOADS_MAX));
        let headers = parallel::try_map(&files, |file| read_header(source, identities, file));
        for (file, header) in files.into_iter().zip(headers) {
            let path = source.locate(&file.path);
            let name = BackupName::parse(file.name());
            let chain = Chain { name, base: Some(file), ..Chain::default() };
            let (cluster, problem) = match header {
                Ok(Header::Read(cluster, base_index)) => {
                    self.chains.push(Chain { cluster: Some(cluster), base_index, ..chain });
                    continue;
                }
                Ok(Header::Closed(_, problem)) if name.is_none() => {
                    self.ignored.push(problem.failure.to_string());
                    continue;
                }
                Ok(Header::Closed(label, problem)) => (label, problem),
                Err(error) => (None, Problem::of_read(&path, &error)),
            };
            match name {
                // A scheduled backup stays a candidate, so that it is never skipped silently.
                Some(name) => {
                    let problem = Some(problem);
                    self.chains.push(Chain { cluster, base_index: name.index, problem, ..chain });
                }
                None if problem.is_damage() => self.ignored.push(problem.failure.to_string()),
                None => self.unidentified.push(problem.or_advise(ADVICE)),
            }
        }
    }

    pub(super) fn clusters(&self) -> BTreeSet<ClusterId> {
        self.chains.iter().filter_map(|chain| chain.cluster).collect()
    }

    /// Returns the cluster to read, or `None` if no file names one.
    pub(super) fn choose(
        &self,
        selection: Selection,
    ) -> Result<Option<ClusterId>, ClusterChoiceError> {
        let clusters = self.clusters();
        let live = selection.live_cluster.filter(|id| clusters.contains(id));
        match selection.cluster.or(live) {
            Some(id) if clusters.contains(&id) || clusters.is_empty() => Ok(Some(id)),
            Some(id) => Err(ClusterChoiceError::Missing(id)),
            None if clusters.len() <= 1 => Ok(clusters.first().copied()),
            None => Err(ClusterChoiceError::Ambiguous),
        }
    }

    /// Keeps the chains of one cluster, because log indexes of two clusters cannot be compared. An
    /// unreadable backup of its lineage may be one of them.
    pub(super) fn of_cluster(&self, destination: &Destination, cluster: Option<ClusterId>) -> Self {
        let own = self.chains.iter().filter(|chain| chain.cluster == cluster);
        let lineage = own.filter_map(|chain| chain.name).map(|name| name.lineage).next();
        let mut catalog = self.clone();
        catalog.chains.retain(|chain| {
            let is_related = chain.name.zip(lineage).is_none_or(|(name, own)| name.lineage == own);
            chain.cluster == cluster || (chain.cluster.is_none() && is_related)
        });
        catalog.search_unknown_folders(destination, cluster);
        catalog
    }

    /// Finds the increments in a renamed folder, or in a nested copy of the destination.
    fn search_unknown_folders(&mut self, destination: &Destination, cluster: Option<ClusterId>) {
        let mut folders = std::mem::take(&mut self.unknown);
        folders.sort_by_key(|entry| !entry.path.contains("strongroom-"));
        if folders.len() > UNKNOWN_FOLDERS_MAX {
            let count = folders.len() - UNKNOWN_FOLDERS_MAX;
            self.ignored.push(format!("{count} other entries, without a search for increments"));
            folders.truncate(UNKNOWN_FOLDERS_MAX);
        }
        let found = parallel::try_map(&folders, |folder| {
            let mut entries = destination.list(&folder.path, None)?;
            let own = entries.iter().filter_map(|entry| {
                let chain = ChainName::parse(entry.name())?;
                (Some(chain.cluster) == cluster).then_some((chain.base.index, entry.path.clone()))
            });
            if let Some((_, newest)) = own.max() {
                entries.extend(destination.list(&newest, None)?);
            }
            let strays = entries.into_iter().rev().filter_map(Stray::misplaced);
            Ok(strays.take(MISPLACED_MAX).collect::<Vec<_>>())
        });
        // These are files, broken links and folders such as `lost+found`.
        let usual = [ErrorKind::NotADirectory, ErrorKind::NotFound, ErrorKind::PermissionDenied];
        for (folder, strays) in folders.iter().zip(found) {
            match strays {
                Ok(strays) => self.strays.extend(strays),
                Err(error) if usual.contains(&error.kind()) => {}
                Err(error) => self.ignored.push(format!("{}: {error}", folder.path)),
            }
        }
    }

    /// Lists the increments of each chain that may go beyond the log index `floor`. A bucket can
    /// hold millions of older increments, so this costs one short request for each other chain.
    pub(super) fn list_increments(&mut self, destination: &Destination, floor: u64) {
        let bound = IncrementName::bound_after(floor);
        let is_unknown = |chain: &Chain| chain.listed_beyond.is_none_or(|listed| listed > floor);
        let mut chains = std::mem::take(&mut self.chains);
        let mut pending: Vec<_> = chains
            .iter_mut()
            .filter(|chain| is_unknown(chain))
            .filter_map(|chain| Some((chain.folder?, chain)))
            .collect();
        let listings = parallel::try_map(&pending, |(folder, _)| {
            let path = folder.to_string();
            if folder.base.index < floor && destination.list(&path, Some(&bound))?.is_empty() {
                return Ok(Vec::new());
            }
            destination.list(&path, None)
        });
        for ((folder, chain), files) in pending.iter_mut().zip(listings) {
            let is_skipped = files.as_ref().is_ok_and(Vec::is_empty);
            chain.listed_beyond = Some(if is_skipped { floor } else { 0 });
            let path = destination.locate(&folder.to_string());
            match files {
                Ok(files) => chain.increments = self.sort_files(destination, *folder, files),
                // Retention has just deleted this old chain.
                Err(error) if error.kind() == ErrorKind::NotFound && chain.base_index < floor => {}
                Err(error) if error.kind() == ErrorKind::NotADirectory => {
                    self.doubts.push((*folder, Problem::damaged(&path, &error)));
                }
                Err(error) => self.doubts.push((*folder, Problem::of_read(&path, &error))),
            }
        }
        self.chains = chains;
    }

    /// Returns the increments among the files in a chain's folder, and notes the other files.
    fn sort_files(
        &mut self,
        destination: &Destination,
        folder: ChainName,
        files: Vec<Entry>,
    ) -> BTreeMap<IncrementName, Entry> {
        let mut increments = BTreeMap::new();
        let mut others = Vec::new();
        for file in files {
            match IncrementName::parse(file.name()) {
                Some(name) => drop(increments.insert(name, file)),
                None => others.push(file),
            }
        }
        for file in others {
            let path = file.path.clone();
            match IncrementName::within(file.name()) {
                Some(name) if increments.contains_key(&name) => {
                    self.ignored.push(format!("{path}: it is a duplicate"));
                }
                Some(name) => self.strays.push(Stray { name, path, cause: RENAMED }),
                None if path.ends_with(INCREMENT_EXTENSION) => {
                    self.doubts
                        .push((folder, Problem::damaged(&destination.locate(&path), &RENAMED)));
                }
                // Copying a chain's folder to where it exists puts the copy inside it.
                None if file.name() == folder.to_string() => match destination.list(&path, None) {
                    Ok(nested) => {
                        self.strays.extend(nested.into_iter().filter_map(Stray::misplaced));
                    }
                    Err(error) => self.doubts.push((folder, Problem::of_read(&path, &error))),
                },
                None => self.ignored.push(format!("{path}: it is not an increment")),
            }
        }
        increments
    }

    /// Returns the increments of the chain that was started last. A name that is later than its
    /// chain's increments may come from a wrong clock, so the chain before it counts too.
    pub(super) fn latest_increments(
        &self,
        destination: &Destination,
    ) -> io::Result<Vec<(IncrementName, Entry)>> {
        let folders = self.chains.iter().filter_map(|chain| Some((chain.folder?, chain)));
        let mut folders: Vec<_> = folders.collect();
        folders.sort_by_key(|(folder, _)| Reverse(*folder));
        let mut latest = Vec::new();
        for (folder, chain) in folders.into_iter().take(LATEST_CHAINS_MAX) {
            let files = match chain.listed_beyond {
                Some(0) => chain.increments.values().cloned().collect(),
                _ => match destination.list(&folder.to_string(), None) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
                    files => files?,
                },
            };
            let named = |file: Entry| Some((IncrementName::parse(file.name())?, file));
            latest.extend(files.into_iter().filter_map(named));
            if latest.last().is_some_and(|(name, _)| name.at >= folder.base.at) {
                break;
            }
        }
        Ok(latest)
    }
}

impl Stray {
    fn misplaced(file: Entry) -> Option<Self> {
        Some(Self { name: IncrementName::within(file.name())?, path: file.path, cause: MISPLACED })
    }
}

/// What the start of a full backup says.
enum Header {
    /// Its cluster and its last log index.
    Read(ClusterId, u64),
    /// It is damaged or for other recipients. Its unencrypted label may still name its cluster.
    Closed(Option<ClusterId>, Problem),
}

fn read_header(source: &Destination, identities: &Identities, file: &Entry) -> io::Result<Header> {
    let path = source.locate(&file.path);
    let problem = match DecryptingReader::start(identities, source.open(file)?) {
        Ok(mut reader) => match raft_store::backup::identify(&mut reader) {
            Ok((cluster, index)) => return Ok(Header::Read(cluster, index)),
            Err(error) => match Problem::of_read(&path, &error) {
                problem if problem.is_damage() => problem,
                _ => return Err(error),
            },
        },
        Err(OpenError::Io(error)) => return Err(error),
        Err(error) => Problem::of_open(&path, &error),
    };
    Ok(Header::Closed(cluster_label(&mut source.open(file)?)?, problem))
}
