//! What a recovery takes from a backup to return destroyed or damaged versions of a key, and what the
//! cluster remembers about it (ADR 70).
//!
//! A destroyed key keeps its record, its policies and its usage, so a backup supplies only the rest.

use std::collections::BTreeMap;

use model_types::{ClusterId, KeyId, NodeId, Revision, State, Time, Version};
use serde::{Deserialize, Serialize};

use super::{Key, KeyChangeTarget, KeyState, KeyVersion, Phase, Transition, WrappedMaterial};
use crate::machine::details::{Details, list, text};
use crate::machine::records::range;
use crate::machine::tables::{self, record_key};
use crate::machine::{Principal, Records, StateReadError};
use crate::{MaterialId, SavedCa, view};

/// Returns lost material to a key. The proposer has verified the operators' signatures.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecoverKey {
    pub target: KeyChangeTarget,
    /// The position of this recovery among those of the key, so that the signatures work once.
    pub number: u32,
    pub saved: SavedKey,
    /// The material of each of the saved versions.
    pub material: Vec<RecoveredMaterial>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecoveredMaterial {
    pub wrapped: WrappedMaterial,
    /// Whether the proposer found that the version's present material cannot be unwrapped.
    pub replaces_damaged: bool,
}

/// The parts of a key that a backup supplies, except for the material.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SavedKey {
    pub id: KeyId,
    /// The cluster that made the backup.
    pub cluster: ClusterId,
    /// The time of the backup's state.
    pub at: Time,
    pub phase: Phase,
    /// Whether the operators named a version instead of the whole key.
    pub is_single_version: bool,
    /// In ascending order.
    pub versions: Vec<SavedVersion>,
    pub aliases: Vec<String>,
    pub tags: BTreeMap<String, String>,
    pub ca: Option<SavedCa>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SavedVersion {
    pub id: MaterialId,
    pub state: KeyState,
    pub phase: Phase,
    /// The certificate chain in DER, which may be empty.
    pub chain: Vec<u8>,
    /// The lost HSMs that cannot unwrap this version, each with the time of its loss.
    pub unexposed_by: Vec<(NodeId, Time)>,
}

/// The record of one recovery. It is never deleted.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyRecovery {
    pub at: Time,
    pub revision: Revision,
    pub by: Principal,
    pub versions: Vec<Version>,
    /// When and at which revision the whole key had been destroyed, if it had.
    pub destruction: Option<(Time, Revision)>,
}

/// Returns the recoveries of a key, oldest first.
pub fn key_recoveries(
    records: &dyn Records,
    key: KeyId,
) -> Result<Vec<KeyRecovery>, StateReadError> {
    range(records, &record_key(tables::KEY_RECOVERY, &[&key.0]), None, usize::MAX)
}

pub(super) fn recovery_record(key: KeyId, number: u32) -> Vec<u8> {
    record_key(tables::KEY_RECOVERY, &[&key.0, &number.to_be_bytes()])
}

impl KeyVersion {
    /// Whether the version had material, which was destroyed or deleted.
    pub fn has_lost_material(&self) -> bool {
        self.wrapped.is_none() && (self.state.destroyed_at().is_some() || self.imported.is_some())
    }

    /// When the version was destroyed, or else when its material was last deleted.
    pub fn erased_at(&self, history: &[Transition]) -> Option<Time> {
        let deletion = history.iter().rfind(|transition| {
            (transition.version, transition.state) == (Some(self.version), State::PendingImport)
        });
        self.state.destroyed_at().or(deletion.map(|deletion| deletion.at))
    }
}

impl SavedKey {
    /// Reads a key from the records of a backup, without its versions and its CA.
    pub fn read(
        records: &dyn Records,
        cluster: ClusterId,
        key: &Key,
    ) -> Result<Self, StateReadError> {
        Ok(Self {
            id: key.id,
            cluster,
            at: view::now(records)?,
            phase: key.lifecycle.phase.clone(),
            is_single_version: false,
            versions: Vec::new(),
            aliases: view::alias_names(records, key.id)?,
            tags: view::tags(records, key.id)?,
            ca: None,
        })
    }

    pub fn version_numbers(&self) -> Vec<Version> {
        self.versions.iter().map(|saved| saved.id.version).collect()
    }
}

impl SavedVersion {
    /// Reads a version that has material from the records of a backup.
    pub fn read(
        records: &dyn Records,
        key: KeyId,
        stored: &KeyVersion,
    ) -> Result<Self, StateReadError> {
        let mut unexposed_by = Vec::new();
        for exposure in view::exposures(records)? {
            // A version under an earlier KEK may still have been rewrapped under an exposed one.
            let is_past =
                stored.wrapped.as_ref().map(|wrapped| &wrapped.epoch) > exposure.epochs.last();
            let only = std::slice::from_ref(&exposure);
            if is_past && view::exposed_at(records, only, key, stored)?.is_none() {
                unexposed_by.push((exposure.node, exposure.at));
            }
        }
        Ok(Self {
            id: MaterialId::of(stored),
            state: stored.state,
            phase: Self::phase(records, key, stored)?,
            chain: view::chain(records, key, stored.version)?.unwrap_or_default(),
            unexposed_by,
        })
    }

    /// Returns a version's phase. That of a revoked intermediate CA ends, because its parent's
    /// revocations may not have been kept.
    pub fn phase(
        records: &dyn Records,
        key: KeyId,
        stored: &KeyVersion,
    ) -> Result<Phase, StateReadError> {
        let mut phase = stored.phase.clone();
        if view::issuing_key(records, key, stored.version)?.is_some()
            && !view::revoking_keys(records, key, stored.version)?.is_empty()
        {
            phase.restrict(&Phase::Deactivated);
        }
        Ok(phase)
    }
}

impl RecoverKey {
    /// Whether the present state rejects this change.
    pub fn would_fail(
        &self,
        records: &dyn Records,
        by: &Principal,
    ) -> Result<bool, StateReadError> {
        let change = crate::Change::from(self.clone());
        let trial = change.effects(records, by, view::now(records)?)?;
        Ok(trial.rejection.is_some())
    }

    pub(crate) fn details(&self) -> Details {
        vec![
            ("versions", list(self.saved.version_numbers())),
            ("from_cluster", text(self.saved.cluster)),
            ("from_time", text(self.saved.at.0)),
        ]
    }
}
