//! Stores the audit log's witnesses and their latest cosignatures.

use super::change::{KeepCosignature, WitnessChange};
use super::state::{Witness, WitnessCosignature};
use super::view;
use crate::machine::tables::{WITNESS, WITNESSED, record_key};
use crate::machine::{ApplyContext, ApplyError, Receipt, StateReadError};

impl ApplyContext<'_> {
    pub(crate) fn change_witnesses(
        &mut self,
        change: &WitnessChange,
    ) -> Result<Receipt, ApplyError> {
        match change {
            WitnessChange::SetWitnesses(it) => self.set_witnesses(&it.0)?,
            WitnessChange::KeepCosignature(it) => self.keep_cosignature(it)?,
        }
        Ok(Receipt::Done)
    }

    fn set_witnesses(&mut self, new: &[Witness]) -> Result<(), StateReadError> {
        let old = view::witnesses(&self.draft)?;
        for (witness, _) in &old {
            self.draft.remove(witness_record_key(WITNESS, witness));
            self.draft.remove(witness_record_key(WITNESSED, witness));
        }
        let empty = self.empty_cosignature();
        for witness in new {
            let previous = old.iter().find(|(known, _)| known.vkey == witness.vkey);
            self.draft.put(witness_record_key(WITNESS, witness), witness);
            self.draft.put(
                witness_record_key(WITNESSED, witness),
                previous.map_or(&empty, |(_, last)| last),
            );
        }
        Ok(())
    }

    fn keep_cosignature(&mut self, keep: &KeepCosignature) -> Result<(), StateReadError> {
        let KeepCosignature { vkey, size, signature, proof_start } = keep.clone();
        let mut all = view::witnesses(&self.draft)?.into_iter();
        if let Some((witness, last)) =
            all.find(|(witness, last)| witness.vkey == vkey && last.size <= size)
        {
            let at = if last.size == size { last.at } else { self.now };
            self.draft.put(
                witness_record_key(WITNESSED, &witness),
                &WitnessCosignature { size, at, signature, proof_start },
            );
        }
        Ok(())
    }

    /// Clears the witnesses' stored cosignatures after a restore. The restored audit log has a new
    /// name (checkpoint origin), so witnesses treat it as a log that they have never signed.
    pub(crate) fn reset_cosignatures(&mut self) -> Result<(), StateReadError> {
        for (witness, _) in view::witnesses(&self.draft)? {
            self.draft.put(witness_record_key(WITNESSED, &witness), &self.empty_cosignature());
        }
        Ok(())
    }

    fn empty_cosignature(&self) -> WitnessCosignature {
        WitnessCosignature { at: self.now, ..WitnessCosignature::default() }
    }
}

fn witness_record_key(table: u8, witness: &Witness) -> Vec<u8> {
    record_key(table, &[witness.name.as_bytes()])
}
