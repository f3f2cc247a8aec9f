//! Versions whose blob does not open: an alarm, and nothing for a re-wrap to stop at.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use model_types::{KeyId, Version};

use crate::lock::lock;

/// Found again after a restart. Clones remember the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Damaged(Arc<Mutex<BTreeSet<(KeyId, Version)>>>);

impl Damaged {
    pub(crate) fn add(&self, key: KeyId, version: Version) {
        tracing::error!(
            %key,
            version = version.0,
            "a version does not open: it stays under the outgoing epoch"
        );
        lock(&self.0).insert((key, version));
    }

    pub(crate) fn all(&self) -> BTreeSet<(KeyId, Version)> {
        lock(&self.0).clone()
    }
}
