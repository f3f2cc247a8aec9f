//! Finds out which cluster made each full backup in a destination.
//!
//! A restored cluster can have its predecessor's configuration, even while that cluster still
//! runs. Neither may delete the other's backups, or count them towards its own schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use backup_store::messages::VerifiedBackup;
use backup_store::{BackupName, ChainName, Destination};
use crypto::backup::cluster_label;
use model_types::ClusterId;

use crate::recorder::BackupRecorder;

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
    pub(crate) fn read(destination: &Destination, recorder: &BackupRecorder) -> io::Result<Self> {
        let cluster = recorder.cluster().map_err(io::Error::other)?;
        let entries = destination.list("", None)?;
        let chains: Vec<_> =
            entries.iter().filter_map(|entry| ChainName::parse(entry.name())).collect();
        let makers: BTreeMap<_, _> =
            chains.iter().map(|chain| (chain.base, chain.cluster)).collect();
        let mut backups = Vec::new();
        for entry in &entries {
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

    /// Deletes these full backups. Then deletes this cluster's increments that have no full backup,
    /// unless their chain starts at the log index `newest` or later.
    pub(crate) fn delete(
        &self,
        destination: &Destination,
        expired: &[BackupName],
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
                && !kept.contains(&chain.base)
        };
        let mut orphans = self.chains.iter().filter(is_orphan);
        orphans.try_for_each(|chain| destination.discard(&chain.to_string()))
    }
}
