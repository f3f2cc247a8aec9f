//! Creates the first replica of a restored cluster from records that the caller supplies.
//!
//! The records are written as a snapshot, the log starts after it, and the configured node is the
//! only member.

use std::collections::BTreeSet;
use std::io;

use model::{Changes, Records, StateReadError};
use tokio::sync::oneshot;

use crate::config::Config;
use crate::error::OpenError;
use crate::recovery::{ReplicaIdentity, lock_empty_dir, log_options, open_directories};
use crate::snapshots::{SnapshotDirectory, SnapshotFile, SnapshotWriter};
use crate::storage::completion::completion;
use crate::storage::raft_format::encode;
use crate::types::{Membership, SnapshotMeta, Vote, log_id};

/// The number of records read per scan.
const PAGE_RECORDS: usize = 1_024;

/// The number, total size and digest of the records in a replica created by a restore.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SeedSummary {
    pub records: u64,
    pub bytes: u64,
    /// The digest of all records, as 64 hexadecimal digits.
    pub digest: String,
}

/// Creates a replica in an empty directory, whose state at the given log position is `base` with
/// `changes` applied. Files left by a crash during this call are not recognized as a replica.
pub fn seed_replica(
    config: &Config,
    (term, index): (u64, u64),
    base: &impl Records,
    changes: &Changes,
) -> Result<SeedSummary, OpenError> {
    let _lock = lock_empty_dir(config)?;
    let (generations, snapshots) = open_directories(config)?;
    let seeded = (|| {
        let file = write_snapshot(config, &snapshots, (term, index), base, changes)?;
        let loaded = generations.create_from_snapshot(&file)?;
        generations.activate(&loaded.current())?;
        let state_meta = &loaded.meta;
        let records = state_meta.records;
        let bytes = state_meta.bytes;
        let digest = state_meta.digest.to_hex();
        Ok(SeedSummary { records, bytes, digest })
    })();
    let seeded = seeded.map_err(OpenError::io(&config.dir))?;
    begin_log(config, term, index)?;
    // Write `node.json` last, because its presence marks the replica as fully created.
    ReplicaIdentity::from_config(config).write(config)?;
    Ok(seeded)
}

fn write_snapshot(
    config: &Config,
    snapshots: &SnapshotDirectory,
    (term, index): (u64, u64),
    base: &impl Records,
    changes: &Changes,
) -> io::Result<SnapshotFile> {
    let node = BTreeSet::from([config.node.0]);
    let members = openraft::Membership::new(vec![node.clone()], node).map_err(io::Error::other)?;
    let at = Some(log_id(term, index));
    let meta = SnapshotMeta { last_log_id: at, last_membership: Membership::new(at, members) };
    let temporary = snapshots.temporary_path();
    let mut writer =
        SnapshotWriter::create(snapshots.disk(), &temporary, snapshots.origin(), &meta)?;
    for page in merged_pages(base, changes) {
        writer.records(&page.map_err(io::Error::other)?)?;
    }
    snapshots.add(&SnapshotFile::new(snapshots.disk(), &temporary, meta, writer.finish()?)?)
}

/// Creates an empty log that starts after `index`, with a vote for this node in `term`.
fn begin_log(config: &Config, term: u64, index: u64) -> Result<(), OpenError> {
    let log = wal::Log::create(&config.dir.join("log"), log_options(config))?;
    let purged = wal::PurgePoint { index, term, note: Vec::new() };
    let (done, first) = completion();
    log.save_vote(encode(&Vote::new(term, config.node.0)), done);
    let (done, second) = completion();
    log.purge(purged, done);
    let written = wait_for_write(first).and_then(|()| wait_for_write(second));
    let written = written.and_then(|()| log.close().map_err(io::Error::other));
    written.map_err(OpenError::io(&config.dir))
}

fn wait_for_write(done: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    done.blocking_recv().map_err(io::Error::other)?
}

/// Yields the records of `base` with `changes` applied, in key order and in pages. A page may be
/// empty.
fn merged_pages<'a>(
    base: &'a impl Records,
    changes: &'a Changes,
) -> impl Iterator<Item = Result<Vec<model::Record>, StateReadError>> + 'a {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let mut after: Option<Vec<u8>> = None;
    let mut finished = false;
    std::iter::from_fn(move || {
        if finished {
            return None;
        }
        let page = match base.scan(&[], after.as_deref(), PAGE_RECORDS) {
            Ok(page) => page,
            Err(error) => {
                finished = true;
                return Some(Err(error));
            }
        };
        let upto = page.last().filter(|_| page.len() == PAGE_RECORDS).map(|(name, _)| name.clone());
        finished = upto.is_none();
        let from = after.as_ref().map_or(Unbounded, Excluded);
        let to = upto.as_ref().map_or(Unbounded, Included);
        let mut page_changes = changes.range::<Vec<u8>, _>((from, to)).peekable();
        after = upto;
        if page_changes.peek().is_none() {
            return Some(Ok(page));
        }
        let mut merged: Changes =
            page.into_iter().map(|(name, value)| (name, Some(value))).collect();
        merged.extend(page_changes.map(|(name, change)| (name.clone(), change.clone())));
        Some(Ok(merged.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn merged_pages_apply_changes_in_key_order() {
        let record = |number: u32| (number.to_be_bytes().to_vec(), vec![1]);
        for count in [0, 1, 1023, 1024, 1025, 2048, 3000] {
            let base: BTreeMap<_, _> = (1..=count).map(|number| record(2 * number)).collect();
            let changes: Changes = (0..count + 2)
                .map(|number| (number.to_be_bytes().to_vec(), (number % 3 > 0).then(|| vec![2])))
                .collect();
            let result: Vec<_> = merged_pages(&base, &changes).flat_map(Result::unwrap).collect();
            let mut expected = base.clone();
            for (name, change) in &changes {
                match change {
                    Some(value) => expected.insert(name.clone(), value.clone()),
                    None => expected.remove(name),
                };
            }
            assert_eq!(result, expected.into_iter().collect::<Vec<_>>(), "{count}");
        }
    }
}
