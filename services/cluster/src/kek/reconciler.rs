//! The loop that drives KEK and membership changes on every node. Each pass executes the most
//! urgent step that is not backing off after a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use hsm::HsmError;
use model::{KekEpoch, MembershipState, RetireEpoch};
use model_types::{Epoch, NodeId};
use pipeline::{Error, NodeInfo};
use tokio::time::Instant;
use transport::Peers;
use wrapping::{Unwrapper, hsm_error};

use super::bulk_rotation::BulkRotator;
use super::generator::EpochGenerator;
use super::observed_state::ObservedState;
use super::observer::StateObserver;
use super::rewrap::Rewrapper;
use super::steps::{ReconcileStep, next_steps};
use super::{exposures, succession};
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::metrics::{KEK_MISMATCHES, KekMismatch};
use crate::peer::reporter::{MemberReport, MemberReporter};
use crate::status::condition::{WarningKind, Warnings};
use crate::wake::ReconcilerWaker;

/// How often the reconciler checks the state if nothing wakes it sooner.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Reconciler {
    pub(crate) handles: Handles,
    pub(crate) unwrapper: Unwrapper,
    pub(crate) peers: Peers,
    pub(crate) reporter: MemberReporter,
    pub(crate) leadership: Leadership,
    pub(crate) observer: StateObserver,
    pub(crate) generator: EpochGenerator,
    pub(crate) rewrapper: Rewrapper,
    pub(crate) rotator: BulkRotator,
    pub(crate) wake: ReconcilerWaker,
    pub(crate) warnings: Warnings,
    /// Shared with the service that removes members.
    pub(crate) removal_lock: Arc<tokio::sync::Mutex<()>>,
}

/// Steps that failed, and when they may be tried again.
#[derive(Default)]
struct StepBackoff(BTreeMap<ReconcileStep, (Instant, Duration)>);

impl StepBackoff {
    fn is_backing_off(&self, step: ReconcileStep) -> bool {
        self.0.get(&step).is_some_and(|(deadline, _)| *deadline > Instant::now())
    }

    fn record_failure(&mut self, step: ReconcileStep) {
        let wait = self.0.get(&step).map_or(RETRY_MIN, |(_, wait)| (*wait * 2).min(RETRY_MAX));
        self.0.insert(step, (Instant::now() + wait, wait));
    }

    fn clear(&mut self, step: ReconcileStep) {
        self.0.remove(&step);
    }
}

impl Reconciler {
    pub(crate) async fn run(self) {
        let mut leader = self.handles.local.watch_leader();
        let mut failures = StepBackoff::default();
        let mut known = BTreeSet::new();
        loop {
            let worked = match self.observer.gather().await {
                Ok(Some(observed)) => {
                    known = self.disconnect_removed(&observed, &known);
                    // Before the migration, only observe. The node then knows which KEKs it holds
                    // by the time that it serves.
                    self.handles.local.is_migrated()
                        && self.run_next_step(&observed, &mut failures).await
                }
                Ok(None) => false,
                Err(error) => {
                    tracing::warn!(%error, "the KEK reconciler cannot read the state");
                    false
                }
            };
            // A successful step changes the state, so re-evaluate immediately.
            if worked {
                continue;
            }
            tokio::select! {
                _ = leader.changed() => {}
                () = self.wake.notified() => {}
                () = pipeline::next_poll(POLL_INTERVAL) => {}
            }
        }
    }

    /// Tries the pending steps in order until one succeeds. Returns whether any did.
    async fn run_next_step(&self, observed: &ObservedState, failures: &mut StepBackoff) -> bool {
        let steps = next_steps(observed);
        if !steps.iter().any(|step| matches!(step, ReconcileStep::Rewrap(_))) {
            self.rewrapper.checker.clear_warning();
        }
        for step in steps {
            if failures.is_backing_off(step) {
                continue;
            }
            match self.perform(observed, step).await {
                Ok(()) => {
                    failures.clear(step);
                    return true;
                }
                Err(error) => {
                    tracing::warn!(?step, %error, "a step failed and will be retried");
                    failures.record_failure(step);
                }
            }
        }
        false
    }

    /// Closes this node's connections to newly removed members. Their requests are already being
    /// rejected.
    fn disconnect_removed(
        &self,
        observed: &ObservedState,
        known: &BTreeSet<NodeId>,
    ) -> BTreeSet<NodeId> {
        let removed: BTreeSet<NodeId> = observed
            .members
            .iter()
            .filter(|member| member.standing == MembershipState::Removed)
            .map(|member| member.node)
            .collect();
        for node in removed.difference(known) {
            self.peers.disconnect(node.0);
        }
        removed
    }

