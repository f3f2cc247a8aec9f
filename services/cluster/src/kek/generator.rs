//! Generates a new KEK epoch, wrapped to every member and recovery kit.

use model::{
    FORMAT_8, KekEpoch, NewEpoch, ProposeEpoch, ProposeEscrowedEpoch, ProposeTwiceEscrowedEpoch,
};
use model_types::{Epoch, KekId, NodeId};
use pipeline::Error;
use tokio::time::Instant;
use wrapping::{Unwrapper, hsm_error};

use super::observed_state::ObservedState;
use crate::handles::Handles;

/// The change that proposes a new KEK. It depends on the recovery kits and the state format.
pub(crate) enum EpochProposal {
    WithoutKits(ProposeEpoch),
    Escrowed(ProposeEscrowedEpoch),
    TwiceEscrowed(ProposeTwiceEscrowedEpoch),
}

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
    pub(crate) async fn generate(&self, observed: &ObservedState) -> Result<EpochProposal, Error> {
        let (nodes, mut keys): (Vec<NodeId>, Vec<Vec<u8>>) =
            observed.recipients().into_iter().unzip();
        let has_second_copies = observed.cluster.format >= FORMAT_8;
        let kit_keys = || observed.verified_kits.values().map(|kit| kit.public.clone());
        keys.extend(kit_keys());
        if has_second_copies {
            keys.extend(kit_keys());
        }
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
        let kits = observed.verified_kits.keys().copied();
        let first: Vec<_> = shares.by_ref().take(kits.len()).collect();
        Ok(if first.is_empty() {
            EpochProposal::WithoutKits(ProposeEpoch(epoch))
        } else if has_second_copies {
            let escrow = kits.zip(first.into_iter().zip(shares)).collect();
            EpochProposal::TwiceEscrowed(ProposeTwiceEscrowedEpoch { epoch, escrow })
        } else {
            EpochProposal::Escrowed(ProposeEscrowedEpoch {
                epoch,
                escrow: kits.zip(first).collect(),
            })
        })
    }

    pub(crate) async fn propose(
        &self,
        observed: &ObservedState,
        deadline: Instant,
    ) -> Result<KekEpoch, Error> {
        let system = &self.handles.system;
        let epoch = match self.generate(observed).await? {
            EpochProposal::WithoutKits(change) => system.commit(change, deadline).await?,
            EpochProposal::Escrowed(change) => system.commit(change, deadline).await?,
            EpochProposal::TwiceEscrowed(change) => system.commit(change, deadline).await?,
        };
        let members = observed.recipients().len();
        let kits = observed.verified_kits.len();
        tracing::info!(epoch = epoch.epoch.0, members, kits, "a new KEK is distributed");
        Ok(epoch)
    }
}
