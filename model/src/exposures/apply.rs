//! What a lost slot could open is written down, and every key of it gets a new version.

use model_types::{KeyId, NodeId};

use super::change::ExposureChange;
use super::place as at;
use super::state::Exposure;
use crate::kek::{self, EpochState, KekEpoch};
use crate::keys::{self, NextVersion, Progress};
use crate::machine::records::read;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};
use crate::members::Standing;

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_exposures(&mut self, change: &ExposureChange) -> Result<Receipt, Stop> {
        match change {
            ExposureChange::EvictLost(it) => self.evict_lost(it.node, it.keys),
            ExposureChange::RotateExposed(it) => {
                self.rotate_exposed(it.node, it.upto, it.passed, &it.items)
            }
        }
    }

    /// The node is no member from here on. What one could open that was removed before is not known any
    /// more: everything there is counts.
    fn evict_lost(&mut self, node: NodeId, keys: u64) -> Result<Receipt, Stop> {
        let member = self.member(node)?;
        if self.draft.get(&at::exposure(node))?.is_some() {
            return Ok(Receipt::Member(Box::new(member)));
        }
        let departed = member.standing == Standing::Removed;
        let opens = |epoch: &KekEpoch| match epoch.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                departed || epoch.shares.contains_key(&node) || epoch.acknowledged.contains(&node)
            }
            EpochState::Retired | EpochState::Abandoned => false,
        };
        let epochs = kek::view::epochs(&self.draft)?.into_iter().filter(opens);
        let exposure = Exposure {
            node,
            name: member.name.clone(),
            at: self.now,
            epochs: epochs.map(|epoch| epoch.epoch).collect(),
            rotation: Progress { keys, ..Progress::default() },
        };
        self.draft.put(at::exposure(node), &exposure);
        if departed {
            return Ok(Receipt::Member(Box::new(member)));
        }
        self.set_standing(node, Standing::Removed)
    }

    /// Compare and set, key by key; what moved on by itself is passed over.
    fn rotate_exposed(
        &mut self,
        node: NodeId,
        upto: Option<KeyId>,
        passed: u64,
        items: &[NextVersion],
    ) -> Result<Receipt, Stop> {
        let record = at::exposure(node);
        let mut exposure = read::<Exposure>(&self.draft, &record)?
            .ok_or_else(|| Reject::NotFound(format!("the exposure of node {node}")))?;
        if exposure.rotation.finished_at.is_some() {
            return Err(Reject::WrongState("every key was rotated already".into()).into());
        }
        let active = self.cluster()?.active_epoch;
        if exposure.epochs.contains(&active) {
            let why = format!("epoch {active} is in the slot that was lost");
            return Err(Reject::WrongState(why).into());
        }
        self.take_next_versions(active, items)?;
        self.note_left_out(&exposure.rotation, (upto, passed), |applying, key| {
            let (draft, only) = (&applying.draft, std::slice::from_ref(&exposure));
            let Some(held) = keys::view::version(draft, key.id, key.primary)? else {
                return Ok(false);
            };
            Ok(super::view::exposed_at(draft, only, key.id, &held)?.is_some())
        })?;
        exposure.rotation.advance(upto, passed, self.now);
        self.draft.put(record, &exposure);
        Ok(Receipt::Done)
    }
}
