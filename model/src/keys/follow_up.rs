//! Determines which keys need their owner's attention after a restore, a recovery or a lost HSM.
//!
//! The result is computed from the key's versions rather than stored, so it also covers incidents
//! that happened under an older state format. Only an owner's acceptance of the risk is stored.

use std::collections::BTreeSet;

use model_types::{Namespace, NodeId, Operation, Version};
use serde::{Deserialize, Serialize};

use super::change::KeyChangeTarget;
use super::state::{Key, KeyVersion};
use super::{record_keys as at, view};
use crate::exposures::view::{exposed_at, exposures};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, StateReadError};
use crate::succession::view::successions;

/// The manual actions that a key still needs after a cluster restore, a recovery or the loss of an
/// HSM. This applies to keys that the cluster does not rotate automatically after such an incident.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct FollowUp {
    /// Whether the key should be rotated, because its primary version was created before the
    /// cluster was restored or recovered, or because a lost HSM can unwrap it.
    pub needs_rotation: bool,
    /// Whether a lost HSM can unwrap a version of this key that the owner has not yet marked as
    /// compromised.
    pub is_exposed: bool,
}

/// The HSM losses and restores whose risk a key's owner has accepted. A later incident needs a new
/// decision.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Acceptance {
    lost_hsms: BTreeSet<NodeId>,
    successions: u64,
}

/// Returns whether a key's owner still has to rotate it or mark it as compromised after a cluster
/// restore or the loss of an HSM. The cluster's internal keys are never reported, because users
/// cannot change them.
pub fn key_follow_up(records: &dyn Records, key: &Key) -> Result<FollowUp, StateReadError> {
    let is_compromised = key.lifecycle.phase.compromise().is_some();
    if key.namespace == Namespace::system() || !key.is_left_to_owner() || is_compromised {
        return Ok(FollowUp::default());
    }
    let accepted: Acceptance = read(records, &at::acceptance(key.id))?.unwrap_or_default();
    let mut lost = exposures(records)?;
    lost.retain(|exposure| !accepted.lost_hsms.contains(&exposure.node));
    let successions = successions(records)?;
    let succession = successions.last().filter(|_| successions.len() as u64 > accepted.successions);
    let is_exposed =
        |stored: &KeyVersion| exposed_at(records, &lost, key.id, stored).map(|at| at.is_some());

    let mut follow_up = FollowUp::default();
    let primary = view::version(records, key.id, key.primary)?;
    if let Some(primary) = primary.filter(|it| it.wrapped.is_some() && key.may_protect_again()) {
        let is_inherited =
            !key.traits.is_linked() && succession.is_some_and(|it| primary.created_at <= it.at);
        follow_up.needs_rotation = is_inherited || is_exposed(&primary)?;
        follow_up.is_exposed = primary.phase.compromise().is_none() && is_exposed(&primary)?;
    }
    // For signing and MAC keys, check whether a lost HSM exposes any version, not just the primary
    // one. A signature or MAC forged with an old version still verifies after a rotation.
    if key.has_relying_parties() && !lost.is_empty() {
        for version in (1..=key.latest().0).map(Version) {
            if let Some(stored) = view::version(records, key.id, version)?
                && stored.phase.compromise().is_none()
                && is_exposed(&stored)?
            {
                return Ok(FollowUp { is_exposed: true, ..follow_up });
            }
        }
    }
    Ok(follow_up)
}

impl ApplyContext<'_> {
    pub(super) fn accept_exposure(
        &mut self,
        target: &KeyChangeTarget,
    ) -> Result<Receipt, ApplyError> {
        let key = self.load_target_for(target, Operation::Update)?;
        let acceptance = Acceptance {
            lost_hsms: exposures(&self.draft)?.iter().map(|exposure| exposure.node).collect(),
            successions: successions(&self.draft)?.len() as u64,
        };
        self.draft.put(at::acceptance(key.id), &acceptance);
        self.save_key_with_receipt(key)
    }
}
