//! Imports through Vault's API: the caller wraps key material to their namespace's RSA key.
//!
//! Vault keeps one wrapping key forever. Here each period has its own, which is destroyed at the end
//! of the next period, so that a lost HSM does not expose all later imports.

use crypto::key::Key as Material;
use model::{ImportMetadata, KekEpoch, Key, KeyState, KeyVersion, PutTransitKey, Reject, view};
use model_types::{Algorithm, HashFunction, KeyName, Namespace, Purpose, Revision, Span, Time};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, CreateExpiringSystemKey, Error, ReadKeys,
    RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::KeyBinding;

use super::change::at_revision;
use super::import::load_external_key;
use super::transit::no_change;
use crate::keys::{KeyService, NewKey};

const PERIOD: Span = Span::from_hours(30 * 24);
const ALGORITHM: Algorithm = Algorithm::Rsa4096;

/// An AES key under RSA-OAEP, followed by the material under AES-KWP.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct WrappedImport {
    pub ciphertext: Vec<u8>,
    /// The hash function of RSA-OAEP.
    pub hash: HashFunction,
}

impl KeyService {
    /// Returns the namespace's wrapping key as PEM, and creates it if this period has none yet.
    pub async fn wrapping_key(&self, request: &mut RequestContext) -> Result<String, Error> {
        let epoch =
            self.requests.read::<ReadKeys, _>(request, |authz| active_epoch(authz)).await?.value;
        let period = self.local.now().0 / PERIOD.0;
        if self.wrapping_key_of(&request.namespace, period)?.is_none() {
            let name = Key::wrapping_key_name(&request.namespace, period);
            let new = NewKey::plain(name, ALGORITHM, Purpose::Wrap);
            let id = self.local.environment().random_key_id()?;
            let key = self.build_key(&Namespace::system(), id, &new, &epoch, true).await?;
            let change = CreateExpiringSystemKey(key, Time((period + 2) * PERIOD.0));
            match self.system.propose(change, request.deadline).await? {
                Ok(_) | Err(Reject::AlreadyExists(_)) => {}
                Err(reject) => return Err(reject.into()),
            }
        }
        let missing = || Error::Internal("the wrapping key is missing".into());
        let key = self.wrapping_key_of(&request.namespace, period)?.ok_or_else(missing)?;
        let stored = self.local.read(|view| view::version(view, key.id, key.primary))?;
        Ok(wrapping::public_key(ALGORITHM, &stored.and_then(|it| it.wrapped).ok_or_else(missing)?)?
            .pem())
    }

    /// Adds imported material to an imported key, as its primary version.
    pub async fn import_transit_version(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        import: &WrappedImport,
    ) -> Result<ChangeResponse<Key>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_external_key(authz, name)?;
            if key.is_migrating() {
                return Err(Error::WrongState(
                    "the key is being migrated from Vault: finish that first".into(),
                ));
            }
            Ok((key, active_epoch(authz)?))
        };
        let (permit, seen) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let (key, epoch) = seen.value;
        let material = self.unwrap_import(request, key.algorithm, import).await?;
        let binding = KeyBinding::for_version(self.local.lineage(), &key, key.latest().next());
        let versions = vec![self.imported_version(request, &epoch, &binding, material).await?];
        let change =
            PutTransitKey { versions, ..no_change(at_revision(&key), key.lifecycle.transit) };
        self.put_transit_key(request, permit, change).await
    }

    fn wrapping_key_of(&self, namespace: &Namespace, period: u64) -> Result<Option<Key>, Error> {
        let name = Key::wrapping_key_name(namespace, period);
        let key = self.local.read(|view| view::key(view, &Namespace::system(), &name))?;
        Ok(key.filter(|key| key.state == KeyState::Enabled))
    }

    /// Decrypts and validates imported material.
    pub(super) async fn unwrap_import(
        &self,
        request: &RequestContext,
        algorithm: Algorithm,
        import: &WrappedImport,
    ) -> Result<Material, Error> {
        let period = self.local.now().0 / PERIOD.0;
        for period in [period, period.saturating_sub(1)] {
            let Some(key) = self.wrapping_key_of(&request.namespace, period)? else { continue };
            let private_key = self.unwrap_system_key(&key).await?;
            if let Some(material) = private_key.unwrap_rsa_aes(import.hash, &import.ciphertext) {
                let message =
                    format!("the key material has the wrong size or format for {algorithm}");
                return Material::import(algorithm, &material)
                    .map_err(|_| Error::Invalid(message.into()));
            }
        }
        let message = "the ciphertext cannot be unwrapped: check `hash_function`, and use a wrapping key \
                       that is less than 30 days old";
        Err(Error::Invalid(message.into()))
    }

    /// Wraps imported material as the version that `binding` names.
    pub(super) async fn imported_version(
        &self,
        request: &RequestContext,
        epoch: &KekEpoch,
        binding: &KeyBinding,
        material: Material,
    ) -> Result<KeyVersion, Error> {
        let fingerprint =
            self.lineage_key(request.deadline).await?.fingerprint(binding.key, &material)?;
        let wrapped = self.unwrapper.wrap(epoch, binding, material).await?;
        let version =
            KeyVersion::new(binding.version, Some(wrapped), self.local.now(), Revision::default());
        Ok(KeyVersion {
            imported: Some(ImportMetadata { fingerprint, expires_at: None }),
            ..version
        })
    }
}
