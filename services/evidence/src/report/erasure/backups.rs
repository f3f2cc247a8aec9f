//! Decides which recorded backups contain a key. The cluster cannot decrypt its backups, so it
//! compares log indexes, and lists a backup whenever they leave a doubt.

use std::collections::BTreeMap;

use model::{BackupKind, BackupRecord, ChainRecord};
use model_types::{ClusterId, Span, Time};
use serde::Serialize;

/// The tolerance when a backup's time, which comes from one node's clock, is compared with the
/// key's creation time.
const TIME_MARGIN: Span = Span::from_hours(24);

/// When a key was part of the state.
pub(super) struct KeyLifetime {
    pub(super) created_at: Time,
    /// `None` if the audit log has no record of the key's creation.
    pub(super) created_index: Option<u64>,
    pub(super) destroyed_index: u64,
    pub(super) cluster: ClusterId,
    /// For each earlier cluster, the last log index that this cluster has inherited from it.
    pub(super) predecessors: BTreeMap<ClusterId, u64>,
}

/// A backup, or a folder of increments, that contains the key, or may contain it.
#[derive(Serialize)]
pub(super) struct KnownBackup {
    pub(super) id: String,
    pub(super) kind: &'static str,
    pub(super) cluster: String,
    pub(super) index: u64,
    /// `None` for a backup that is known only because a cluster was restored from it.
    pub(super) made_at: Option<values::Time>,
    pub(super) restored_at: Option<values::Time>,
    pub(super) node: String,
    pub(super) file: Option<String>,
    pub(super) state_digest: Option<String>,
    pub(super) certain: bool,
}

impl KeyLifetime {
    /// Returns `None` if the backup cannot contain the key.
    pub(super) fn describe(&self, backup: BackupRecord) -> Option<KnownBackup> {
        // An earlier cluster may have gone on after the state that was restored, and its later
        // indexes say nothing about this cluster's history.
        let inherited = self.predecessors.get(&backup.cluster).copied();
        let shared_index = backup.index.min(inherited.unwrap_or(u64::MAX));
        let is_related = inherited.is_some() || backup.cluster == self.cluster;
        let is_older = match self.created_index {
            Some(created) => shared_index < created,
            None => backup.at.plus(TIME_MARGIN) < self.created_at,
        };
        if is_related && (is_older || shared_index >= self.destroyed_index) {
            return None;
        }
        let is_restored = backup.kind == BackupKind::Restored;
        // The key existed just before its destruction, also if a restore repeated that.
        let is_newer = self.created_index.is_some()
            || backup.index == self.destroyed_index.saturating_sub(1)
            || (!is_restored && self.created_at.plus(TIME_MARGIN) < backup.at);
        let at = values::Time(backup.at.0);
        Some(KnownBackup {
            certain: is_related && is_newer && shared_index == backup.index && backup.is_complete(),
            id: hex::encode(backup.id),
            kind: backup.kind.audit_name(),
            cluster: backup.cluster.to_string(),
            index: backup.index,
            made_at: (!is_restored).then_some(at),
            restored_at: is_restored.then_some(at),
            node: backup.node_name,
            file: backup.file,
            state_digest: backup.contents.map(|contents| contents.state_digest),
        })
    }

    /// Returns the chains that other clusters may have started without this one inheriting their
    /// records. A full backup never contains the record of its own chain.
    pub(super) fn unrecorded_chains(
        &self,
        backups: &[BackupRecord],
        recorded: &[ChainRecord],
    ) -> Vec<ChainRecord> {
        let mut first_unrecorded = self.predecessors.clone();
        // The chains of one cluster are in the order of their indexes.
        first_unrecorded.extend(recorded.iter().map(|chain| (chain.cluster, chain.base_index + 1)));
        let chain_of = |backup: &BackupRecord| {
            let cluster = backup.cluster;
            let is_unrecorded = backup.kind == BackupKind::Scheduled
                && ![self.cluster, ClusterId([0; 16])].contains(&cluster)
                && Some(&backup.index) >= first_unrecorded.get(&cluster);
            let stem = backup.file.as_ref().filter(|_| is_unrecorded)?.strip_suffix(".age")?;
            Some(ChainRecord {
                cluster,
                base_index: backup.index,
                base_bytes: 0,
                folder: format!("{stem}-{cluster}"),
                recipients: [0; 32],
                at: backup.at,
                node_name: backup.node_name.clone(),
                end: None,
            })
        };
        backups.iter().filter_map(chain_of).collect()
    }

    /// Returns the folders of increments that may contain the key. None is certain, because the
    /// state does not record which keys an increment has.
    pub(super) fn describe_chains(&self, chains: Vec<ChainRecord>) -> Vec<KnownBackup> {
        // A chain's end has no time. If the key's first index is unknown, a full backup that is
        // clearly older than the key shows that the chains that ended before it are older too.
        let mut absent_through = BTreeMap::new();
        for chain in chains.iter().filter(|chain| chain.at.plus(TIME_MARGIN) < self.created_at) {
            let index = absent_through.entry(chain.cluster).or_insert(0);
            *index = chain.base_index.max(*index);
        }
        let may_contain = |chain: &ChainRecord| {
            let inherited = self.predecessors.get(&chain.cluster).copied();
            let shared = |index: u64| index.min(inherited.unwrap_or(u64::MAX));
            let is_related = inherited.is_some() || chain.cluster == self.cluster;
            let last_index = chain.end.map_or(u64::MAX, |end| end.saturating_sub(1));
            let is_older = match self.created_index {
                Some(created) => shared(last_index) < created,
                None => Some(&last_index) <= absent_through.get(&chain.cluster),
            };
            !is_related || (!is_older && shared(chain.base_index) < self.destroyed_index)
        };
        chains.into_iter().filter(may_contain).map(KnownBackup::from).collect()
    }
}

