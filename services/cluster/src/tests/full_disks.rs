//! Tests of a leader whose followers run out of disk space.

use raft_store::{DiskSpace, FreeSpace};

use super::*;

/// The real disk, which a test can report as full.
#[derive(Debug, Default)]
pub(super) struct TestDisk {
    is_full: AtomicBool,
}

impl FreeSpace for TestDisk {
    fn free_bytes(&self, dir: &Path) -> std::io::Result<u64> {
        if self.is_full.load(Ordering::Relaxed) { Ok(0) } else { DiskSpace.free_bytes(dir) }
    }
}

impl TestCluster {
    fn set_follower_disks_full(&self, is_full: bool) {
        for node in self.nodes.values().filter(|node| !node.is_leader()) {
            node.disk.is_full.store(is_full, Ordering::Relaxed);
        }
    }

    /// Fills the followers' disks under load, so that a batch of audit records cannot commit.
    async fn block_an_audit_batch(&self, key: &str) {
        let leader_sees_space =
            |cluster: &Self| cluster.leader().replica().has_space_for_operations();
        loop {
            self.set_follower_disks_full(true);
            let error = loop {
                if let Err(error) = self.try_encrypt(key).await {
                    break error;
                }
            };
            if error == Error::OutcomeUnknown {
                break;
            }
            // The leader polled the followers before it proposed another batch, so start again.
            assert!(matches!(error, Error::AuditDegraded(_)), "{error:?}");
            self.set_follower_disks_full(false);
            self.wait_until("the leader sees free space", leader_sees_space).await;
        }
        self.wait_until("the leader sees the full disks", |it| !leader_sees_space(it)).await;
    }
}

/// If the rejection's audit record waited behind the blocked batch, the caller would get
/// `no_leader` after a timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_fails_with_storage_full_behind_a_blocked_audit_batch() {
    let cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    cluster.block_an_audit_batch("k").await;

    let mut request = cluster.key_context(Action::CreateKey, "new");
    let error = cluster.keys().create_key(&mut request, &default_key("new")).await.unwrap_err();
    assert_eq!(error, Error::StorageFull);
    let recorder = &cluster.leader().recorder;
    let recorded = recorder.record_response(&mut request, AuditKind::Change, Some(&error)).await;
    assert_eq!(recorded, Ok(()), "no other error may replace the rejection");

    cluster.stop().await;
}
