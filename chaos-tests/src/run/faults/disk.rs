//! Power loss, and disks that are full, failing, slow or lost.

use std::time::Duration;

use tokio::task::block_in_place;
use tokio::time::timeout;

use super::Injection;
use crate::bad_disk::DiskFault;
use crate::dev_cluster::Signal;
use crate::ext4::Ext4;
use crate::run::RunError;
use crate::run::poller::Poller;
use crate::scenario::fault::DataFiles;

/// How long a disk fault waits for its node to use the affected files.
const HIT_TIMEOUT: Duration = Duration::from_secs(40);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(2);

impl Injection<'_> {
    pub(super) async fn cut_power(&mut self) -> Result<(), RunError> {
        let disks: Vec<_> = self.nodes().flat_map(|node| &node.file_system).collect();
        block_in_place(|| Ext4::power_off(&disks))?;
        self.kill_targets().await?;
        self.hold().await;
        block_in_place(|| disks.into_iter().try_for_each(Ext4::power_on))?;
        self.start_targets().await
    }

    pub(super) async fn fill_disks(&mut self, free_mib: u32) -> Result<(), RunError> {
        let disks: Vec<_> = self.nodes().flat_map(|node| &node.file_system).collect();
        let limit = |mebibytes| {
            block_in_place(|| disks.iter().try_for_each(|disk| disk.limit_free_space(mebibytes)))
        };
        limit(Some(free_mib.into()))?;
        self.hold().await;
        limit(None)?;
        self.observe_exits();
        self.start_targets().await
    }

    pub(super) async fn slow_down_disks(&mut self, delay: Duration) -> Result<(), RunError> {
        self.nodes().try_for_each(|node| node.disk_faults.slow_down(delay))?;
        self.hold().await;
        Ok(self.nodes().try_for_each(|node| node.disk_faults.slow_down(Duration::ZERO))?)
    }

    pub(super) async fn fail_disks(
        &mut self,
        fault: DiskFault,
        files: DataFiles,
    ) -> Result<(), RunError> {
        self.nodes().try_for_each(|node| node.disk_faults.fail(fault, files.folders()))?;
        let hit = self.await_hits(files).await;
        if hit.is_ok() {
            self.hold().await;
        }
        self.nodes().try_for_each(|node| node.disk_faults.heal())?;
        if self.scheduled.fault.expect.exits != Some(false) {
            self.observe_exits();
            // A node may still be shutting down after the error, so finish that first.
            for node in self.nodes() {
                node.stop(Signal::TERM).await?;
            }
            self.start_targets().await?;
        }
        hit.map_err(|error| RunError::Unsupported(error.to_string()))
    }

    /// Waits until each target has made a call that the disk fault affects. Nodes rarely write
    /// files other than the Raft log, so for those the target is made leader and takes a snapshot.
    async fn await_hits(&self, files: DataFiles) -> Result<(), RunError> {
        let poller = Poller::new(HIT_TIMEOUT);
        for (index, node) in self.targets.iter().zip(self.nodes()) {
            while !node.disk_faults.was_hit() {
                poller.retry(format!("{} made no call that fails", node.name)).await?;
                if !files.folders().contains(&"log")
                    && *index < self.run.cluster.shape.nodes
                    && self.run.cluster.try_make_leader(*index).await.is_ok()
                {
                    let client = self.run.cluster.client.pinned(*index);
                    // A scenario that expects no particular reaction may overlap other faults,
                    // which cause other errors.
                    if let Ok(Err(error)) = timeout(SNAPSHOT_TIMEOUT, client.snapshot()).await
                        && node.disk_faults.was_hit()
                        && self.scheduled.fault.expect.exits.is_some()
                    {
                        self.expect_indefinite(&error);
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) async fn lose_disk(&mut self) -> Result<(), RunError> {
        self.run.erase_disk(self.targets[0]).await?;
        self.hold().await;
        self.run.rejoin(self.targets[0], &[]).await
    }

    fn observe_exits(&mut self) {
        for node in self.nodes().filter(|node| !node.is_running()) {
            self.observe(format!("{} stopped", node.name));
        }
    }
}
