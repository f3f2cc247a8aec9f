//! Registers and removes recovery kits (offline keys that can recover the KEKs). When a KEK is
//! retired, deletes the copies of it that were wrapped for those kits.

use model_types::{Epoch, KitId};
use trust::{KitStatement, decode};

use super::change::KitChange;
use super::state::{KITS_MAX, Kit};
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_kits(&mut self, change: &KitChange) -> Result<Receipt, ApplyError> {
        match change {
            KitChange::PinKit(new) => self.pin_kit(&new.kit),
            KitChange::DropKit(kit) => {
                let receipt = self.drop_kit(kit.id)?;
                self.check_kit_remains()?;
                Ok(receipt)
            }
        }
    }

    /// Registers a recovery kit, an offline key pair that can recover the KEKs if every HSM is
    /// lost. The operators' signatures that approve it are not checked here: each node verifies
    /// them before wrapping a KEK for the kit.
    fn pin_kit(&mut self, new: &Kit) -> Result<Receipt, ApplyError> {
        let lineage = self.cluster()?.lineage;
        let statement: KitStatement = decode(&new.statement)
            .map_err(|error| Reject::Invalid(format!("the kit's statement: {error}")))?;
        if statement.lineage != lineage {
            return Err(Reject::Invalid("the kit is for another lineage".into()).into());
        }
        if statement.threshold == 0 || statement.threshold > statement.shares {
            let KitStatement { threshold, shares, .. } = statement;
            return Err(Reject::Invalid(format!(
                "a kit's threshold must be from 1 to its number of shares, got {threshold} of \
                 {shares}"
            ))
            .into());
        }
        let record = at::kit(statement.id);
        if let Some(stored) = read::<Kit>(&self.draft, &record)? {
            if stored.statement == new.statement {
                return Ok(Receipt::Kit(Box::new(stored)));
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

    /// Removes a recovery kit (an offline key for disaster recovery), so that future KEKs are not
    /// wrapped for it. KEKs that are already wrapped for it stay stored until they are retired.
    pub(crate) fn drop_kit(&mut self, id: KitId) -> Result<Receipt, ApplyError> {
        let record = at::kit(id);
        let dropped = read::<Kit>(&self.draft, &record)?
            .ok_or_else(|| Reject::NotFound(format!("the kit {id}")))?;
        self.draft.remove(record);
        Ok(Receipt::Kit(Box::new(dropped)))
    }

    /// Deletes the copies of an epoch's KEK that were wrapped for recovery kits (offline keys for
    /// disaster recovery), so that no kit can recover it.
    pub(crate) fn drop_escrow(&mut self, epoch: Epoch) -> Result<(), ApplyError> {
        for kit in view::escrow(&self.draft, epoch)?.into_keys() {
            self.draft.remove(at::escrow(epoch, kit));
            if self.draft.get(&at::second_escrow(epoch, kit))?.is_some() {
                self.draft.remove(at::second_escrow(epoch, kit));
            }
        }
        Ok(())
    }
}
