//! Keeps the revocations of a destroyed CA, and returns the CA when its key is recovered.

use model_types::{KeyId, KeyName, Namespace, Purpose, Serial, Time, Version, ca_key_name};
use serde::{Deserialize, Serialize};

use super::state::{CertificateAuthority, CertificateProfile, IssuingKey, Revocation};
use super::{record_keys as at, view};
use crate::Key;
use crate::machine::records::range;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Records, Reject, StateReadError};

/// The records of a CA that a backup supplies.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SavedCa {
    pub ca: CertificateAuthority,
    /// Each with the creation time of its version, because version numbers repeat after a restore.
    pub issuing_keys: Vec<(IssuingKey, Time)>,
    pub profiles: Vec<CertificateProfile>,
    pub revocations: Vec<Revocation>,
}

impl SavedCa {
    /// Reads the CA of `key` from the records of a backup, if they have it.
    pub fn read(records: &dyn Records, key: &Key) -> Result<Option<Self>, StateReadError> {
        let Some(ca) = view::ca_of(records, key)? else { return Ok(None) };
        let mut issuing_keys = Vec::new();
        for issuing in view::issuing_keys(records, &key.id.0)? {
            let stored = crate::view::version(records, key.id, issuing.version)?;
            issuing_keys.extend(stored.map(|stored| (issuing, stored.created_at)));
        }
        let profiles = view::profiles(records, key.id, None, usize::MAX)?;
        Ok(Some(Self {
            ca,
            issuing_keys,
            profiles,
            revocations: all_revocations(records, key.id)?,
        }))
    }
}

/// Whether the CA of this key was destroyed in a state format that keeps its revocations.
pub fn has_kept_revocations(records: &dyn Records, key: KeyId) -> Result<bool, StateReadError> {
    Ok(records.get(&at::destroyed_ca(key))?.is_some())
}

fn all_revocations(records: &dyn Records, key: KeyId) -> Result<Vec<Revocation>, StateReadError> {
    range(records, &record_key(tables::REVOCATION, &[&key.0]), None, usize::MAX)
}

impl ApplyContext<'_> {
    /// Creates the CA of a recovered key again, or adds the records of its recovered versions.
    pub(crate) fn recover_ca(
        &mut self,
        key: &Key,
        saved: Option<&SavedCa>,
        was_destroyed: bool,
    ) -> Result<(), ApplyError> {
        let saved = saved.filter(|saved| saved.ca.key == key.id);
        let saved = saved.ok_or_else(|| Reject::Invalid("the backup lacks the key's CA".into()))?;
        if key.name != ca_key_name(&saved.ca.name) {
            let message = format!(
                "the name of the CA {} is taken: release it with `key release-name` first",
                saved.ca.name
            );
            return Err(Reject::WrongState(message).into());
        }
        for version in (1..=key.latest().0).map(Version) {
            let created_at = self.load_version(key, version)?.created_at;
            let mut issuing =
                view::issuing_key(&self.draft, key.id, version)?.unwrap_or(IssuingKey {
                    key: key.id,
                    version,
                    csr: String::new(),
                    not_after: None,
                    revocations: 0,
                    list: None,
                });
            let same = |(old, at): &&(IssuingKey, _)| (old.version, *at) == (version, created_at);
            if let Some((old, _)) = saved.issuing_keys.iter().find(same)
                && issuing.not_after.is_none()
            {
                issuing.csr.clone_from(&old.csr);
                issuing.not_after = old.not_after;
            }
            self.save_issuing_key(&issuing);
        }
        if !was_destroyed {
            return Ok(());
        }
        self.remove_if_stored(at::destroyed_ca(key.id))?;
        let kept = all_revocations(&self.draft, key.id)?;
        for revocation in &kept {
            self.draft.remove(at::revocation(key.id, revocation.serial));
        }
        // Adding them again numbers them for the next list.
        for revocation in kept.iter().chain(&saved.revocations) {
            self.add_revocation(Revocation { key: key.id, ..*revocation })?;
        }
        for profile in &saved.profiles {
            let requesters = Vec::new();
            self.save_profile(CertificateProfile { key: key.id, requesters, ..profile.clone() });
        }
        self.save_ca(CertificateAuthority { namespace: key.namespace.clone(), ..saved.ca.clone() });
        Ok(())
    }

    /// Fails if the parent of a CA was destroyed after `saved_at` without leaving its revocations,
    /// because only a backup can then tell whether it has revoked the CA's certificate.
    pub(crate) fn check_parent_revocations(
        &self,
        ca: KeyId,
        chain: &[u8],
        saved_at: Time,
    ) -> Result<(), ApplyError> {
        for serial in chain.windows(size_of::<Serial>()).filter_map(Serial::from_bytes) {
            let prefix = record_key(tables::KEY_NAME, &[serial.key_prefix()]);
            for (namespace, name) in
                range::<(Namespace, KeyName)>(&self.draft, &prefix, None, usize::MAX)?
            {
                if let Some(parent) = crate::view::key(&self.draft, &namespace, &name)?
                    && parent.id != ca
                    && parent.purpose == Purpose::CertificateAuthority
                    && parent.state.destroyed_at().is_some_and(|at| at >= saved_at)
                    && !has_kept_revocations(&self.draft, parent.id)?
                {
                    let message = format!(
                        "the CA of the destroyed key {name} may have revoked this one: recover that key first"
                    );
                    return Err(Reject::WrongState(message).into());
                }
            }
        }
        Ok(())
    }

    /// Whether a CA that is destroyed now has revoked a certificate of this chain.
    pub(crate) fn is_revoked_by_destroyed_ca(&self, chain: &[u8]) -> Result<bool, ApplyError> {
        for serial in chain.windows(size_of::<Serial>()).filter_map(Serial::from_bytes) {
            let prefix = record_key(tables::DESTROYED_CA, &[serial.key_prefix()]);
            for issuer in range::<KeyId>(&self.draft, &prefix, None, usize::MAX)? {
                if view::revocation(&self.draft, issuer, serial)?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
