//! Kills and pauses processes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Injection, RESTART_TIMEOUT};
use crate::dev_cluster::Signal;
use crate::run::RunError;

/// A node logs this after opening its HSM, just before it recovers its Raft log and state.
const RECOVERY_STARTS: &str = "the slot is open";
/// The longest time from the beginning of a startup phase to the kill that interrupts it.
const STARTUP_KILL_MS: u64 = 60;

impl Injection<'_> {
    pub(super) async fn kill(&mut self, during_startup: bool) -> Result<(), RunError> {
        self.kill_targets().await?;
        self.hold().await;
        if during_startup {
            for phase in ["", RECOVERY_STARTS] {
                for node in self.targets {
                    self.interrupt_startup(*node, phase).await?;
                }
            }
            self.record.ended = self.run.recorder.now();
        }
        self.start_targets().await
    }

    /// Kills all targets at the same moment, and waits until they have exited.
    pub(super) async fn kill_targets(&self) -> Result<(), RunError> {
        self.run.cluster.kill(self.targets).await
    }

    /// Starts a node, and kills it shortly after it has logged `message`.
    async fn interrupt_startup(&mut self, index: usize, message: &str) -> Result<(), RunError> {
        let node = &self.run.cluster.nodes[index];
        let offset = node.log_len();
        let started = Instant::now();
        self.run.cluster.start_node(index)?;
        while !node.log_since(offset)?.contains(message) && node.is_running() {
            if started.elapsed() > RESTART_TIMEOUT {
                let reason = format!("{} does not log {message:?}", node.name);
                return Err(RunError::Timeout { limit: RESTART_TIMEOUT, reason });
            }
            sleep(Duration::from_millis(1)).await;
        }
        sleep(Duration::from_millis(self.random.within(0..STARTUP_KILL_MS))).await;
        node.stop(Signal::KILL).await
    }

    pub(super) async fn pause(&mut self) {
        self.nodes().for_each(|node| node.signal(Signal::STOP));
        self.hold().await;
        self.nodes().for_each(|node| node.signal(Signal::CONT));
    }
}
