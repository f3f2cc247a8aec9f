//! Records which KEK epochs a lost HSM exposes, and rotates the affected keys.

use model_types::{KeyId, NodeId};

use super::change::ExposureChange;
use super::record_keys as at;
use super::state::Exposure;
use crate::kek::{self, EpochState, KekEpoch};
use crate::keys::{self, BulkRotationProgress, NextVersion};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};
use crate::members::MembershipState;

impl ApplyContext<'_> {
    pub(crate) fn change_exposures(
        &mut self,
        change: &ExposureChange,
    ) -> Result<Receipt, ApplyError> {
        match change {
            ExposureChange::EvictLost(it) => self.evict_lost(it.node, it.keys),
            ExposureChange::RotateExposed(it) => {
                self.rotate_exposed(it.node, it.upto, it.passed, &it.items)
            }
        }
    }

    /// Removes a node whose HSM was lost or stolen, and records which KEK epochs that HSM holds.
    /// For a node that was already removed this is no longer known, so its HSM is assumed to hold
    /// every KEK epoch still in use.
    fn evict_lost(&mut self, node: NodeId, keys: u64) -> Result<Receipt, ApplyError> {
        let member = self.member(node)?;
        if self.draft.get(&at::exposure(node))?.is_some() {
            return Ok(Receipt::Member(Box::new(member)));
        }
        let was_removed = member.standing == MembershipState::Removed;
        let is_exposed = |epoch: &KekEpoch| match epoch.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                was_removed
                    || epoch.shares.contains_key(&node)
                    || epoch.acknowledged.contains(&node)
            }
            EpochState::Retired | EpochState::Abandoned => false,
        };
        let epochs = kek::view::epochs(&self.draft)?.into_iter().filter(is_exposed);
        let exposure = Exposure {
            node,
            name: member.name.clone(),
            at: self.now,
            epochs: epochs.map(|epoch| epoch.epoch).collect(),
            rotation: BulkRotationProgress { keys, ..BulkRotationProgress::default() },
        };
        self.draft.put(at::exposure(node), &exposure);
        self.revoke_secrets_of_lost_host()?;
        if !exposure.epochs.is_empty() {
            self.drop_access_keys()?;
        }
        // Otherwise the next KEK would be wrapped to the lost HSM again.
        for kit in crate::view::kits_in_hsm_of(&self.draft, &member)? {
            if self.has_format_7()? {
                self.drop_kit(kit.id)?;
                self.append(self.event("drop_recovery_kit", [("kit", kit.id.to_string())]));
            }
        }
        if was_removed {
            return Ok(Receipt::Member(Box::new(member)));
        }
        self.set_standing(node, MembershipState::Removed)
    }

    /// Rotates a batch of keys that a lost HSM could unwrap. Keys that were rotated after the
    /// leader prepared the batch are skipped.
    fn rotate_exposed(
        &mut self,
        node: NodeId,
        upto: Option<KeyId>,
        passed: u64,
        items: &[NextVersion],
    ) -> Result<Receipt, ApplyError> {
        let record = at::exposure(node);
        let mut exposure = read::<Exposure>(&self.draft, &record)?
            .ok_or_else(|| Reject::NotFound(format!("the exposure of node {node}")))?;
        if exposure.rotation.finished_at.is_some() {
            return Err(Reject::WrongState("every key was rotated already".into()).into());
        }
        let active = self.cluster()?.active_epoch;
        if exposure.epochs.contains(&active) {
            let message =
                format!("KEK epoch {active} is in the lost HSM: the KEK must be rotated first");
            return Err(Reject::WrongState(message).into());
        }
        self.rotate_batch(active, items)?;
        self.record_skipped_rotations(&exposure.rotation, (upto, passed), |context, key| {
            let draft = &context.draft;
            let only = std::slice::from_ref(&exposure);
            let Some(stored) = keys::view::version(draft, key.id, key.primary)? else {
                return Ok(false);
            };
            Ok(super::view::exposed_at(draft, only, key.id, &stored)?.is_some())
        })?;
        exposure.rotation.advance(upto, passed, self.now);
        self.draft.put(record, &exposure);
        Ok(Receipt::Done)
    }
}
