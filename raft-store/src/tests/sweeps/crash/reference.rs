//! A crash-free run that provides the expected results for the crash test.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;

use super::super::scratch;
use super::super::simulated_disk::SimulatedDisk;
use super::node::{ENTRIES_MAX, LEADER_SNAPSHOT_EVERY, NodeStorage, config, term};
use crate::fatal::FatalSignal;
use crate::recovery;

/// The state digest at every log index, the audit leaves and some snapshots, taken from a replica
/// that never crashed.
pub(super) struct ReferenceRun {
    pub(super) digests: Vec<[u8; 32]>,
    pub(super) leaves: Vec<Vec<u8>>,
    pub(super) leader_snapshots: BTreeMap<u64, (crate::types::SnapshotMeta, Vec<u8>)>,
}

impl ReferenceRun {
    pub(super) async fn make() -> Self {
        let root = scratch();
        let disk = SimulatedDisk::new(root.path());
        let config = config(&disk, root.path(), Duration::from_hours(1));
        let mut node = NodeStorage::new(
            recovery::create(&config, &FatalSignal::new()).expect("creation succeeds"),
            &config,
        );
        let mut digests = Vec::new();
        let mut leader_snapshots = BTreeMap::new();
        for index in 0..ENTRIES_MAX {
            node.append(vec![(index, term(index), index)]).await.expect("the entry is appended");
            node.apply(index..=index).await.expect("the entry is applied");
            digests.push(node.store.meta().digest.to_bytes());
            if index > 0 && index.is_multiple_of(LEADER_SNAPSHOT_EVERY) {
                let mut builder = node.machine.get_snapshot_builder().await;
                let built = builder.build_snapshot().await.expect("the snapshot is built");
                let bytes = crate::storage::files::read(&disk, &built.snapshot.path)
                    .expect("read succeeds");
                leader_snapshots.insert(index, (built.meta, bytes));
            }
        }
        let files = crate::AuditFiles(node.store.clone());
        let leaves = files
            .retained_range()
            .map(|index| files.leaf(index).expect("the node has all entries"))
            .collect();
        Self { digests, leaves, leader_snapshots }
    }
}
