//! Planned actions of an operator. They are retried, because other faults can make them fail.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use wire::Code;

use super::Injection;
use crate::dev_cluster::Signal;
use crate::run::cluster::Cluster;
use crate::run::poller::Poller;
use crate::run::{RunError, lock};
use crate::workload::WorkloadTarget;

const ACTION_TIMEOUT: Duration = Duration::from_mins(2);
/// The state grows throughout a run, until a snapshot takes longer than other requests may.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(1);
/// A node purges its Raft log up to its second newest snapshot, at its next housekeeping tick.
const SNAPSHOTS_TO_PURGE: usize = 2;
const PURGE_DELAY: Duration = Duration::from_millis(700);

impl Injection<'_> {
    /// Drains and restarts the targets one at a time.
    pub(super) async fn restart_gracefully(&mut self) -> Result<(), RunError> {
        let cluster = &self.run.cluster;
        for (index, node) in self.targets.iter().zip(self.nodes()) {
            // `drain` waits for the other nodes, which an overlapping fault may keep down.
            let drained =
                timeout(super::RESTART_TIMEOUT, cluster.run_cli(*index, &["drain"])).await;
            if !matches!(drained, Ok(Ok(_))) {
                self.observe(format!("{} could not be drained", node.name));
            }
            node.stop(Signal::TERM).await?;
            self.hold().await;
            self.start_targets().await?;
        }
        self.record.ended = self.run.recorder.now();
        Ok(())
    }

    pub(super) async fn upgrade(&mut self) -> Result<(), RunError> {
        let run = self.run;
        let is_first = self.nodes().any(|node| *lock(&node.binary) != run.binary);
        let destination = run.cluster.destination.as_ref().filter(|_| is_first);
        for node in self.nodes() {
            lock(&node.binary).clone_from(&run.binary);
            if let Some(destination) = destination {
                destination.configure(&node.config)?;
            }
        }
        self.restart_gracefully().await?;
        if let Some(destination) = destination {
            destination.await_backup_before_use(&run.cluster).await?;
            run.print("backup_before_use acts");
        }
        Ok(())
    }

    /// Moves the leadership to the target, or away from the target if it leads.
    pub(super) async fn transfer_leader(&mut self) -> Result<(), RunError> {
        if self.record.hit_leader {
            let poller = Poller::new(ACTION_TIMEOUT);
            while let Err(error) = self.run.cluster.client.transfer_leader(None).await {
                poller.retry(error).await?;
            }
        } else {
            self.run.cluster.make_leader(self.targets[0]).await?;
            self.record.hit_leader = true;
        }
        self.hold().await;
        Ok(())
    }

    /// Removes the target, which keeps receiving requests, and later adds it as a new member.
    pub(super) async fn remove_node(&mut self) -> Result<(), RunError> {
        self.run.remove_member(self.targets[0]).await?;
        self.hold().await;
        self.run.erase_disk(self.targets[0]).await?;
        self.run.rejoin(self.targets[0], &[]).await
    }

    pub(super) async fn rotate_kek(&mut self) -> Result<(), RunError> {
        let poller = Poller::new(ACTION_TIMEOUT);
        while let Err(error) = self.run.cluster.client.rotate_kek().await {
            poller.retry(error).await?;
        }
        self.hold().await;
        Ok(())
    }

    /// Makes the leader purge its Raft log, so that a node that is behind needs a snapshot.
    pub(super) async fn compact_log(&mut self) -> Result<(), RunError> {
        let client = self.run.cluster.client_with(SNAPSHOT_TIMEOUT);
        for _ in 0..SNAPSHOTS_TO_PURGE {
            let poller = Poller::new(ACTION_TIMEOUT);
            while let Err(error) = client.snapshot().await {
                // The server stops waiting for a large snapshot, but goes on building it.
                if error.code() == Some(Code::OutcomeUnknown) {
                    self.observe("a snapshot was requested, but its outcome is unknown".into());
                    break;
                }
                poller.retry(error).await?;
            }
            sleep(PURGE_DELAY).await;
        }
        self.hold().await;
        Ok(())
    }
}

impl Cluster {
    /// Transfers the leadership to the node, unless it leads already or exits.
    pub async fn make_leader(&self, node: usize) -> Result<(), RunError> {
        let poller = Poller::new(ACTION_TIMEOUT);
        while let Err(error) = self.try_make_leader(node).await
            && self.nodes[node].is_running()
        {
            poller.retry(error).await?;
        }
        Ok(())
    }

    pub(super) async fn try_make_leader(&self, node: usize) -> Result<(), client::Error> {
        let health = self.client.pinned(node).health().await?;
        if health.leader.is_some() && health.leader == health.node_id {
            return Ok(());
        }
        self.client.transfer_leader(health.node_id).await
    }
}
