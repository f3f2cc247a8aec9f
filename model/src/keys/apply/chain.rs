//! Stores a key version's certificate chain, split into record-sized chunks.

use model_types::limits::{CHAIN_MAX, CHAIN_PART_BYTES};
use model_types::{KeyId, Operation, Version};

use crate::keys::apply::write::version_allowed;
use crate::keys::change::StoreChain;
use crate::keys::record_keys as at;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn store_chain(&mut self, it: &StoreChain) -> Result<Receipt, Stop> {
        let key = self.target_for(&it.target, Operation::Maintain)?;
        let held = self.version_of(&key, it.version)?;
        version_allowed(&held, Operation::Maintain)?;
        if it.chain.len() > CHAIN_MAX {
            let got = it.chain.len();
            let why = format!(
                "the certificates have {got} bytes in DER, but must have at most {CHAIN_MAX}"
            );
            return Err(Reject::Invalid(why).into());
        }
        self.remove_chain(key.id, it.version)?;
        for (part, number) in it.chain.chunks(CHAIN_PART_BYTES).zip(0..) {
            self.draft.put([at::chain(key.id, it.version), vec![number]].concat(), &part);
        }
        let id = self.revised(key)?.id;
        Ok(Receipt::Version { key: id, version: Box::new(held.without_bytes()) })
    }

    pub(crate) fn remove_chain(&mut self, id: KeyId, version: Version) -> Result<(), Stop> {
        let parts = CHAIN_MAX / CHAIN_PART_BYTES;
        for (record, _) in self.draft.scan(&at::chain(id, version), None, parts)? {
            self.draft.remove(record);
        }
        Ok(())
    }
}
