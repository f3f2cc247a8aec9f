//! The key of the lineage. It stands wrapped in the state, so it outlives epochs, and every cluster that is
//! restored from this one has it.

use crypto::SecretBytes;
use crypto::key::Key;
use model::{LIFE_FORMAT, Reject, view};
use model_types::{Algorithm, KeyId, KeyName, Namespace, Purpose};
use pipeline::{Error, active_epoch};
use tokio::time::Instant;
use wrapping::{Bound, internal};

use super::{Keys, NewKey};

const NAME: &str = "lineage";

/// What is derived from it: a key for each job.
pub(super) struct LineageKey(Key);

impl LineageKey {
    fn derive(&self, label: &str) -> Result<SecretBytes, Error> {
        self.0.derive(label.as_bytes(), 32).map_err(internal)
    }

    /// Bound to the key, so that it does not show which keys have the same material.
    pub(super) fn fingerprint(&self, id: KeyId, material: &Key) -> Result<[u8; 32], Error> {
        let key = Key::new(Algorithm::HmacSha256, self.derive(&format!("fingerprint {id}"))?);
        let mac = material.stored().expose(|bytes| key.mac(bytes)).map_err(internal)?;
        Ok(mac.try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Encrypts the backups of keys that stay in the lineage.
    pub(super) fn backup_key(&self) -> Result<SecretBytes, Error> {
        self.derive("key backup")
    }

    /// Opens the backups that other lineages make for this one.
    pub(super) fn recipient(&self) -> Result<crypto::seal::Recipient, Error> {
        crypto::seal::Recipient::from_private(self.derive("backup recipient")?).map_err(internal)
    }
}

impl Keys {
    /// Long before it is needed: a backup of the cluster must have it, to open later backups of keys.
    pub(super) async fn make_lineage_key(&self, until: Instant) -> Result<(), Error> {
        let missing = self.lane.replica().read(|view| {
            let is_known = view::cluster(view)?.is_some_and(|it| it.format >= LIFE_FORMAT);
            let is_missing = is_known && view::key(view, &Namespace::system(), NAME)?.is_none();
            is_missing.then(|| active_epoch(view)).transpose()
        })?;
        let Some(epoch) = missing else { return Ok(()) };
        let name = KeyName::new(NAME).expect("it fits the rule");
        let plain = NewKey::plain(name, Algorithm::HmacSha256, Purpose::Derive);
        let (new, id) =
            (NewKey { deletion_protection: true, ..plain }, KeyId(self.lane.seams().id()?));
        let key = self.made(&Namespace::system(), id, &new, &epoch, true).await?;
        match self.lane.tell_cluster(key, until).await? {
            Ok(_) | Err(Reject::AlreadyExists(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }

    pub(super) async fn lineage_key(&self, until: Instant) -> Result<LineageKey, Error> {
        self.make_lineage_key(until).await?;
        let key = self.lane.replica().read(|view| view::key(view, &Namespace::system(), NAME))?;
        let too_old = || Error::WrongState(format!("that needs format {LIFE_FORMAT} of the state"));
        Ok(LineageKey(self.open_own(&key.ok_or_else(too_old)?).await?))
    }

    /// A key of the cluster itself.
    pub(super) async fn open_own(&self, key: &model::Key) -> Result<Key, Error> {
        self.unwrapper.check()?;
        let held = self.lane.replica().read(|view| view::version(view, key.id, key.primary))?;
        let wrapped = held.and_then(|held| held.wrapped).ok_or(Error::Cryptographic)?;
        let bound = Bound::of(self.lane.lineage(), key, key.primary);
        Ok(Key::new(key.algorithm, self.unwrapper.unwrap(&bound, &wrapped).await?))
    }
}
