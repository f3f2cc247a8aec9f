//! A model of a folder or a bucket.

use std::collections::{BTreeMap, BTreeSet};

use backup_store::{BackupName, IncrementName, StoredIncrement};
use model::{ChainHead, ChainRecord};

/// The files of a destination. Chains are identified by the log index of their full backup.
#[derive(Debug, Default)]
pub(super) struct Store {
    pub(super) backups: BTreeMap<u64, (BackupName, u64)>,
    pub(super) chains: BTreeMap<u64, BTreeSet<IncrementName>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum File {
    Backup(BackupName),
    Increment(u64, IncrementName),
}

pub(super) const BACKUP_BYTES: u64 = 1_000;
pub(super) const INCREMENT_BYTES: u64 = 10;

impl Store {
    pub(super) fn add(&mut self, file: File) {
        match file {
            File::Backup(name) => drop(self.backups.insert(name.index, (name, BACKUP_BYTES))),
            File::Increment(base, name) => drop(self.chains.entry(base).or_default().insert(name)),
        }
    }

    pub(super) fn has_backup(&self, index: u64) -> bool {
        self.backups.get(&index).is_some_and(|(_, bytes)| *bytes == BACKUP_BYTES)
    }

    pub(super) fn confirm(&self, chain: &ChainRecord, increments: &[StoredIncrement]) -> bool {
        let names = self.chains.get(&chain.base_index);
        let is_stored = |file: &StoredIncrement| names.is_some_and(|all| all.contains(&file.name));
        self.has_backup(chain.base_index) && increments.iter().all(is_stored)
    }

    /// Returns the last increment of the chain, if nothing up to `head` is missing.
    pub(super) fn check(&self, head: &ChainHead) -> Option<IncrementName> {
        let linked = self.linked(head.base_index);
        linked.get(&(head.index, short_hash(&head.hash))).copied()
    }

    /// Returns the highest log index that a restore would reach.
    pub(super) fn restorable_index(&self) -> u64 {
        let intact = self.backups.keys().filter(|base| self.has_backup(**base));
        let end = |base: &u64| self.linked(*base).last_key_value().map_or(*base, |(key, _)| key.0);
        intact.map(end).max().unwrap_or(0)
    }

    fn linked(&self, base: u64) -> BTreeMap<(u64, [u8; 6]), IncrementName> {
        let mut linked = BTreeMap::new();
        for name in self.chains.get(&base).filter(|_| self.has_backup(base)).into_iter().flatten() {
            if name.after == base || linked.contains_key(&(name.after, name.previous)) {
                linked.insert((name.index, name.hash), *name);
            }
        }
        linked
    }
}

pub(super) fn short_hash(hash: &[u8; 32]) -> [u8; 6] {
    *hash.first_chunk().unwrap()
}
