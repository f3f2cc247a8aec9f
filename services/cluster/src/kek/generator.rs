//! Generates a new KEK epoch, wrapped to every member and recovery kit.

use std::collections::BTreeMap;

use model::{KekEpoch, NewEpoch, ProposeEpoch, ProposeEscrowedEpoch};
use model_types::{Epoch, KekId, KitId, NodeId};
use pipeline::Error;
use tokio::time::Instant;
use wrapping::{Unwrapper, hsm_error};

use super::observed_state::ObservedState;
use crate::handles::Handles;

/// Copies of one KEK, each encrypted to a recovery kit (an offline key pair for disaster recovery).
pub(crate) type Escrow = BTreeMap<KitId, Vec<u8>>;

#[derive(Clone, Debug)]
pub(crate) struct EpochGenerator {
    handles: Handles,
    unwrapper: Unwrapper,
}

impl EpochGenerator {
    pub(crate) fn new(handles: Handles, unwrapper: Unwrapper) -> Self {
        Self { handles, unwrapper }
    }

    /// Generates a KEK and wraps it to every verified member and recovery kit, ready to be proposed
    /// as one change. Like every other node, this one imports its copy only after the commit.
    pub(crate) async fn generate(
        &self,
        observed: &ObservedState,
    ) -> Result<(NewEpoch, Escrow), Error> {
        let (nodes, mut keys): (Vec<NodeId>, Vec<Vec<u8>>) =
            observed.recipients().into_iter().unzip();
        keys.extend(observed.verified_kits.values().map(|kit| kit.public.clone()));
        let expected = keys.len();
        let kek = KekId(self.handles.local.environment().random_id()?);
        let generated =
            self.unwrapper.slot().generate_kek(hsm::KekId(kek.0), keys).await.map_err(hsm_error)?;
        if generated.shares.len() != expected {
            return Err(Error::Internal(
                "the HSM returned the wrong number of wrapped KEKs".into(),
            ));
        }
        let mut shares = generated.shares.into_iter();
        let epoch = NewEpoch {
            epoch: Epoch(observed.cluster.latest_epoch.0 + 1),
            kek,
            shares: nodes.into_iter().zip(shares.by_ref()).collect(),
            canary: generated.canary,
            made_by: self.handles.local.node_id(),
        };
        let escrow: BTreeMap<_, _> = observed.verified_kits.keys().copied().zip(shares).collect();
        Ok((epoch, escrow))
    }

    pub(crate) async fn propose(
        &self,
        observed: &ObservedState,
        deadline: Instant,
    ) -> Result<KekEpoch, Error> {
        let (epoch, escrow) = self.generate(observed).await?;
        let epoch = if escrow.is_empty() {
            self.handles.system.commit(ProposeEpoch(epoch), deadline).await?
        } else {
            self.handles.system.commit(ProposeEscrowedEpoch { epoch, escrow }, deadline).await?
        };
        let members = observed.recipients().len();
        let kits = observed.verified_kits.len();
        tracing::info!(epoch = epoch.epoch.0, members, kits, "a new KEK is distributed");
        Ok(epoch)
    }
}
