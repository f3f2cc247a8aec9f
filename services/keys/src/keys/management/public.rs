//! Reads public keys. They are stored unencrypted in the state, so the HSM is not needed.

use model::{Key, KeyVersion, view};
use model_types::limits::PUBLISHED_VERSIONS_MAX;
use model_types::{
    Algorithm, KeyName, Namespace, Operation, Purpose, Scheme, State, Time, Version,
};
use pipeline::{Error, Invocation, ReadKeys, Seen, Sight};
use serde::{Deserialize, Serialize};

use crate::keys::operations::select_versions::{state_at, version_of};
use crate::keys::{Keys, named};

/// The public key of one key version.
#[derive(Debug, Deserialize, Serialize)]
pub struct PublicVersion {
    pub key: KeyName,
    pub version: Version,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub raw: Vec<u8>,
    /// Set if a label overrides the default scheme for JWS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jws_scheme: Option<Scheme>,
}

impl Keys {
    /// Returns the public key of a key version, by default the primary one.
    pub async fn public_key(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        version: Option<Version>,
    ) -> Result<Seen<PublicVersion>, Error> {
        let look = |sight: &Sight<'_>| {
            let key = named(sight, name)?;
            check_public(&key)?;
            if !key.state.word().allows(Operation::ShowPublicKey) {
                return Err(Error::of_key_state(key.state));
            }
            public(&key, &version_of(sight, &key, version.unwrap_or(key.primary))?, sight.now())
        };
        self.requests.read::<ReadKeys, _>(invocation, look).await
    }

    /// The public keys for a namespace's unauthenticated JWKS, from the local state. Compromised
    /// and outdated versions are left out.
    pub fn published(&self, namespace: &Namespace) -> Result<Vec<PublicVersion>, Error> {
        let is_trusted =
            |state: State| state.allows(Operation::ShowPublicKey) && state != State::Compromised;
        let (now, mut found) = (self.local.now(), Vec::new());
        self.local.read(|view| {
            let keys = view::published(view, namespace)?.into_iter().map(|key| key.at(now));
            for key in keys.filter(|key| is_trusted(key.state.word())) {
                let newest = (key.decrypt_from().0..=key.latest().0).rev();
                let newest = newest.take(PUBLISHED_VERSIONS_MAX as usize).map(Version);
                let others = newest.filter(|version| *version != key.primary);
                for version in [key.primary].into_iter().chain(others) {
                    let held = view::version(view, key.id, version)?;
                    let held = held.filter(|held| is_trusted(held.state.word()));
                    found.extend(held.and_then(|held| public(&key, &held, now).ok()));
                }
            }
            Ok(found)
        })
    }
}

pub(crate) fn check_public(key: &Key) -> Result<(), Error> {
    if key.algorithm.has_public_key() {
        return Ok(());
    }
    Err(Error::UnsupportedForKey(format!("a key of {} has no public key", key.algorithm)))
}

fn public(key: &Key, held: &KeyVersion, now: Time) -> Result<PublicVersion, Error> {
    let (state, version) = (state_at(held, now), held.version);
    let wrapped = held.wrapped.as_ref().filter(|_| state.allows(Operation::ShowPublicKey));
    let refusal = || Error::wrong_version_state(version, state);
    let raw = wrapping::public_key(key.algorithm, wrapped.ok_or_else(refusal)?)?.raw().to_vec();
    let Key { algorithm, purpose, .. } = *key;
    Ok(PublicVersion {
        key: key.name.clone(),
        version,
        algorithm,
        purpose,
        raw,
        jws_scheme: key.jws_scheme(),
    })
}
