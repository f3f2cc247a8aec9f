//! Kits are pinned and dropped; what is wrapped to them ends with its epoch.

use model_types::{Epoch, KitId};
use trust::{KitStatement, decode};

use super::change::KitChange;
use super::state::{KITS_MAX, Kit};
use super::{place as at, view};
use crate::machine::records::read;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_kits(&mut self, change: &KitChange) -> Result<Receipt, Stop> {
        match change {
            KitChange::PinKit(new) => self.pin_kit(&new.kit),
            KitChange::DropKit(it) => self.drop_kit(it.id),
        }
    }

    /// The signatures are verified by every node that wraps to it, not here.
    fn pin_kit(&mut self, new: &Kit) -> Result<Receipt, Stop> {
        let lineage = self.cluster()?.lineage;
        let statement: KitStatement = decode(&new.statement)
            .map_err(|error| Reject::Invalid(format!("the kit's statement: {error}")))?;
        if statement.lineage != lineage {
            return Err(Reject::Invalid("the kit is for another lineage".into()).into());
        }
        if statement.threshold == 0 || statement.threshold > statement.shares {
            let KitStatement { threshold, shares, .. } = statement;
            return Err(Reject::Invalid(format!("{threshold} of {shares} shares is no kit")).into());
        }
        let record = at::kit(statement.id);
        if let Some(held) = read::<Kit>(&self.draft, &record)? {
            if held.statement == new.statement {
                return Ok(Receipt::Kit(Box::new(held)));
            }
            return Err(Reject::AlreadyExists(format!("the kit {}", statement.id)).into());
        }
        let pinned = view::kits(&self.draft)?;
        let same =
            |other: KitStatement| other.name == statement.name || other.public == statement.public;
        if pinned.iter().any(|other| decode(&other.statement).is_ok_and(same)) {
            return Err(Reject::AlreadyExists("a kit of this name or public key".into()).into());
        }
        if pinned.len() >= KITS_MAX {
            return Err(Reject::WrongState(format!("{KITS_MAX} kits are pinned already")).into());
        }
        let pinned = Kit { pinned_at: self.now, ..new.clone() };
        self.draft.put(record, &pinned);
        Ok(Receipt::Kit(Box::new(pinned)))
    }

    /// Its shares stay until their epochs are over: a new epoch, without it, comes next.
    fn drop_kit(&mut self, id: KitId) -> Result<Receipt, Stop> {
        let record = at::kit(id);
        let dropped = read::<Kit>(&self.draft, &record)?
            .ok_or_else(|| Reject::NotFound(format!("the kit {id}")))?;
        self.draft.remove(record);
        Ok(Receipt::Kit(Box::new(dropped)))
    }

    /// What is over can be brought back by nobody.
    pub(crate) fn drop_escrow(&mut self, epoch: Epoch) -> Result<(), Stop> {
        for kit in view::escrow(&self.draft, epoch)?.into_keys() {
            self.draft.remove(at::escrow(epoch, kit));
        }
        Ok(())
    }
}
