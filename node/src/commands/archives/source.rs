//! Lists and reads the files of an audit archive, within limits of time, size and number.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use backup_service::AuditArchive;
use backup_store::{Destination, Entry};
use crypto::backup::{DecryptingReader, Identities};
use model_types::ClusterId;
use raft_store::archive::Archive;

use crate::logging::print_stderr;

/// The time for listing the newest files, which also shows whether the destination responds.
const SHORT_LIST_TIMEOUT: Duration = Duration::from_secs(30);
const LIST_TIMEOUT: Duration = Duration::from_mins(5);
/// The time for one group of files, plus [`TIMEOUT_PER_LEAF`].
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT_PER_LEAF: Duration = Duration::from_millis(1);
/// A step of the import reads no more files once failed reads have taken this long.
const FAILING_TIME_MAX: Duration = Duration::from_secs(30);
const FILES_MAX: usize = 2_000_000;
/// The size of a file, plus [`BYTES_PER_LEAF_MAX`]. A typical leaf has 200 bytes.
const FILE_BYTES_MAX: u64 = 8 << 20;
const BYTES_PER_LEAF_MAX: u64 = 8 << 10;
/// The files of a group are read at the same time.
const GROUP_FILES_MAX: usize = 32;
const GROUP_LEAVES_MAX: u64 = 1 << 16;
/// Files stay in memory up to this size, so that few are downloaded twice.
const CACHE_BYTES_MAX: usize = 128 << 20;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
const NAMED_PROBLEMS_MAX: usize = 5;

/// A file's position in [`ArchiveSource::names`].
pub(super) type FileId = usize;

/// The order in which the caller will probably read further files.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    Older,
    Newer,
}

/// The audit archives of a cluster and its predecessors in one destination.
pub(super) struct ArchiveSource {
    destination: Destination,
    identities: Arc<Identities>,
    /// Ordered by their last leaf.
    pub(super) names: Vec<AuditArchive>,
    entries: Vec<Entry>,
    /// The folder of the cluster that is restored.
    own_folder: String,
    cache: BTreeMap<FileId, Result<Arc<Archive>, String>>,
    cache_bytes: usize,
    rejected: BTreeSet<FileId>,
    problems: Vec<String>,
    failing_time: Duration,
    read_count: usize,
    reported_at: Instant,
}

impl ArchiveSource {
    /// Lists the archives of `clusters`, of which the first is the one that is restored.
    pub(super) fn open(
        destination: Destination,
        identities: Identities,
        clusters: &[ClusterId],
        segment_leaves: u64,
        log_size: u64,
    ) -> Self {
        let mut problems = Vec::new();
        let mut list = |folder: &str, start_after: Option<String>, limit: Duration| {
            let source = destination.clone();
            let path = folder.to_owned();
            let listing = spawn(move || source.list(&path, start_after.as_deref()));
            match receive(&listing, Instant::now() + limit) {
                Ok(entries) => Some(entries),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Some(Vec::new()),
                Err(error) => {
                    problems.push(format!("{}: {error}", destination.locate(folder)));
                    None
                }
            }
        };
        let mut entries = Vec::new();
        let mut responds = true;
        for cluster in clusters {
            let folder = AuditArchive::folder(*cluster);
            let bound = AuditArchive::parts_reaching(log_size - log_size % segment_leaves);
            let Some(newest) = list(&folder, Some(bound), SHORT_LIST_TIMEOUT) else {
                responds = false;
                break;
            };
            // If there are too many files to list, the newest parts are better than nothing.
            entries.extend(list(&folder, None, LIST_TIMEOUT).unwrap_or(newest));
        }
        // `--audit` may name the archive's own folder.
        if entries.is_empty() && responds {
            entries = list("", None, SHORT_LIST_TIMEOUT).unwrap_or_default();
        }
        let parse =
            |entry: Entry| Some((AuditArchive::parse(entry.name(), segment_leaves)?, entry));
        let mut files: Vec<_> = entries.into_iter().filter_map(parse).collect();
        files.sort();
        if files.len() > FILES_MAX {
            problems.push(format!("{destination}: only the newest {FILES_MAX} files are used"));
            files.drain(..files.len() - FILES_MAX);
        }
        let (names, entries) = files.into_iter().unzip();
        Self {
            destination,
            identities: Arc::new(identities),
            names,
            entries,
            own_folder: AuditArchive::folder(clusters[0]),
            cache: BTreeMap::new(),
            cache_bytes: 0,
            rejected: BTreeSet::new(),
            problems,
            failing_time: Duration::ZERO,
            read_count: 0,
            reported_at: Instant::now(),
        }
    }

    /// Returns the files whose end is in `ends`.
    pub(super) fn ending_in(&self, ends: Range<u64>) -> Range<FileId> {
        let position = |end| self.names.partition_point(|name| name.end < end);
        position(ends.start)..position(ends.end)
    }

    /// Whether a predecessor wrote the file. Its newest records may not be part of this log.
    pub(super) fn is_inherited(&self, file: FileId) -> bool {
        self.entries[file].path.split_once('/').is_some_and(|(folder, _)| folder != self.own_folder)
    }

