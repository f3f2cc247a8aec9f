//! The lineage key: an internal root key for key backups and import fingerprints. It is stored
//! wrapped in the state, so it survives KEK rotation and is shared by every cluster restored from
//! this one.

use crypto::SecretBytes;
use crypto::key::Key;
use model::{LINEAGE_KEY_NAME, Reject, view};
use model_types::{Algorithm, KeyId, KeyName, Namespace, Purpose};
use pipeline::{CreateSystemKey, Error, active_epoch};
use tokio::time::Instant;
use wrapping::{KeyBinding, internal};

use super::{KeyService, NewKey};

/// The unwrapped internal root key, from which a separate subkey is derived for each purpose.
pub(super) struct LineageKey(Key);

impl LineageKey {
    fn derive(&self, label: &str) -> Result<SecretBytes, Error> {
        self.0.derive(label.as_bytes(), 32).map_err(internal)
    }

    /// Computes an HMAC that recognizes imported key material when it is imported again. The key id
    /// is mixed in, so two keys with the same material get different HMACs.
    pub(super) fn fingerprint(&self, id: KeyId, material: &Key) -> Result<[u8; 32], Error> {
        let key = Key::new(Algorithm::HmacSha256, self.derive(&format!("fingerprint {id}"))?);
        let migrated = material.migrated_form();
        let mac = migrated
            .as_ref()
            .unwrap_or(material.stored())
            .expose(|bytes| key.mac(bytes))
            .map_err(internal)?;
        Ok(mac.try_into().expect("SHA-256 has 32 bytes"))
    }

    /// The key that encrypts key backups for this cluster and for clusters restored from it.
    pub(super) fn backup_key(&self) -> Result<SecretBytes, Error> {
        self.derive("key backup")
    }

    /// The private key that decrypts key backups which unrelated clusters made for this one.
    pub(super) fn recipient(&self) -> Result<crypto::seal::Recipient, Error> {
        crypto::seal::Recipient::from_private(self.derive("backup recipient")?).map_err(internal)
    }
}

impl KeyService {
    /// Creates the lineage key, the internal root key that protects single-key backups, if it is
    /// missing. This happens before its first use, so that a cluster restored from an early full
    /// backup has it and can decrypt single-key backups made later.
    pub(super) async fn ensure_lineage_key(&self, deadline: Instant) -> Result<(), Error> {
        let missing = self.local.read(|view| {
            let is_missing = view::key(view, &Namespace::system(), LINEAGE_KEY_NAME)?.is_none();
            is_missing.then(|| active_epoch(view)).transpose()
        })?;
        let Some(epoch) = missing else { return Ok(()) };
        let name = KeyName::new(LINEAGE_KEY_NAME).expect("the lineage key has a valid name");
        let plain = NewKey::plain(name, Algorithm::HmacSha256, Purpose::Derive);
        let new = NewKey { deletion_protection: true, ..plain };
        let id = self.local.environment().random_key_id()?;
        let key = self.build_key(&Namespace::system(), id, &new, &epoch, true).await?;
        match self.system.propose(CreateSystemKey(key), deadline).await? {
            Ok(_) | Err(Reject::AlreadyExists(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }

    pub(super) async fn lineage_key(&self, deadline: Instant) -> Result<LineageKey, Error> {
        self.ensure_lineage_key(deadline).await?;
        let key =
            self.local.read(|view| view::key(view, &Namespace::system(), LINEAGE_KEY_NAME))?;
        let key = key.ok_or_else(|| Error::Internal("the lineage key is missing".into()))?;
        Ok(LineageKey(self.unwrap_system_key(&key).await?))
    }

    /// Unwraps one of the cluster's internal keys. Unlike for a user's key, no proof of
    /// authorization is required.
    pub(super) async fn unwrap_system_key(&self, key: &model::Key) -> Result<Key, Error> {
        self.unwrapper.check()?;
        let stored = self.local.read(|view| view::version(view, key.id, key.primary))?;
        let stored = stored.ok_or(Error::Cryptographic)?;
        stored.check_backed_up()?;
        let wrapped = stored.wrapped.ok_or(Error::Cryptographic)?;
        let binding = KeyBinding::for_version(self.local.lineage(), key, key.primary);
        Ok(Key::new(key.algorithm, self.unwrapper.unwrap(&binding, &wrapped).await?))
    }
}
