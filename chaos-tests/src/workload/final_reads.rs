//! Reads every key back and tries every revoked principal after the faults end. This gives the checks
//! evidence about changes that no client happened to read.

use std::sync::{Arc, OnceLock};

use futures_util::future::join_all;

use super::command::{Command, Credential};
use super::mixed::MixedWorkload;
use super::tracked_key::TrackedKey;
use super::{Caller, WorkloadTarget, lock};
use crate::history::{Action, ObservedResponse, Outcome, Phase, Recorder};

const READERS: u32 = 32;
/// A reader gives up on the cluster after this many consecutive failed operations, and on a node
/// after this many consecutive failovers from it.
const FAILURES_MAX: u32 = 2;

pub(super) async fn run(
    cluster: &impl WorkloadTarget,
    workload: &MixedWorkload,
    recorder: &Arc<Recorder>,
) {
    let keys = lock(&workload.pool).keys.clone();
    let principals = workload.credentials.principals();
    let permitted_use = OnceLock::new();
    let readers = (0..READERS).map(|number| {
        let mut caller = Caller::for_retries(cluster, number, recorder, 0);
        caller.marks_final_reads = true;
        let failovers = vec![0; caller.node_count()];
        FinalReader { caller, workload, failovers, permitted_use: &permitted_use }
    });
    let readers = join_all(readers.map(|mut reader| async {
        for key in reader.share_of(&keys) {
            reader.read_key(key).await?;
        }
        Some(reader)
    }))
    .await;
    join_all(readers.into_iter().flatten().map(|mut reader| {
        let principals = reader.share_of(&principals);
        async move {
            for principal in principals {
                let node = reader.caller.any_node();
                let credential = Credential::Principal(Arc::clone(principal));
                reader.send(node, reader.permitted_use.get()?, &credential).await?;
            }
            Some(())
        }
    }))
    .await;
}

/// One of the concurrent clients. Its methods return `None` when it gives up on the cluster.
struct FinalReader<'a> {
    caller: Caller,
    workload: &'a MixedWorkload,
    /// The number of consecutive failovers from each node.
    failovers: Vec<u32>,
    /// A decrypt that has succeeded, so that only a lack of access can make it fail.
    permitted_use: &'a OnceLock<Command>,
}

impl FinalReader<'_> {
    fn share_of<'b, T>(&self, items: &'b [T]) -> impl Iterator<Item = &'b T> + use<'b, T> {
        items.iter().skip(self.caller.number as usize).step_by(READERS as usize)
    }

    async fn read_key(&mut self, key: &TrackedKey) -> Option<()> {
        let describe = Command::manage(&key.name, Action::Describe);
        let mut last_phase = Phase::Absent;
        for node in 0..self.caller.node_count() {
            let outcome = self.send(node, &describe, &Credential::Initial).await?;
            if let Outcome::Ok(ObservedResponse::Key { phase, .. }) = outcome {
                last_phase = phase;
            }
        }
        if last_phase == Phase::DestructionScheduled {
            self.change(key, Action::CancelDestruction).await?;
        }
        if matches!(last_phase, Phase::DestructionScheduled | Phase::Disabled) {
            self.change(key, Action::Enable).await?;
        }
        for value in &key.values {
            let node = self.caller.any_node();
            let decrypt = Command::Decrypt(value.clone());
            // Decrypting before enabling the version shows whether a disabled one stayed disabled.
            let mut outcome = self.send(node, &decrypt, &Credential::Initial).await?;
            if matches!(&outcome, Outcome::Refused(code) if code == "wrong_state") {
                self.change(key, Action::EnableVersion(value.version)).await?;
                outcome = self.send(node, &decrypt, &Credential::Initial).await?;
            }
            if let Outcome::Ok(_) = outcome {
                self.permitted_use.get_or_init(|| decrypt);
            }
        }
        Some(())
    }

    async fn change(&mut self, key: &TrackedKey, action: Action) -> Option<Outcome> {
        let node = self.caller.any_node();
        let credential = self.workload.credentials.for_write().await;
        self.send(node, &Command::manage(&key.name, action), &credential).await
    }

    async fn send(
        &mut self,
        node: usize,
        command: &Command,
        credential: &Credential,
    ) -> Option<Outcome> {
        let mut candidates = (node..self.failovers.len()).chain(0..node);
        let node = candidates.find(|it| self.failovers[*it] < FAILURES_MAX).unwrap_or(node);
        for _ in 0..FAILURES_MAX {
            let completion = self.caller.send_with_retries(node, command, credential).await;
            if !completion.reply.is_retryable && completion.reply.outcome != Outcome::Unknown {
                self.failovers[node] += 1;
                self.failovers[completion.node] = 0;
                return Some(completion.reply.outcome);
            }
        }
        None
    }
}
