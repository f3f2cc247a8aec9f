//! Finds the key material that one state has and another lacks.

use std::fmt;

use model::{KeyVersion, MaterialId, Records, StateReadError, view};
use model_types::Namespace;

const PAGE_SIZE: usize = 1000;

/// Counts the users' key versions that a state lacks.
#[derive(Debug, Default)]
pub struct MissingMaterial {
    /// The keys that are missing altogether.
    keys: u64,
    versions: u64,
    /// The name of one affected key.
    example: String,
}

impl MissingMaterial {
    /// Compares `state` with the versions of `other` that `is_relevant` accepts. Returns `None` if
    /// it lacks none. A version that `state` has destroyed is not missing.
    pub fn find(
        state: &dyn Records,
        other: &dyn Records,
        is_relevant: &dyn Fn(&KeyVersion) -> bool,
    ) -> Result<Option<Self>, StateReadError> {
        let mut missing = Self::default();
        let mut page = view::all_keys(other, None, PAGE_SIZE)?;
        while !page.is_empty() {
            for key in page.iter().filter(|key| key.namespace != Namespace::SYSTEM) {
                let mut versions = view::versions(other, key.id, None, usize::MAX)?;
                versions.retain(|version| version.wrapped.is_some() && is_relevant(version));
                for version in versions {
                    let own = view::version(state, key.id, version.version)?;
                    if own.as_ref().map(MaterialId::of) != Some(MaterialId::of(&version)) {
                        missing.keys += u64::from(own.is_none() && version.version.0 == 1);
                        missing.versions += 1;
                        missing.example = format!("{}/{}", key.namespace, key.name);
                    }
                }
            }
            page = view::all_keys(other, page.last(), PAGE_SIZE)?;
        }
        Ok((missing.versions > 0).then_some(missing))
    }
}

impl fmt::Display for MissingMaterial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { keys, versions, example } = self;
        write!(f, "(keys: {keys}, key versions: {versions}), for example of {example}")
    }
}
