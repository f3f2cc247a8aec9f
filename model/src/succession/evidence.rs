//! Decides what a tombstone list proves about the state that is being restored.
//!
//! Version numbers and log indexes repeat after a restore or recovery, so they mean something only
//! within one cluster.

use model_types::{ClusterId, Time, Version};

use super::state::{MaterialId, Succession, Tombstones};
use crate::keys::KeyVersion;

/// How the cluster that wrote a list is related to the state that is being restored.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum ListOrigin {
    /// The state's own cluster wrote the list, at the state's log index or later.
    Later,
    /// The state's own cluster wrote the list before the state.
    Earlier,
    /// The state descends from the list's cluster.
    Ancestor(SuccessionPoint),
    /// A descendant wrote the list, or a cluster on another branch.
    Other,
}

/// Where a restore or recovery ended the history that a state shares with one of its ancestors.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct SuccessionPoint {
    /// The last log index that was inherited.
    pub(crate) index: u64,
    pub(crate) at: Time,
}

/// Whether a tombstone is about the material of a stored key version.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Evidence {
    SameMaterial,
    /// The list's cluster never had this version, even if it had one with the same number.
    OtherVersion,
    Inconclusive,
}

impl ListOrigin {
    /// `cluster`, `index` and `successions` describe the state that is being restored.
    pub(super) fn of(
        list: &Tombstones,
        cluster: ClusterId,
        index: u64,
        successions: &[Succession],
    ) -> Self {
        if list.cluster == Some(cluster) {
            return if list.index >= index { Self::Later } else { Self::Earlier };
        }
        match successions.iter().find(|succession| Some(succession.from) == list.cluster) {
            Some(next) => Self::Ancestor(SuccessionPoint { index: next.index, at: next.at }),
            None => Self::Other,
        }
    }

    /// For a list of an ancestor, returns where the state's history left that cluster.
    pub(super) fn succession_point(self) -> Option<SuccessionPoint> {
        if let Self::Ancestor(point) = self { Some(point) } else { None }
    }

    /// Compares the material that a tombstone lists with a stored version.
    pub(super) fn compare(self, listed: &[MaterialId], stored: &KeyVersion) -> Evidence {
        if listed.is_empty() {
            return self.infer(stored);
        }
        let position = listed.binary_search_by_key(&stored.version, |material| material.version);
        match position.map(|position| listed[position]) {
            Ok(material) if material == MaterialId::of(stored) => Evidence::SameMaterial,
            Ok(material) if material.created_at == stored.created_at => Evidence::Inconclusive,
            Ok(_) | Err(_) => Evidence::OtherVersion,
        }
    }

    /// Decides for a list from before release 0.5, which names only the key and the version number.
    fn infer(self, stored: &KeyVersion) -> Evidence {
        // A key's first material is generated together with the key's id.
        if stored.version == Version::FIRST && stored.imported.is_none() {
            return Evidence::SameMaterial;
        }
        match self {
            Self::Later | Self::Earlier => Evidence::SameMaterial,
            Self::Ancestor(point) if stored.revision.0 <= point.index => Evidence::SameMaterial,
            Self::Ancestor(point) if stored.created_at > point.at => Evidence::OtherVersion,
            Self::Ancestor(_) | Self::Other => Evidence::Inconclusive,
        }
    }
}