    async fn perform(&self, observed: &ObservedState, step: ReconcileStep) -> Result<(), Error> {
        let replica = &self.handles.replica;
        let deadline = Instant::now() + STEP_TIMEOUT;
        let epoch = |number: Epoch| {
            observed.epoch(number).ok_or_else(|| Error::Internal(format!("no epoch {number}")))
        };
        match step {
            ReconcileStep::ReportAddress => self.report_address().await,
            ReconcileStep::Accept(number) => self.accept(epoch(number)?).await,
            ReconcileStep::Acknowledge(number) => {
                // A KEK that is in the slot may not have been verified, as after a crash.
                self.import(epoch(number)?).await?;
                self.acknowledge(number).await
            }
            ReconcileStep::Destroy(number) => self.destroy(epoch(number)?).await,
            ReconcileStep::HandOver => match self.leadership.fit_successor().await {
                Some(node) => self.leadership.transfer_to(node, deadline).await,
                None => Err(Error::WrongState("no other voter is fit to lead".into())),
            },
            ReconcileStep::RemoveFromRaft(node) => {
                let removed = replica.remove(node, deadline).await;
                self.peers.disconnect(node.0);
                if removed.is_ok() {
                    let name = self.handles.local.node_label(node).name;
                    tracing::info!(node = node.0, name, "removed from the cluster");
                }
                map_membership_result(removed)
            }
            ReconcileStep::AddLearner(node) => {
                // A member that is being removed can leave Raft before its record says so.
                let _no_removal = self.removal_lock.lock().await;
                let member = self.handles.local.read(|view| model::view::member(view, node))?;
                if member.is_none_or(|member| member.standing == MembershipState::Removed) {
                    return Ok(());
                }
                let added = replica.add_learner(node, deadline).await;
                if added.is_ok() {
                    let name = self.handles.local.node_label(node).name;
                    tracing::info!(node = node.0, name, "added a new member as a learner");
                }
                map_membership_result(added)
            }
            ReconcileStep::MakeEpoch => {
                let generated = self.generator.propose(observed, deadline).await?;
                if let Some(due) = observed.rotation_due() {
                    tracing::info!(
                        epoch = generated.epoch.0,
                        ?due,
                        "started an automatic KEK rotation"
                    );
                }
                Ok(())
            }
            ReconcileStep::Promote(node) => {
                let promoted = replica.promote(node, deadline).await;
                let name = self.handles.local.node_label(node).name;
                tracing::info!(node = node.0, name, "promoting a learner to voter");
                map_membership_result(promoted)
            }
            ReconcileStep::Demote(node) => {
                let name = self.handles.local.node_label(node).name;
                tracing::info!(node = node.0, name, "demoting a voter to standby");
                map_membership_result(replica.demote(node, deadline).await)
            }
            ReconcileStep::Rewrap(number) => self.rewrapper.run_time_slice(epoch(number)?).await,
            ReconcileStep::Retire(number) => {
                self.handles.system.commit(RetireEpoch { epoch: number }, deadline).await?;
                tracing::info!(
                    epoch = number.0,
                    "retired a KEK epoch that no longer wraps any key"
                );
                Ok(())
            }
            ReconcileStep::RotateInherited => succession::rotate(&self.rotator, deadline).await,
            ReconcileStep::RotateExposed(node) => {
                exposures::rotate(&self.rotator, node, deadline).await
            }
        }
    }

    async fn report_address(&self) -> Result<(), Error> {
        let NodeInfo { api_address, peer_address, zone, .. } = self.handles.local.node().clone();
        self.reporter.send(MemberReport::Moved { api_address, peer_address, zone }).await?;
        self.observer.wait_until(|observed| !observed.moved).await
    }

    /// Imports this node's copy of a KEK, or verifies the KEK if the slot has it. Asks for a new KEK
    /// if the copy is wrong.
    async fn import(&self, epoch: &KekEpoch) -> Result<(), Error> {
        let share = epoch.shares.get(&self.handles.local.node_id()).cloned().unwrap_or_default();
        let kek = hsm::KekId(epoch.kek.0);
        let imported = self.unwrapper.slot().import_kek(kek, share, epoch.canary.clone()).await;
        if let Err(HsmError::BadShare(cause)) = &imported {
            KEK_MISMATCHES[KekMismatch::Share].inc();
            let message = format!(
                "its token rejected its copy of the KEK of epoch {}, because {cause}. Either this \
                 token or that of {} returned a wrong result",
                epoch.epoch,
                self.handles.local.node_label(epoch.made_by)
            );
            self.warnings.report(WarningKind::KekShare, Err(message));
            self.reporter.reject_share(epoch.epoch).await?;
        }
        imported.map_err(hsm_error)
    }

    async fn accept(&self, epoch: &KekEpoch) -> Result<(), Error> {
        self.import(epoch).await?;
        self.observer.set_kek_present(epoch.kek, true);
        tracing::info!(epoch = epoch.epoch.0, "the slot holds the KEK");
        if epoch.acknowledged.contains(&self.handles.local.node_id()) {
            return Ok(());
        }
        self.acknowledge(epoch.epoch).await
    }

    /// Reports that this node imported the KEK, and waits until the report is applied locally so
    /// that the next pass does not repeat it.
    async fn acknowledge(&self, epoch: Epoch) -> Result<(), Error> {
        self.reporter.send(MemberReport::Acknowledged(epoch)).await?;
        let me = self.handles.local.node_id();
        let acknowledged = |epoch: &KekEpoch| epoch.acknowledged.contains(&me);
        self.observer.wait_until(|observed| observed.epoch(epoch).is_none_or(acknowledged)).await
    }

    async fn destroy(&self, epoch: &KekEpoch) -> Result<(), Error> {
        self.unwrapper.slot().destroy_kek(hsm::KekId(epoch.kek.0)).await.map_err(hsm_error)?;
        self.observer.set_kek_present(epoch.kek, false);
        tracing::info!(epoch = epoch.epoch.0, "the slot destroyed the KEK");
        self.reporter.send(MemberReport::Destroyed(epoch.epoch)).await?;
        let me = self.handles.local.node_id();
        let number = epoch.epoch;
        let forgotten = |epoch: &KekEpoch| epoch.forgotten.contains(&me);
        self.observer.wait_until(|observed| observed.epoch(number).is_none_or(forgotten)).await
    }
}

fn map_membership_result<T>(done: Result<T, impl Display>) -> Result<(), Error> {
    done.map(drop).map_err(|error| Error::Internal(error.to_string()))
}