    /// Renews the time for failed reads, so that bad files in one step do not prevent the next.
    pub(super) fn begin_step(&mut self) {
        self.failing_time = Duration::ZERO;
    }

    /// Returns `None` if the file cannot be read. [`Self::warnings`] then names it. A rejected file is
    /// still returned, because its newer records may have verified.
    pub(super) fn read(&mut self, file: FileId, next: Direction) -> Option<Arc<Archive>> {
        if !self.cache.contains_key(&file) && self.failing_time < FAILING_TIME_MAX {
            self.read_group(file, next);
        }
        self.cache.get(&file)?.clone().inspect_err(|cause| self.reject(file, cause)).ok()
    }

    /// Notes that a file is unusable, at least in part.
    pub(super) fn reject(&mut self, file: FileId, cause: &str) {
        if self.rejected.insert(file) {
            let path = self.destination.locate(&self.entries[file].path);
            self.problems.push(format!("{path}: {cause}"));
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let named = self.problems.iter().take(NAMED_PROBLEMS_MAX);
        let mut warnings: Vec<_> =
            named.map(|problem| format!("the audit import skipped {problem}")).collect();
        let others = self.problems.len() - warnings.len();
        warnings
            .extend((others > 0).then(|| format!("the audit import skipped {others} more files")));
        warnings
    }

    fn read_group(&mut self, file: FileId, next: Direction) {
        if self.cache_bytes > CACHE_BYTES_MAX {
            self.cache.retain(|_, result| result.is_err());
            self.cache_bytes = 0;
        }
        let others: Vec<_> = match next {
            Direction::Older => {
                let older = self.ending_in(0..self.names[file].first + 1);
                older.rev().take(GROUP_FILES_MAX - 1).collect()
            }
            Direction::Newer => (file + 1..self.names.len()).take(GROUP_FILES_MAX - 1).collect(),
        };
        let mut leaves = 0;
        let mut reads = Vec::new();
        for id in [file].into_iter().chain(others).filter(|id| !self.cache.contains_key(id)) {
            let name = self.names[id];
            if leaves + (name.end - name.first) > GROUP_LEAVES_MAX && id != file {
                break;
            }
            leaves += name.end - name.first;
            let destination = self.destination.clone();
            let identities = Arc::clone(&self.identities);
            let entry = self.entries[id].clone();
            reads.push((id, spawn(move || read_file(&destination, &entry, name, &identities))));
        }
        let started_at = Instant::now();
        let limit = READ_TIMEOUT + TIMEOUT_PER_LEAF * u32::try_from(leaves).unwrap_or(u32::MAX);
        let mut has_failed = false;
        for (id, read) in reads {
            let result = receive(&read, started_at + limit);
            let batches = result.iter().flat_map(|archive| &archive.batches);
            self.cache_bytes += batches.map(|batch| batch.bundle.len()).sum::<usize>();
            has_failed |= result.is_err();
            self.cache.insert(id, result.map(Arc::new).map_err(|error| error.to_string()));
            self.read_count += 1;
        }
        if has_failed {
            self.failing_time += started_at.elapsed();
            if self.failing_time >= FAILING_TIME_MAX {
                let problem =
                    format!("further files, because reads failed for {FAILING_TIME_MAX:?}");
                self.problems.insert(0, problem);
            }
        }
        if self.reported_at.elapsed() >= PROGRESS_INTERVAL {
            self.reported_at = Instant::now();
            print_stderr(format_args!(
                "read {} audit files, and reached record {}",
                self.read_count, self.names[file].first
            ));
        }
    }
}

fn read_file(
    destination: &Destination,
    entry: &Entry,
    name: AuditArchive,
    identities: &Identities,
) -> io::Result<Archive> {
    // Opening a FIFO would block.
    if let Some(folder) = destination.as_folder()
        && !folder.join(&entry.path).metadata()?.is_file()
    {
        return Err(io::Error::other("it is not a regular file"));
    }
    let limit = FILE_BYTES_MAX + BYTES_PER_LEAF_MAX * (name.end - name.first);
    if destination.size(entry)? > limit {
        return Err(io::Error::other(format!("it exceeds the limit of {limit} bytes")));
    }
    let source = destination.open(entry)?.take(limit);
    let decrypted = DecryptingReader::start(identities, source).map_err(io::Error::other)?;
    Archive::read(decrypted, &name.leaves())
}

/// A call that hangs cannot be cancelled, so it runs on a thread that nothing joins.
fn spawn<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> mpsc::Receiver<io::Result<T>> {
    let (sender, receiver) = mpsc::channel();
    let thread = std::thread::Builder::new().name("audit-import".into());
    // If the thread cannot start, the receiver reports that the sender is gone.
    drop(thread.spawn(move || drop(sender.send(call()))));
    receiver
}

fn receive<T>(result: &mpsc::Receiver<io::Result<T>>, deadline: Instant) -> io::Result<T> {
    let result = result.recv_timeout(deadline.saturating_duration_since(Instant::now()));
    result.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "no response in time"))?
}
