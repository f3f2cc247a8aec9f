//! Unwraps a key's lost versions from one state of a backup, and encrypts them to the cluster.

use std::collections::BTreeMap;
use std::path::Path;

use backup_store::LoadedBackup;
use crypto::kit::KitPrivateKey;
use hsm::Slot;
use model::{KekEpoch, Key, KeyVersion, Phase, SavedCa, SavedKey, SavedVersion, view};
use model_types::limits::{KEY_BACKUP_MAX, KEY_BACKUP_VERSIONS_MAX};
use model_types::{KeyId, Time, Version};
use tempfile::TempDir;
use tokio::runtime::Handle;
use trust::KeyRecoveryRequest;
use wire::KeyRecovery;
use wrapping::{KeyBinding, SavedMaterial};

use crate::commands::drill::create_slot;
use crate::commands::kits::escrowed_kek;
use crate::commands::shared::text;
use crate::commands::succession::import_keks;
use crate::logging::print_stderr;

/// What the versions may take of a request. The rest is for a CA's profiles and revocations.
const VERSIONS_BYTES_MAX: usize = KEY_BACKUP_MAX / 4;
/// More revocations are left out of the request if the cluster has kept its own.
const SPARE_REVOCATIONS_MAX: usize = 10_000;

pub(super) enum Extraction {
    Found(KeyRecoveryRequest),
    /// The state is from before the versions were created, or from an unrelated cluster.
    Absent(&'static str),
    /// An earlier state may do.
    Unusable(String),
}

pub(super) struct Extractor<'a> {
    lost: &'a KeyRecovery,
    id: KeyId,
    is_single_version: bool,
    kit: &'a KitPrivateKey,
    slot: Slot,
    /// The public key to which KEKs are wrapped for `slot`.
    enrolment: Vec<u8>,
    /// The strictest phases in the states so far. The key's own is under `None`.
    phases: BTreeMap<Option<Version>, Phase>,
    /// From the newest state that has it.
    ca: Option<SavedCa>,
    _directory: TempDir,
}

impl<'a> Extractor<'a> {
    pub(super) fn new(
        lost: &'a KeyRecovery,
        kit: &'a KitPrivateKey,
        scratch: &Path,
        is_single_version: bool,
    ) -> Result<Self, String> {
        let directory = TempDir::with_prefix_in("strongroom-recover-", scratch).map_err(text)?;
        let slot = create_slot(directory.path())?;
        let keys = Handle::current().block_on(slot.node_keys("recover")).map_err(text)?;
        Ok(Self {
            lost,
            id: KeyId::parse(&lost.key_id).ok_or("the server's key id is malformed")?,
            is_single_version,
            kit,
            slot,
            enrolment: keys.enrolment_spki.clone(),
            phases: BTreeMap::new(),
            ca: None,
            _directory: directory,
        })
    }

    /// Returns the key in a state, with those of its versions that are lost now.
    fn read(&self, backup: &LoadedBackup) -> Result<Option<(Key, Vec<KeyVersion>)>, String> {
        let records = &backup.records;
        let key = view::key_by_id(records, self.id).map_err(text)?;
        let is_related = backup.cluster.lineage.to_string() == self.lost.lineage_id;
        let Some(key) = key.filter(|_| is_related) else { return Ok(None) };
        let mut versions = Vec::new();
        for lost in &self.lost.versions {
            let stored = view::version(records, self.id, Version(lost.version)).map_err(text)?;
            versions.extend(stored.filter(|stored| stored.created_at.0 == lost.created_at.0));
        }
        Ok(Some((key, versions)))
    }

    /// Remembers the compromises and revocations in a state. Call it on newer states first. Returns
    /// whether the state has the key, and has not destroyed it.
    pub(super) fn note_restrictions(&mut self, backup: &LoadedBackup) -> Result<bool, String> {
        let Some((key, versions)) = self.read(backup)? else { return Ok(false) };
        let records = &backup.records;
        self.phases.entry(None).or_default().restrict(&key.lifecycle.phase);
        for stored in &versions {
            let phase = SavedVersion::phase(records, key.id, stored).map_err(text)?;
            self.phases.entry(Some(stored.version)).or_default().restrict(&phase);
        }
        if self.ca.is_none() {
            self.ca = SavedCa::read(records, &key).map_err(text)?;
            if self.ca.is_some() && self.lost.needs_revocations {
                print_stderr(format_args!(
                    "warning: the CA returns with its revocations up to {}. Repeat any later ones \
                     before you enable it",
                    wire::Time(backup.complete_at.0)
                ));
            }
        }
        Ok(key.state.destroyed_at().is_none())
    }

    /// Returns the last time before a state at which it had one of the lost versions that it has erased.
    pub(super) fn before_erasure(&self, backup: &LoadedBackup) -> Result<Option<Time>, String> {
        let Some((key, versions)) = self.read(backup)? else { return Ok(None) };
        let history = view::transitions(&backup.records, &key).map_err(text)?;
        let erased = versions.iter().filter(|stored| stored.wrapped.is_none());
        let times = erased.filter_map(|stored| stored.erased_at(&history)?.0.checked_sub(1));
        Ok(times.map(Time).filter(|at| *at < backup.complete_at).max())
    }

