//! The result of a cryptographic operation, withheld until its audit record is committed.

use std::collections::BTreeMap;

use model::VersionUse;
use model_types::{KeyId, Version};
use values::{AuditEntry, FailedKeys};

use crate::Error;

/// Most batches use few key versions, which are found fastest without an index.
const UNINDEXED_VERSIONS: usize = 8;

/// The per-item results of a cryptographic operation, with usage counts for its audit record. Only
/// `CryptoOperations::perform` can take the results out.
#[derive(Debug)]
pub struct PendingResult<T> {
    pub(crate) items: Vec<Result<T, Error>>,
    /// Usage counts for each key version, in the order in which the batch first used them.
    pub(crate) versions: Vec<VersionUse>,
    /// The positions in `versions` after the first `UNINDEXED_VERSIONS`.
    positions: BTreeMap<(KeyId, Version), usize>,
    pub(crate) failed_keys: FailedKeys,
    /// What the audit record says about the result, in plain text.
    pub details: Vec<(String, String)>,
}

impl<T> PendingResult<T> {
    pub fn with_capacity(items: usize) -> Self {
        Self {
            items: Vec::with_capacity(items),
            versions: Vec::new(),
            positions: BTreeMap::new(),
            failed_keys: FailedKeys::default(),
            details: Vec::new(),
        }
    }

    /// Adds the result of one batch item. `from` is the key version that decrypted or verified the
    /// input, and `to` is the version that encrypted or signed the output.
    pub fn push(
        &mut self,
        result: Result<T, Error>,
        from: Option<(KeyId, Version)>,
        to: Option<(KeyId, Version)>,
        bytes: usize,
    ) {
        let bytes = result.as_ref().map_or(0, |_| u32::try_from(bytes).unwrap_or(u32::MAX));
        for id in from.filter(|_| from != to).into_iter().chain(to) {
            let used = self.version_use(id);
            used.items += 1;
            used.failed += u16::from(result.is_err());
            used.bytes = used.bytes.saturating_add(bytes);
            if result.is_ok() && to == Some(id) {
                used.protected += 1;
                used.protected_bytes = used.protected_bytes.saturating_add(bytes);
            }
        }
        if let Err(error) = &result {
            let [cause, other] = [from.or(to), to].map(|id| id.map(|(key, _)| key));
            count_failure(&mut self.failed_keys, error, cause, other);
        }
        self.items.push(result);
    }

    fn version_use(&mut self, id @ (key, version): (KeyId, Version)) -> &mut VersionUse {
        let mut unindexed = self.versions.iter().take(UNINDEXED_VERSIONS);
        let position = unindexed.position(|used| (used.key, used.version) == id);
        if let Some(position) = position.or_else(|| self.positions.get(&id).copied()) {
            return &mut self.versions[position];
        }
        if self.versions.len() >= UNINDEXED_VERSIONS {
            self.positions.insert(id, self.versions.len());
        }
        self.versions.push_mut(VersionUse {
            key,
            version,
            items: 0,
            failed: 0,
            protected: 0,
            bytes: 0,
            protected_bytes: 0,
        })
    }
}

/// Counts a failed item for the key that is its `cause`, and for the `other` key of a re-encryption.
pub(crate) fn count_failure(
    failed_keys: &mut FailedKeys,
    error: &Error,
    cause: Option<KeyId>,
    other: Option<KeyId>,
) {
    if let Some(key) = cause {
        failed_keys.add(key, error.reason().unwrap_or(AuditEntry::UNKNOWN));
    }
    if let Some(key) = other.filter(|_| other != cause) {
        failed_keys.add(key, FailedKeys::OTHER_KEY);
    }
}
