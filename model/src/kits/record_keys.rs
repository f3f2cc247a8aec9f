//! Storage keys of recovery kits (offline key pairs for disaster recovery), and of the KEK copies
//! wrapped for them (escrowed KEKs).

use model_types::{Epoch, KitId};

use crate::machine::StateReadError;
use crate::machine::tables::{self, malformed, record_key};

pub(crate) fn kit(id: KitId) -> Vec<u8> {
    record_key(tables::KIT, &[&id.0])
}
pub(crate) fn escrow(epoch: Epoch, kit: KitId) -> Vec<u8> {
    record_key(tables::ESCROW, &[&epoch.0.to_be_bytes(), &kit.0])
}
pub(crate) fn second_escrow(epoch: Epoch, kit: KitId) -> Vec<u8> {
    record_key(tables::SECOND_ESCROW, &[&epoch.0.to_be_bytes(), &kit.0])
}
pub(crate) fn escrows(epoch: Epoch) -> Vec<u8> {
    record_key(tables::ESCROW, &[&epoch.0.to_be_bytes()])
}
/// Extracts a recovery kit's id from the storage key of an escrowed KEK, a copy of the KEK wrapped
/// for that kit's offline key.
pub(crate) fn parse_escrow(record: &[u8]) -> Result<KitId, StateReadError> {
    let kit = record.get(5..).and_then(|kit| kit.try_into().ok());
    kit.map(KitId).ok_or_else(|| malformed(record))
}
