//! Rewraps keys under a new KEK, and checks the result of another node's rewrap.

use crypto::wrapped::KekRef;
use hsm::{HsmError, Slot};
use model::WrappedMaterial;
use model_types::KekId;
use pipeline::Error;
use serde::{Deserialize, Serialize};

use crate::blob::AadParts;
use crate::{KeyBinding, hsm_error};

/// A key version before and after a rewrap. Nodes exchange this type, so its encoding must not
/// change.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RewrappedKey {
    pub binding: KeyBinding,
    pub old: WrappedMaterial,
    /// `None` if the old copy is corrupt.
    pub new: Option<WrappedMaterial>,
}

/// Rewraps keys from one KEK to another in one HSM call. An HSM failure fails the whole call.
pub async fn rewrap(
    slot: &Slot,
    from: KekId,
    to: KekRef,
    keys: &[(KeyBinding, WrappedMaterial)],
) -> Result<Vec<RewrappedKey>, Error> {
    let suite = slot.suite();
    let mut requests = Vec::new();
    let mut parsed = Vec::new();
    for (binding, old) in keys {
        parsed.push(parse_under(from, binding, old).map(|(aad_parts, wrapped)| {
            requests.push(hsm::RewrapRequest { wrapped, new_aad: aad_parts.aad(suite, to) });
            aad_parts
        }));
    }
    let mut results =
        slot.rewrap(hsm::KekId(to.id), requests).await.map_err(hsm_error)?.into_iter();
    let mut rewrapped = Vec::new();
    for ((binding, old), aad_parts) in keys.iter().zip(parsed) {
        let new = aad_parts
            .and_then(|aad_parts| Some(aad_parts.assemble(suite, to, &results.next().flatten()?)));
        rewrapped.push(RewrappedKey { binding: *binding, old: old.clone(), new: new.transpose()? });
    }
    Ok(rewrapped)
}

/// Returns for each key whether this HSM agrees with its rewrap: both copies hold the same key, or
/// there is no new copy and the old one is corrupt.
pub async fn confirm_rewrap(
    slot: &Slot,
    from: KekId,
    to: KekId,
    keys: &[RewrappedKey],
) -> Result<Vec<bool>, Error> {
    let mut pairs = Vec::new();
    // `None` stands for the result of the next pair.
    let mut results = Vec::new();
    for RewrappedKey { binding, old, new } in keys {
        let old = parse_under(from, binding, old).map(|(_, old)| old);
        results.push(match (old, new) {
            (None, new) => Some(new.is_none()),
            (Some(old), None) => Some(is_corrupt(slot, old).await?),
            (Some(old), Some(new)) => match parse_under(to, binding, new) {
                Some((_, new)) => {
                    pairs.push([old, new]);
                    None
                }
                None => Some(false),
            },
        });
    }
    let mut equal = slot.compare(pairs).await.map_err(hsm_error)?.into_iter();
    Ok(results.into_iter().map(|result| result.or_else(|| equal.next()) == Some(true)).collect())
}

/// Whether a key that should be wrapped under `kek` can never be unwrapped. A failure of the HSM is an
/// error instead.
pub async fn is_damaged(
    slot: &Slot,
    kek: KekId,
    binding: &KeyBinding,
    wrapped: &WrappedMaterial,
) -> Result<bool, Error> {
    match parse_under(kek, binding, wrapped) {
        Some((_, wrapped)) => is_corrupt(slot, wrapped).await,
        None => Ok(true),
    }
}

async fn is_corrupt(slot: &Slot, wrapped: hsm::WrappedKey) -> Result<bool, Error> {
    match slot.unwrap(wrapped.kek, wrapped.sealed, wrapped.aad).await {
        Ok(_) => Ok(false),
        Err(HsmError::Integrity) => Ok(true),
        Err(error) => Err(hsm_error(error)),
    }
}

/// Returns `None` if the wrapped key is malformed or names another KEK.
fn parse_under<'a>(
    kek: KekId,
    binding: &KeyBinding,
    wrapped: &'a WrappedMaterial,
) -> Option<(AadParts<'a>, hsm::WrappedKey)> {
    AadParts::parse(binding, &wrapped.blob).ok().filter(|(_, wrapped)| wrapped.kek.0 == kek.0)
}
