//! Stores the audit log's witnesses and their latest cosignatures.

use super::change::{KeepCosignature, WitnessChange};
use super::state::{Witness, Witnessed};
use super::view;
use crate::machine::tables::{WITNESS, WITNESSED, key_of};
use crate::machine::{Applying, Broken, Receipt, Records, Stop};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_witnesses(&mut self, change: &WitnessChange) -> Result<Receipt, Stop> {
        match change {
            WitnessChange::SetWitnesses(it) => self.set_witnesses(&it.0)?,
            WitnessChange::KeepCosignature(it) => self.keep_cosignature(it)?,
        }
        Ok(Receipt::Done)
    }

    fn set_witnesses(&mut self, new: &[Witness]) -> Result<(), Broken> {
        let old = view::witnesses(&self.draft)?;
        for (witness, _) in &old {
            self.draft.remove(place(WITNESS, witness));
            self.draft.remove(place(WITNESSED, witness));
        }
        let nothing = self.nothing_witnessed();
        for witness in new {
            let kept = old.iter().find(|(known, _)| known.vkey == witness.vkey);
            self.draft.put(place(WITNESS, witness), witness);
            self.draft.put(place(WITNESSED, witness), kept.map_or(&nothing, |(_, last)| last));
        }
        Ok(())
    }

    fn keep_cosignature(&mut self, keep: &KeepCosignature) -> Result<(), Broken> {
        let KeepCosignature { vkey, size, signature, proof_start } = keep.clone();
        let mut all = view::witnesses(&self.draft)?.into_iter();
        if let Some((witness, last)) =
            all.find(|(witness, last)| witness.vkey == vkey && last.size <= size)
        {
            let at = if last.size == size { last.at } else { self.now };
            self.draft
                .put(place(WITNESSED, &witness), &Witnessed { size, at, signature, proof_start });
        }
        Ok(())
    }

    /// Resets all witness cosignatures when a restore gives the audit log a new origin, which no
    /// witness has seen.
    pub(crate) fn forget_cosignatures(&mut self) -> Result<(), Broken> {
        for (witness, _) in view::witnesses(&self.draft)? {
            self.draft.put(place(WITNESSED, &witness), &self.nothing_witnessed());
        }
        Ok(())
    }

    fn nothing_witnessed(&self) -> Witnessed {
        Witnessed { at: self.now, ..Witnessed::default() }
    }
}

fn place(table: u8, witness: &Witness) -> Vec<u8> {
    key_of(table, &[witness.name.as_bytes()])
}
