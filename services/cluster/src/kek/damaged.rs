//! Tracks key versions that fail to unwrap. They raise an alarm and are skipped when rewrapping.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use model_types::{Epoch, KeyId, Version};

use crate::lock::lock;

/// The key versions that failed to unwrap. The set is not persisted and is rediscovered after a
/// restart. Each entry names its epoch, because a recovered version is intact under a later one.
/// Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct DamagedVersions(Arc<Mutex<BTreeSet<(Epoch, KeyId, Version)>>>);

impl DamagedVersions {
    pub(crate) fn add(&self, epoch: Epoch, key: KeyId, version: Version) {
        tracing::error!(
            %key,
            version = version.0,
            "a key version cannot be unwrapped: it stays under the outgoing epoch"
        );
        lock(&self.0).insert((epoch, key, version));
    }

    pub(crate) fn all(&self) -> BTreeSet<(Epoch, KeyId, Version)> {
        lock(&self.0).clone()
    }
}
