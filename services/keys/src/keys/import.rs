//! Bring your own key: material is sealed to a key of the cluster that is good for one import.

use crypto::key::Key as Material;
use model::{BeginImport, ImportMaterial, Imported, KekEpoch, Key, Wrapped, view};
use model_types::{Algorithm, KeyId, KeyName, Namespace, Purpose, Scheme, Time, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, TRIES, active_epoch};
use serde::{Deserialize, Serialize};
use wrapping::Bound;

use super::change::{again, target};
use super::{Keys, NewKey, SeenKey, named};

/// Versions that are read at once in the search for a fingerprint.
const VERSIONS_AT_ONCE: usize = 256;

#[derive(Debug, Deserialize, Serialize)]
pub struct ImportParameters {
    pub id: KeyId,
    pub scheme: Scheme,
    /// Raw X25519, or SPKI of RSA.
    pub public_key: Vec<u8>,
    pub info: Vec<u8>,
    pub expires_at: Time,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ImportItem {
    pub id: KeyId,
    pub sealed: Vec<u8>,
    pub expires_at: Option<Time>,
    pub is_new_version: bool,
}

impl Keys {
    pub async fn import_parameters(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        scheme: Scheme,
    ) -> Result<Changed<ImportParameters>, Error> {
        if !Scheme::IMPORT.contains(&scheme) {
            let why = "`scheme` is hpke-x25519, rsa-oaep-sha256 or rsa-aes-kwp";
            return Err(Error::Invalid(why.into()));
        }
        let algorithm =
            if scheme == Scheme::HpkeX25519 { Algorithm::X25519 } else { Algorithm::Rsa3072 };
        let (mut last, mut revision) = (Error::OutcomeUnknown, invocation.precondition.first());
        let look = |sight: &Sight<'_>| Ok((external(sight, name)?, active_epoch(sight)?));
        for _ in 0..TRIES {
            let (permit, (key, epoch)) =
                self.lane.facts_to_commit::<ChangeKeys, _>(invocation, look).await?;
            let id = KeyId(self.lane.seams().id()?);
            let plain = NewKey::plain(Key::import_key_name(key.id, id), algorithm, Purpose::Wrap);
            let new = NewKey { description: scheme.to_string(), ..plain };
            let import_key =
                self.made(&Namespace::system(), id, &new, &epoch, !invocation.dry_run).await?;
            let change = BeginImport { target: target(invocation, name, revision), import_key };
            match self.lane.propose(invocation, permit, change).await? {
                // The revision of the import key is nothing to the caller.
                Ok(done) => {
                    return Changed { revision: None, ..done }.try_map(|it| self.parameters(&it));
                }
                Err(reject) => last = again(invocation, reject, &mut revision)?,
            }
        }
        Err(last)
    }

    fn parameters(&self, import_key: &Key) -> Result<ImportParameters, Error> {
        let Key { id, algorithm, primary, .. } = *import_key;
        let held = self.lane.replica().read(|view| view::version(view, id, primary))?;
        let wrapped = held.and_then(|held| held.wrapped);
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
            expires_at: import_key.life.expires_at.unwrap_or_default(),
        })
    }

    pub async fn import(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        item: &ImportItem,
    ) -> Result<Changed<SeenKey>, Error> {
        let (mut last, mut revision) = (Error::OutcomeUnknown, invocation.precondition.first());
        let look = |sight: &Sight<'_>| {
            let key = external(sight, name)?;
            let import_key = view::import_key(sight, key.id, item.id, sight.now())?;
            Ok((key, import_key, active_epoch(sight)?))
        };
        for _ in 0..TRIES {
            let (permit, seen) = self.lane.facts::<ChangeKeys, _>(invocation, look).await?;
            let (key, import_key, epoch) = seen.value;
            let (version, fingerprint, wrapped) = match import_key {
                Some(import_key) => {
                    self.brought(invocation, item, (&key, &import_key), &epoch).await?
                }
                // The log refuses it, unless it remembers that this very request has used the import key up.
                None => (key.primary, [0; 32], Wrapped { epoch: epoch.epoch, blob: Vec::new() }),
            };
            let change = ImportMaterial {
                target: target(invocation, name, revision),
                import_key: item.id,
                version,
                wrapped,
                imported: Imported { fingerprint, expires_at: item.expires_at },
            };
            match self.lane.propose(invocation, permit, change).await? {
                Ok(done) => return self.changed_key(done),
                Err(reject) => last = again(invocation, reject, &mut revision)?,
            }
        }
        Err(last)
    }

    /// Opens and checks the material, and wraps it for the version that it belongs to.
    async fn brought(
        &self,
        invocation: &Invocation,
        item: &ImportItem,
        (key, import_key): (&Key, &Key),
        epoch: &KekEpoch,
    ) -> Result<(Version, [u8; 32], Wrapped), Error> {
        let opener = self.open_own(import_key).await?;
        let opened = opener.unwrap(scheme_of(import_key)?, &info(import_key), &item.sealed);
        let material = opened.and_then(|opened| Material::import(key.algorithm, &opened));
        let material = material.map_err(|_| Error::Cryptographic)?;
        let fingerprint =
            self.lineage_key(invocation.deadline).await?.fingerprint(key.id, &material)?;
        let version = match self.version_for(key, fingerprint)? {
            Some((version, is_same)) if !(is_same && item.is_new_version) => version,
            Some(_) | None if item.is_new_version => key.latest().next(),
            Some(_) | None => return Err(Error::Cryptographic),
        };
        let bound = Bound::of(self.lane.lineage(), key, version);
        Ok((version, fingerprint, self.unwrapper.wrap(epoch, &bound, material).await?))
    }

    /// The newest version that had the same material, or the one that never had any; and which of the two.
    fn version_for(
        &self,
        key: &Key,
        fingerprint: [u8; 32],
    ) -> Result<Option<(Version, bool)>, Error> {
        let (mut after, mut found) = (None, None);
        loop {
            let page = self
                .lane
                .replica()
                .read(|view| view::versions(view, key.id, after, VERSIONS_AT_ONCE))?;
            let Some(last) = page.last() else { return Ok(found) };
            after = Some(last.version);
            for held in page {
                match held.imported {
                    Some(imported) if imported.fingerprint == fingerprint => {
                        found = Some((held.version, true));
                    }
                    None if held.state.destroyed_at().is_none() => {
                        found = Some((held.version, false));
                    }
                    Some(_) | None => {}
                }
            }
        }
    }
}

fn external(sight: &Sight<'_>, name: &KeyName) -> Result<Key, Error> {
    let key = named(sight, name)?;
    if key.traits.is_imported() {
        return Ok(key);
    }
    Err(Error::UnsupportedForKey("only a key whose `origin` is external takes material".into()))
}

fn scheme_of(import_key: &Key) -> Result<Scheme, Error> {
    import_key
        .description
        .parse()
        .map_err(|_| Error::Internal("an import key has no scheme".into()))
}

/// Its name has the ids of both keys.
fn info(import_key: &Key) -> Vec<u8> {
    format!("strongroom {}", import_key.name).into_bytes()
}
