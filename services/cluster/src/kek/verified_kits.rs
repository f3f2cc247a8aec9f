//! Verifies that recovery kits are signed by enough operators.

use std::collections::BTreeMap;

use hsm::HsmError;
use model::Kit;
use model_types::KitId;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trust::{KitStatement, StatementError, TrustRoot};

/// A recovery kit as shown in the cluster status.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KitSummary {
    pub id: KitId,
    pub name: String,
    pub threshold: u16,
    pub shares: u16,
    /// Whether the active KEK is wrapped to this kit, so that the kit can recover all keys.
    pub escrowed: bool,
}

/// Returns the recovery kits that have enough operator signatures and a usable public key. Others
/// are ignored, so an attacker who can write the state can neither add a kit nor block a KEK
/// rotation with one.
pub(super) fn verify_kits(pinned: &TrustRoot, kits: &[Kit]) -> BTreeMap<KitId, KitStatement> {
    kits.iter()
        .filter_map(|kit| match check_kit(pinned, kit) {
            Ok(statement) => Some((statement.id, statement)),
            Err(why) => {
                tracing::debug!(%why, "ignoring an invalid recovery kit");
                None
            }
        })
        .collect()
}

/// Extracts a recovery kit's ID without verifying its signatures.
pub(crate) fn kit_id(kit: &Kit) -> Option<KitId> {
    trust::decode::<KitStatement>(&kit.statement).ok().map(|statement| statement.id)
}

/// Why the KEK cannot be wrapped to a recovery kit.
#[derive(Debug, Error)]
pub(crate) enum InvalidKit {
    #[error(transparent)]
    Unsigned(#[from] StatementError),
    #[error("its key: {0}")]
    Key(HsmError),
}

pub(crate) fn check_kit(pinned: &TrustRoot, kit: &Kit) -> Result<KitStatement, InvalidKit> {
    let statement = pinned.verify_kit(&kit.statement, &kit.signatures)?;
    hsm::check_recipient(&statement.public).map_err(InvalidKit::Key)?;
    Ok(statement)
}

/// Summarizes the verified recovery kits, including whether the active KEK is wrapped to each.
pub(crate) fn kit_summaries(
    pinned: &TrustRoot,
    kits: &[Kit],
    active: &BTreeMap<KitId, Vec<u8>>,
) -> Vec<KitSummary> {
    verify_kits(pinned, kits)
        .into_values()
        .map(|KitStatement { id, name, threshold, shares, .. }| KitSummary {
            id,
            name,
            threshold,
            shares,
            escrowed: active.contains_key(&id),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crypto::kit::KitPrivateKey;
    use model_types::Time;
    use trust::Signature;

    use super::*;
    use crate::kek::verification_cache::VerificationCache;
    use crate::test_members::{LINEAGE, operators};

    #[test]
    fn kit_is_trusted_once_its_signer_becomes_an_operator() {
        let (kit, (_, before), (keys, after)) =
            (KitPrivateKey::generate().unwrap(), operators(1, 1), operators(1, 1));
        let id = KitId(kit.id());
        let public = kit.public().to_vec();
        let name = "offsite".into();
        let statement =
            KitStatement { lineage: LINEAGE, id, name, public, threshold: 2, shares: 3 }.to_bytes();
        let bytes = keys[0].sign(crypto::sign::KIT, &statement).to_vec();
        let signatures = vec![Signature { by: keys[0].public().0, bytes }];
        let records = [Kit { statement, signatures, pinned_at: Time(0) }];
        let mut known = VerificationCache::new(verify_kits);
        assert!(known.get(&Arc::new(before), &records).is_empty());
        assert!(known.get(&Arc::new(after), &records).contains_key(&id));
    }
}
