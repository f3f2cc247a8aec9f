//! The result of a use that nobody can see yet.

use model::VersionUse;
use model_types::{KeyId, Version};

use crate::Error;

/// The results of the items of a use, and what its record says of them. Only `Lane::release` opens it.
#[derive(Debug)]
pub struct Held<T> {
    pub(crate) items: Vec<Result<T, Error>>,
    /// In the order of their first use.
    pub(crate) versions: Vec<VersionUse>,
}

impl<T> Held<T> {
    pub fn for_items(items: usize) -> Self {
        Self { items: Vec::with_capacity(items), versions: Vec::new() }
    }

    /// One item of so many bytes, with the version that processed it and the one that protected it.
    pub fn push(
        &mut self,
        result: Result<T, Error>,
        from: Option<(KeyId, Version)>,
        to: Option<(KeyId, Version)>,
        bytes: usize,
    ) {
        let bytes = result.as_ref().map_or(0, |_| u32::try_from(bytes).unwrap_or(u32::MAX));
        for id @ (key, version) in from.filter(|_| from != to).into_iter().chain(to) {
            let used = match self.versions.iter().position(|used| (used.key, used.version) == id) {
                Some(at) => &mut self.versions[at],
                None => self.versions.push_mut(VersionUse {
                    key,
                    version,
                    items: 0,
                    failed: 0,
                    protected: 0,
                    bytes: 0,
                    protected_bytes: 0,
                }),
            };
            used.items += 1;
            used.failed += u16::from(result.is_err());
            used.bytes = used.bytes.saturating_add(bytes);
            if result.is_ok() && to == Some(id) {
                used.protected += 1;
                used.protected_bytes = used.protected_bytes.saturating_add(bytes);
            }
        }
        self.items.push(result);
    }
}
