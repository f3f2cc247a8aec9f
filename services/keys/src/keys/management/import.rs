//! Bring your own key: the caller encrypts key material to a single-use import key of the cluster.

use crypto::key::Key as Material;
use model::{BeginImport, ImportMaterial, ImportMetadata, KekEpoch, Key, WrappedMaterial, view};
use model_types::{Algorithm, KeyId, KeyName, Namespace, Purpose, Scheme, Time, Version};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::KeyBinding;

use super::change::target;
use crate::keys::{KeyDetails, KeyService, NewKey, load_key};

/// How many key versions are read at a time when searching for a matching fingerprint.
const VERSION_BATCH_SIZE: usize = 256;
/// Follows the scheme in an import key's description if RSA-OAEP uses SHA-1.
const SHA1_SUFFIX: &str = " with sha-1";

/// What a caller needs to encrypt key material for import.
#[derive(Debug, Deserialize, Serialize)]
pub struct ImportParameters {
    pub id: KeyId,
    pub scheme: Scheme,
    /// The import key's public key: raw bytes for X25519, SPKI for RSA.
    pub public_key: Vec<u8>,
    pub info: Vec<u8>,
    pub expires_at: Time,
}

/// Key material to import, encrypted to the single-use import key `id`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ImportItem {
    pub id: KeyId,
    pub sealed: Vec<u8>,
    pub expires_at: Option<Time>,
    pub is_new_version: bool,
    /// Reports material that decrypts but does not fit the key as an invalid field `material`, as AWS does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reports_wrong_material: bool,
}

/// An RSA import key of another size or hash function than the native ones.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ImportKeyOptions {
    pub algorithm: Algorithm,
    pub uses_sha1: bool,
}

