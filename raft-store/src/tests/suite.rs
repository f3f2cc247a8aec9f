//! Runs openraft's storage conformance suite against this crate's log store and state machine.

use std::sync::Arc;

use openraft::StorageError;
use openraft::storage::RaftStateMachine;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::commands::{CLUSTER, LINEAGE};
use crate::Config;
use crate::consensus::log_store::LogStore;
use crate::disk_budget::DiskBudget;
use crate::fatal::FatalSignal;
use crate::recovery;
use crate::state::StateMachine;
use crate::types::TypeConfig;

struct Stores;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Stores {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().expect("a directory");
        let mut config =
            Config::new(dir.path().join("node"), model_types::NodeId(0), CLUSTER, LINEAGE);
        config.segment_bytes = 1 << 20;
        config.sled_cache_bytes = 1 << 20;
        let opened = recovery::create(&config, &FatalSignal::new()).expect("creation succeeds");
        let log = LogStore::new(opened.log, None);
        // openraft's suite applies entries that it never logged and purges entries that it never
        // applied, so the durability checks between log and state are disabled here.
        let budget = DiskBudget::new(&config.dir, Arc::clone(&config.space), 0)
            .expect("free space is measured");
        let log_size = Arc::default();
        let budget = Arc::new(budget);
        let machine = StateMachine::new(
            opened.store,
            opened.snapshots,
            None,
            log_size,
            budget,
            model::FORMAT,
        );
        Ok((dir, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openraft_storage_suite_passes() {
    let (_dir, _log, mut machine) = Stores.build().await.expect("the stores are built");
    assert_eq!(machine.applied_state().await.expect("read succeeds").0, None);
    Suite::test_all(Stores).await.expect("the suite passes");
}