impl From<ChainRecord> for KnownBackup {
    fn from(chain: ChainRecord) -> Self {
        Self {
            id: format!("{}-{}", chain.cluster, chain.base_index),
            kind: "increments",
            cluster: chain.cluster.to_string(),
            index: chain.base_index,
            made_at: Some(values::Time(chain.at.0)),
            restored_at: None,
            node: chain.node_name,
            file: Some(chain.folder),
            state_digest: None,
            certain: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::BackupKind::{Download, Restored, StartedDownload};

    use super::*;

    #[test]
    fn increments_are_listed_if_the_key_may_have_existed_during_their_chain() {
        let [old, own, other] = [1, 2, 3].map(|number| ClusterId([number; 16]));
        let day = |number: u64| Time(Span::from_hours(24 * number).0);
        let chains = [
            ("a", old, 10, Some(32), 1),
            ("b", old, 30, Some(42), 2),
            ("c", old, 40, None, 3),
            ("d", own, 55, Some(72), 9),
            ("e", own, 70, None, 12),
            ("x", other, 99, None, 1),
        ]
        .map(|(folder, cluster, base_index, end, made)| ChainRecord {
            cluster,
            base_index,
            base_bytes: 0,
            folder: folder.into(),
            recipients: [0; 32],
            at: day(made),
            node_name: "n1".into(),
            end,
        });
        // The key was created on day 10, and the cluster was restored at index 50.
        for (created_index, destroyed_index, expected) in [
            (Some(60), 70, "dx"),
            (Some(71), 80, "dex"),
            (Some(72), 80, "ex"),
            (Some(5), 30, "ax"),
            (Some(45), 51, "cx"),
            (None, 80, "bcdex"),
        ] {
            let lifetime = KeyLifetime {
                created_at: day(10),
                created_index,
                destroyed_index,
                cluster: own,
                predecessors: [(old, 50)].into(),
            };
            let listed = lifetime.describe_chains(chains.to_vec());
            let folders: String = listed.into_iter().filter_map(|backup| backup.file).collect();
            assert_eq!(folders, expected, "{created_index:?} to {destroyed_index}");
        }
    }

    #[test]
    fn the_increments_of_a_restored_or_later_backup_are_assumed() {
        let [unknown, old, own, other] = [0, 1, 2, 3].map(|number| ClusterId([number; 16]));
        let backups =
            [(old, 30), (old, 40), (old, 50), (old, 60), (own, 70), (other, 5), (unknown, 80)];
        let backups = backups.map(|(cluster, index)| BackupRecord {
            id: [0; 16],
            kind: BackupKind::Scheduled,
            cluster,
            index,
            at: Time(0),
            node: model_types::NodeId(1),
            node_name: "n1".into(),
            file: Some(format!("{index}.age")),
            contents: None,
        });
        let lifetime = KeyLifetime {
            created_at: Time(0),
            created_index: Some(1),
            destroyed_index: 90,
            cluster: own,
            predecessors: [(old, 50)].into(),
        };
        let indexes = |recorded: &[ChainRecord]| -> Vec<u64> {
            let assumed = lifetime.unrecorded_chains(&backups, recorded);
            assumed.iter().map(|chain| chain.base_index).collect()
        };
        assert_eq!(indexes(&[]), [50, 60, 5]);
        let first = lifetime.unrecorded_chains(&backups, &[]).remove(0);
        assert_eq!(first.folder, format!("50-{old}"));
        assert_eq!(indexes(&[ChainRecord { base_index: 30, ..first }]), [40, 50, 60, 5]);
    }

    #[test]
    fn a_backup_is_left_out_only_if_it_cannot_contain_the_key() {
        let [old, own, other] = [1, 2, 3].map(|number| ClusterId([number; 16]));
        let day = |number: u64| Time(Span::from_hours(24 * number).0);
        // The key was created on day 10, and the cluster was restored at index 50.
        let cases = [
            (Some(60), 80, own, 59, 10, Download, None),
            (Some(60), 80, own, 60, 10, Download, Some(true)),
            (Some(60), 80, own, 79, 10, Download, Some(true)),
            (Some(60), 80, own, 79, 10, StartedDownload, Some(false)),
            (Some(60), 80, own, 80, 10, Download, None),
            (Some(60), 80, old, 70, 10, Download, None),
            (Some(60), 80, other, 90, 10, Download, Some(false)),
            (Some(20), 51, old, 50, 30, Restored, Some(true)),
            (Some(20), 51, old, 90, 20, Download, Some(false)),
            (Some(20), 40, old, 90, 20, Download, None),
            (None, 80, own, 55, 8, Download, None),
            (None, 80, own, 55, 9, Download, Some(false)),
            (None, 80, own, 70, 12, Download, Some(true)),
            (None, 80, old, 50, 30, Restored, Some(false)),
        ];
        for case in cases {
            let (created_index, destroyed_index, cluster, index, made, kind, expected) = case;
            let lifetime = KeyLifetime {
                created_at: day(10),
                created_index,
                destroyed_index,
                cluster: own,
                predecessors: [(old, 50)].into(),
            };
            let backup = BackupRecord {
                id: [0; 16],
                kind,
                cluster,
                index,
                at: day(made),
                node: model_types::NodeId(1),
                node_name: "n1".into(),
                file: None,
                contents: None,
            };
            assert_eq!(
                lifetime.describe(backup).map(|backup| backup.certain),
                expected,
                "{case:?}"
            );
        }
    }
}