    pub(super) fn extract(&mut self, backup: &LoadedBackup) -> Result<Extraction, String> {
        self.note_restrictions(backup)?;
        let Some((key, versions)) = self.read(backup)? else {
            return Ok(Extraction::Absent("it does not have the key"));
        };
        if versions.is_empty() {
            return Ok(Extraction::Absent("it has none of the lost versions"));
        }
        let mut saved = SavedKey::read(&backup.records, backup.cluster.id, &key).map_err(text)?;
        let mut material = Vec::new();
        let mut cause = "the material was erased already".to_owned();
        let mut keks = BTreeMap::new();
        let mut bytes = 0;
        // The newest versions come first if not all fit, because they protect the newest data.
        for stored in versions.iter().rev() {
            let Some(wrapped) = &stored.wrapped else { continue };
            if bytes > VERSIONS_BYTES_MAX || material.len() == KEY_BACKUP_VERSIONS_MAX as usize {
                break;
            }
            let epoch = view::epoch(&backup.records, wrapped.epoch).map_err(text)?;
            let epoch = epoch.ok_or("the backup lacks the record of a KEK")?;
            let imported =
                keks.entry(epoch.epoch).or_insert_with(|| self.import_kek(backup, &epoch));
            let binding = KeyBinding::for_version(backup.cluster.lineage, &key, stored.version);
            let unwrapped = imported.clone().and_then(|()| {
                let secret =
                    Handle::current().block_on(wrapping::unwrap(&self.slot, &binding, wrapped));
                let secret =
                    secret.map_err(|_| format!("version {} is damaged", stored.version))?;
                let public = wrapping::public_key(key.algorithm, wrapped).map_err(text)?;
                Ok(SavedMaterial { secret, public: public.raw().to_vec() })
            });
            match unwrapped {
                Ok(unwrapped) => material.push(unwrapped),
                Err(error) => {
                    cause = error;
                    continue;
                }
            }
            let mut version = SavedVersion::read(&backup.records, key.id, stored).map_err(text)?;
            version.phase.restrict(&self.phases[&Some(stored.version)]);
            bytes += wrapped.blob.len() + version.chain.len();
            saved.versions.push(version);
        }
        if material.is_empty() {
            return Ok(Extraction::Unusable(cause));
        }
        saved.versions.reverse();
        material.reverse();
        self.seal(saved, &material).map(Extraction::Found)
    }

    fn import_kek(&self, backup: &LoadedBackup, epoch: &KekEpoch) -> Result<(), String> {
        let hash = crypto::sha256(&epoch.canary);
        if !self.lost.keks.iter().any(|known| known.0 == hash) {
            return Err(format!(
                "the running cluster never had its KEK of epoch {}, so the backup may be forged",
                epoch.epoch
            ));
        }
        let escrowed = escrowed_kek(&backup.records, self.kit, epoch)?;
        let share = self.kit.rewrap(&escrowed, &self.enrolment).map_err(text)?;
        let import =
            import_keks(&self.slot, std::slice::from_ref(epoch), |_| Ok(vec![share.clone()]));
        Handle::current().block_on(import)?;
        // Without the canary, the slot cannot tell a damaged key from its own failure.
        self.slot.set_canary(hsm::KekId(epoch.kek.0), epoch.canary.clone());
        Ok(())
    }

    fn seal(
        &mut self,
        mut saved: SavedKey,
        material: &[SavedMaterial],
    ) -> Result<KeyRecoveryRequest, String> {
        saved.is_single_version = self.is_single_version;
        saved.phase.restrict(&self.phases[&None]);
        saved.ca = self.ca.take();
        if let Some(SavedCa { revocations, .. }) = &mut saved.ca {
            let now = Time(wire::Time::now().0);
            revocations.retain(|revocation| revocation.serial.expires_at() >= now);
            if !self.lost.needs_revocations && revocations.len() > SPARE_REVOCATIONS_MAX {
                revocations.clear();
            }
        }
        let versions = saved.version_numbers();
        let sealed =
            wrapping::seal_saved_key(&self.lost.recipient.0, saved, material).map_err(text)?;
        if sealed.len() > KEY_BACKUP_MAX {
            return Err(format!(
                "the CA's profiles and revocations take {} bytes, but a request can hold {KEY_BACKUP_MAX}",
                sealed.len()
            ));
        }
        let KeyRecovery { name, number, .. } = self.lost;
        Ok(KeyRecoveryRequest {
            key: self.id,
            name: name.clone(),
            number: *number,
            versions,
            sealed,
        })
    }
}

impl Drop for Extractor<'_> {
    fn drop(&mut self) {
        Handle::current().block_on(self.slot.clone().close());
    }
}
