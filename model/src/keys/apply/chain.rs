//! Stores a key version's certificate chain, split into record-sized chunks.

use model_types::limits::{CHAIN_MAX, CHAIN_PART_BYTES};
use model_types::{KeyId, Operation, Version};

use crate::keys::apply::write::check_version_state;
use crate::keys::change::StoreChain;
use crate::keys::record_keys as at;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn store_chain(&mut self, it: &StoreChain) -> Result<Receipt, ApplyError> {
        let key = self.load_target_for(&it.target, Operation::Maintain)?;
        let stored = self.load_version(&key, it.version)?;
        check_version_state(&stored, Operation::Maintain)?;
        if it.chain.len() > CHAIN_MAX {
            let got = it.chain.len();
            let message = format!(
                "the certificates have {got} bytes in DER, but must have at most {CHAIN_MAX}"
            );
            return Err(Reject::Invalid(message).into());
        }
        self.remove_chain(key.id, it.version)?;
        for (part, number) in it.chain.chunks(CHAIN_PART_BYTES).zip(0..) {
            self.draft.put([at::chain(key.id, it.version), vec![number]].concat(), &part);
        }
        let id = self.save_key(key)?.id;
        Ok(Receipt::Version { key: id, version: Box::new(stored.without_material()) })
    }

    pub(crate) fn remove_chain(&mut self, id: KeyId, version: Version) -> Result<(), ApplyError> {
        let parts = CHAIN_MAX / CHAIN_PART_BYTES;
        for (record, _) in self.draft.scan(&at::chain(id, version), None, parts)? {
            self.draft.remove(record);
        }
        Ok(())
    }
}
