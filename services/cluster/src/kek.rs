//! The lifecycle of the key-encryption key (KEK), from generating an epoch to destroying it in
//! every HSM.
//!
//! All KEK changes use one reconciliation loop. Each node reads the replicated state, its HSM slot
//! and the Raft membership ([`StateObserver`]), computes `next_steps`, and executes them
//! ([`Reconciler`]). No plan is kept in memory, so a new leader resumes from the replicated state.

mod activation;
mod bulk_rotation;
mod damaged;
mod exposures;
mod generator;
#[cfg(test)]
mod model_check;
mod observed_state;
mod observer;
mod outgoing;
mod pending;
mod presence;
mod rate_limit;
mod reconciler;
mod rejected_shares;
mod rewrap;
mod rewrap_check;
mod steps;
mod succession;
mod verification_cache;
mod verified_kits;

pub(crate) use activation::await_leader_import;
pub(crate) use bulk_rotation::BulkRotator;
pub(crate) use damaged::DamagedVersions;
pub(crate) use generator::EpochGenerator;
pub(crate) use observer::StateObserver;
pub use outgoing::OutgoingEpoch;
pub(crate) use outgoing::{OldEpoch, old_epochs, outgoing};
pub use pending::PendingEpoch;
pub(crate) use rate_limit::WrapRateLimiter;
pub(crate) use reconciler::Reconciler;
pub(crate) use rejected_shares::RejectedShares;
pub(crate) use rewrap::Rewrapper;
pub(crate) use rewrap_check::RewrapChecker;
pub use verified_kits::KitSummary;
pub(crate) use verified_kits::{check_kit, kit_summaries};

use model::KekEpoch;
use pipeline::{ChangeCluster, ChangeResponse, Error, RequestContext};
use wrapping::Unwrapper;

use self::generator::EpochProposal;
use crate::handles::Handles;

/// Handles operator requests to rotate the KEK.
#[derive(Clone, Debug)]
pub struct KekService {
    handles: Handles,
    unwrapper: Unwrapper,
    observer: StateObserver,
    generator: EpochGenerator,
}

impl KekService {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        observer: StateObserver,
        generator: EpochGenerator,
    ) -> Self {
        Self { handles, unwrapper, observer, generator }
    }

    /// Starts a KEK rotation. The new KEK is distributed to every HSM, and all keys are then
    /// rewrapped under it.
    pub async fn rotate(
        &self,
        context: &mut RequestContext,
    ) -> Result<ChangeResponse<KekEpoch>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        if !self.unwrapper.is_healthy() {
            return Err(Error::HsmUnavailable);
        }
        if context.dry_run {
            return Err(Error::DryRun);
        }
        let observed = self.observer.gather().await?.ok_or(Error::NotLeader { leader: None })?;
        let requests = &self.handles.requests;
        match self.generator.generate(&observed).await? {
            EpochProposal::WithoutKits(change) => requests.commit(context, permit, change).await,
            EpochProposal::Escrowed(change) => requests.commit(context, permit, change).await,
            EpochProposal::TwiceEscrowed(change) => requests.commit(context, permit, change).await,
        }
    }
}