impl KeyService {
    /// Creates a single-use import key, and returns its public key and encryption parameters.
    pub async fn import_parameters(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        scheme: Scheme,
        options: Option<ImportKeyOptions>,
    ) -> Result<ChangeResponse<ImportParameters>, Error> {
        if !Scheme::IMPORT.contains(&scheme) {
            let message = "`scheme` must be hpke-x25519, rsa-oaep-sha256 or rsa-aes-kwp";
            return Err(Error::invalid_field("scheme", message));
        }
        let algorithm =
            if scheme == Scheme::HpkeX25519 { Algorithm::X25519 } else { Algorithm::Rsa3072 };
        let algorithm = options.map_or(algorithm, |it| it.algorithm);
        let suffix = if options.is_some_and(|it| it.uses_sha1) { SHA1_SUFFIX } else { "" };
        let read = |authz: &AuthorizationContext<'_>| {
            Ok((load_external_key(authz, name)?, active_epoch(authz)?))
        };
        let (permit, (key, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let id = self.local.environment().random_key_id()?;
        let plain = NewKey::plain(Key::import_key_name(key.id, id), algorithm, Purpose::Wrap);
        let new = NewKey { description: format!("{scheme}{suffix}"), ..plain };
        let import_key =
            self.build_key(&Namespace::system(), id, &new, &epoch, !request.dry_run).await?;
        let change = BeginImport { target: target(request, name), import_key };
        match self.requests.propose(request, permit, change).await? {
            // The commit returns the revision of the single-use import key. Leave it out of the
            // response, where the caller would mistake it for the revision of their own key.
            Ok(response) => {
                ChangeResponse { revision: None, ..response }.try_map(|it| self.parameters(&it))
            }
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    fn parameters(&self, import_key: &Key) -> Result<ImportParameters, Error> {
        let Key { id, algorithm, primary, .. } = *import_key;
        let stored = self.local.read(|view| view::version(view, id, primary))?;
        let wrapped = stored.and_then(|stored| stored.wrapped);
        let wrapped = wrapped.ok_or_else(|| Error::AlreadyDone { id: id.to_string() })?;
        let public = wrapping::public_key(algorithm, &wrapped)?;
        Ok(ImportParameters {
            id,
            scheme: scheme_of(import_key)?,
            public_key: if algorithm == Algorithm::X25519 {
                public.raw().to_vec()
            } else {
                public.spki()
            },
            info: info(import_key),
            expires_at: import_key.lifecycle.expires_at.unwrap_or_default(),
        })
    }

    /// Imports key material into an external key, and consumes the import key that encrypted it.
    pub async fn import(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        item: &ImportItem,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_external_key(authz, name)?;
            let import_key = view::import_key(authz, key.id, item.id, authz.now())?;
            Ok((key, import_key, active_epoch(authz)?))
        };
        let (permit, seen) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let (key, import_key, epoch) = seen.value;
        let (version, fingerprint, wrapped) = match import_key {
            Some(import_key) => {
                self.rewrap_imported(request, item, (&key, &import_key), &epoch).await?
            }
            // The single-use key that decrypts this import no longer exists. Propose the change
            // anyway: if this is a retry of a successful import, the state machine returns the
            // original response, and otherwise it rejects the change.
            None => {
                (key.primary, [0; 32], WrappedMaterial { epoch: epoch.epoch, blob: Vec::new() })
            }
        };
        let change = ImportMaterial {
            target: target(request, name),
            import_key: item.id,
            version,
            wrapped,
            imported: ImportMetadata { fingerprint, expires_at: item.expires_at },
        };
        match self.requests.propose(request, permit, change).await? {
            Ok(response) => self.changed_key(response),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    /// Deletes the imported material of the key's primary version.
    pub async fn delete_material(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let read = |authz: &AuthorizationContext<'_>| load_external_key(authz, name).map(drop);
        let change = |target| model::DeleteMaterial { target }.into();
        self.changed_key(super::change::typed_response(
            self.commit_change(request, name, &read, &change).await?,
        )?)
    }

    /// Decrypts and validates imported key material, and wraps it for the key version that it
    /// belongs to.
    async fn rewrap_imported(
        &self,
        request: &RequestContext,
        item: &ImportItem,
        (key, import_key): (&Key, &Key),
        epoch: &KekEpoch,
    ) -> Result<(Version, [u8; 32], WrappedMaterial), Error> {
        let private_key = self.unwrap_system_key(import_key).await?;
        let opened = match (scheme_of(import_key)?, import_key.description.ends_with(SHA1_SUFFIX)) {
            (scheme, false) => private_key.unwrap(scheme, &info(import_key), &item.sealed).ok(),
            (Scheme::RsaAesKwp, true) => {
                private_key.unwrap_rsa_aes(model_types::HashFunction::Sha1, &item.sealed)
            }
            (_, true) => private_key.decrypt_oaep(Scheme::RsaOaepSha1, &item.sealed).ok(),
        };
        let wrong_material = || {
            if item.reports_wrong_material {
                Error::invalid_field(
                    "material",
                    "the material does not fit the key, or differs from what was imported before",
                )
            } else {
                Error::Cryptographic
            }
        };
        let material = Material::import(key.algorithm, &opened.ok_or(Error::Cryptographic)?)
            .map_err(|_| wrong_material())?;
        let fingerprint =
            self.lineage_key(request.deadline).await?.fingerprint(key.id, &material)?;
        let version = match self.version_for(key, fingerprint)? {
            Some((version, is_same)) if !(is_same && item.is_new_version) => version,
            Some(_) | None if item.is_new_version => key.latest().next(),
            Some(_) | None => return Err(wrong_material()),
        };
        let binding = KeyBinding::for_version(self.local.lineage(), key, version);
        Ok((version, fingerprint, self.unwrapper.wrap(epoch, &binding, material).await?))
    }

    /// Finds an existing key version to import material into: the newest that either held material
    /// with this fingerprint before, or has never held any. The flag is `true` in the first case.
    fn version_for(
        &self,
        key: &Key,
        fingerprint: [u8; 32],
    ) -> Result<Option<(Version, bool)>, Error> {
        let mut after = None;
        let mut matching = None;
        loop {
            let page =
                self.local.read(|view| view::versions(view, key.id, after, VERSION_BATCH_SIZE))?;
            let Some(last) = page.last() else { return Ok(matching) };
            after = Some(last.version);
            for stored in page {
                match stored.imported {
                    Some(imported) if imported.fingerprint == fingerprint => {
                        matching = Some((stored.version, true));
                    }
                    None if stored.wrapped.is_none() && stored.state.destroyed_at().is_none() => {
                        matching = Some((stored.version, false));
                    }
                    Some(_) | None => {}
                }
            }
        }
    }
}

pub(super) fn load_external_key(
    authz: &AuthorizationContext<'_>,
    name: &KeyName,
) -> Result<Key, Error> {
    let key = load_key(authz, name)?;
    if key.purpose == Purpose::PublicOnly {
        return Err(Error::UnsupportedForKey(
            "a public key cannot be replaced: create another key".into(),
        ));
    }
    if key.traits.is_imported() {
        return Ok(key);
    }
    Err(Error::UnsupportedForKey(
        "material can be imported only into a key whose `origin` is external".into(),
    ))
}

fn scheme_of(import_key: &Key) -> Result<Scheme, Error> {
    import_key
        .description
        .trim_end_matches(SHA1_SUFFIX)
        .parse()
        .map_err(|_| Error::Internal("an import key has no scheme".into()))
}

/// Returns the encryption context that ties uploaded key material to one import into one key. It
/// includes the name of the single-use import key, which contains the ids of both that key and the
/// target key.
fn info(import_key: &Key) -> Vec<u8> {
    format!("strongroom {}", import_key.name).into_bytes()
}
