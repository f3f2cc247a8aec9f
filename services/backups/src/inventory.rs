//! Finds out which cluster made each full backup in a destination.
//!
//! A restored cluster can have its predecessor's configuration, even while that cluster still
//! runs. Neither may delete the other's backups, or count them towards its own schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use backup_store::messages::VerifiedBackup;
use backup_store::{BackupName, ChainName, Destination, Entry};
use crypto::backup::cluster_label;
use model::{Records, view};
use model_types::ClusterId;
use pipeline::Error;

use crate::recorder::BackupRecorder;
use crate::step::Inspection;

/// The backups of this cluster's lineage in a destination.
#[derive(Debug)]
pub(crate) struct Inventory {
    cluster: ClusterId,
    pub(crate) backups: Vec<StoredBackup>,
    chains: Vec<ChainName>,
}

#[derive(Debug)]
pub(crate) struct StoredBackup {
    pub(crate) name: BackupName,
    pub(crate) file: VerifiedBackup,
    /// `None` if nothing shows which cluster made the backup.
    pub(crate) cluster: Option<ClusterId>,
}

impl Inventory {
    /// `entries` is the listing of the destination's top level.
    pub(crate) fn read(
        destination: &Destination,
        entries: &[Entry],
        recorder: &BackupRecorder,
    ) -> io::Result<Self> {
        let cluster = recorder.cluster().map_err(io::Error::other)?;
        let chains: Vec<_> =
            entries.iter().filter_map(|entry| ChainName::parse(entry.name())).collect();
        let makers: BTreeMap<_, _> =
            chains.iter().map(|chain| (chain.base, chain.cluster)).collect();
        let mut backups = Vec::new();
        for entry in entries {
            let name = BackupName::parse(entry.name());
            let Some(name) = name.filter(|name| name.is_of(recorder.lineage())) else { continue };
            // Another node that shares the folder may have just deleted the file.
            let Ok(bytes) = destination.size(entry) else { continue };
            let file = VerifiedBackup { at: name.at, index: name.index, bytes };
            let cluster = match makers.get(&name) {
                Some(cluster) => Ok(Some(*cluster)),
                // A node needs no permission to read a bucket's objects.
                None if destination.as_folder().is_none() => recorder.recorded_cluster(&file),
                None => match destination.open(entry).and_then(|mut file| cluster_label(&mut file))
                {
                    Ok(None) => recorder.infer_cluster(&file),
                    label => Ok(label.ok().flatten()),
                },
            };
            backups.push(StoredBackup { name, file, cluster: cluster.map_err(io::Error::other)? });
        }
        Ok(Self { cluster, backups, chains })
    }

    pub(crate) fn own(&self) -> impl Iterator<Item = &StoredBackup> {
        self.backups.iter().filter(|backup| backup.cluster == Some(self.cluster))
    }

    pub(crate) fn foreign(&self) -> impl Iterator<Item = &StoredBackup> {
        self.backups.iter().filter(|backup| backup.cluster != Some(self.cluster))
    }

    /// Whether this cluster's newest backup still has the size that it had in this inventory.
    pub(crate) fn is_newest_unchanged(&self, destination: &Destination, entries: &[Entry]) -> bool {
        self.own().max_by_key(|own| own.name.index).is_none_or(|newest| {
            let name = newest.name.to_string();
            let entry = entries.iter().find(|entry| entry.path == name);
            entry.is_some_and(|entry| destination.size(entry).ok() == Some(newest.file.bytes))
        })
    }

    /// Compares the files with the chains in the replicated state.
    pub(crate) fn inspect(
        &self,
        records: &dyn Records,
        recorded_destination: Option<String>,
    ) -> Result<Inspection, Error> {
        let mut backups = Vec::new();
        for backup in self.own() {
            if !view::is_chain_unconfirmed(records, backup.name.index)? {
                backups.push(backup.file);
            }
        }
        let bases = self.own().map(|own| ChainName { base: own.name, cluster: self.cluster });
        let mut confirmed_chain = None;
        for chain in self.chains.iter().rev().copied().chain(bases) {
            let index = chain.base.index;
            if confirmed_chain < Some(index)
                && view::backup_chain(records, self.cluster, index)?
                    .is_some_and(|record| record.folder == chain.to_string())
                && !view::is_chain_unconfirmed(records, index)?
            {
                confirmed_chain = Some(index);
            }
        }
        Ok(Inspection { recorded_destination, confirmed_chain, backups })
    }

    /// Deletes these full backups. Then deletes this cluster's increments that have no full backup,
    /// unless their chain starts at one of the log indexes `needed`, or at `newest` or later.
    pub(crate) fn delete(
        &self,
        destination: &Destination,
        expired: &[BackupName],
        needed: &[u64],
        newest: u64,
    ) -> io::Result<()> {
        let mut kept: BTreeSet<_> = self.own().map(|backup| backup.name).collect();
        for name in expired {
            destination.discard(&name.to_string())?;
            kept.remove(name);
        }
        let is_orphan = |chain: &&ChainName| {
            chain.cluster == self.cluster
                && chain.base.index < newest
                && !needed.contains(&chain.base.index)
                && !kept.contains(&chain.base)
        };
        let mut orphans = self.chains.iter().filter(is_orphan);
        orphans.try_for_each(|chain| destination.discard(&chain.to_string()))
    }
}
