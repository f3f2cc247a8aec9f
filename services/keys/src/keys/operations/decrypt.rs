//! Decrypts ciphertexts made by any version of a key.

use std::sync::Arc;

use crypto::key::Key;
use crypto::{Header, Suite};
use model::view;
use model_types::limits::AAD_MAX;
use model_types::{KeyId, KeyName, KeyUse, Scheme, Version};
use pipeline::{Error, Invocation, OperationInput, Permit, Sight, UseKeys};
use serde::{Deserialize, Serialize};

use super::encrypt::suite;
use super::perform::{Job, Output, Results, each};
use super::select_versions::{Choice, Finder, Found, Usable, check_key, right_of};
use crate::keys::{Keys, check, dated, named};

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecryptItem {
    pub ciphertext: Vec<u8>,
    pub aad: Vec<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
}

impl Keys {
    /// Decrypts a batch. Without `name`, each ciphertext's header identifies its key, and a key
    /// that the caller may not use gives the same error as a missing key.
    pub async fn decrypt(
        &self,
        invocation: &mut Invocation,
        name: Option<&KeyName>,
        items: &[DecryptItem],
    ) -> Results {
        check::batch(items.len())?;
        let jobs: Vec<_> = items.iter().map(|item| item as &dyn Job).collect();
        let aad = items.iter().map(|item| &item.aad[..]).collect();
        let bytes = items.iter().map(|item| item.ciphertext.len()).sum();
        let look = |sight: &Sight<'_>| {
            let invocation = sight.request();
            let key = name.map(|name| named(sight, name)).transpose()?.map(Arc::new);
            let finder = Finder::new(sight);
            each(invocation, items.iter().map(|item| item.find(&finder, invocation, key.as_ref())))
        };
        let deadline = invocation.deadline;
        let compute =
            |permit: Permit<UseKeys>, found| self.uses(permit, deadline).run_all(&jobs, found);
        self.operations.perform(invocation, OperationInput { aad, bytes }, look, compute).await
    }
}

impl DecryptItem {
    /// Finds the key version named in the ciphertext's header, which must belong to `key` if one is
    /// given. RSA ciphertexts have no header, so several versions may be returned.
    pub(crate) fn find(
        &self,
        finder: &Finder<'_>,
        invocation: &Invocation,
        key: Option<&Arc<model::Key>>,
    ) -> Result<Found, Error> {
        check::length("aad", self.aad.len(), AAD_MAX)?;
        let asked = (right_of(invocation)?, &self.aad[..]);
        if let Some(key) = key.filter(|key| suite(key).is_none() || !decrypts(key)) {
            check_key(key, KeyUse::Decrypt, self.accept_compromised)?;
            self.check(key)?;
            return finder.find(key, KeyUse::Decrypt, self.choice(), asked);
        }
        let header = Header::parse(&self.ciphertext).map_err(|_| Error::Cryptographic)?;
        let is_named = key.is_some();
        let key = match key {
            Some(key) => Some(Arc::clone(key)),
            None => view::key_by_id(finder.sight, KeyId(header.key))?
                .filter(|key| key.namespace == invocation.namespace && decrypts(key))
                .map(|key| Arc::new(dated(finder.sight, key))),
        };
        let version = Version(header.version);
        let key = key
            .filter(|key| key.id.0 == header.key && self.version.is_none_or(|it| it == version))
            .ok_or(Error::Cryptographic)?;
        let found = finder.find(
            &key,
            KeyUse::Decrypt,
            Choice { version: Some(version), ..self.choice() },
            asked,
        );
        if !is_named && matches!(found, Err(Error::Forbidden)) {
            return Err(Error::Cryptographic);
        }
        self.check(&key)?;
        match found {
            Ok(_) if suite(&key) != Some(header.suite) => Err(Error::Cryptographic),
            // The header names a key version that never existed, so this cluster did not make the
            // ciphertext.
            Err(Error::NotFound(_)) => Err(Error::Cryptographic),
            found => found,
        }
    }
}

fn decrypts(key: &model::Key) -> bool {
    KeyUse::Decrypt.fits(key.algorithm, key.purpose)
}

impl Job for DecryptItem {
    fn what(&self) -> KeyUse {
        KeyUse::Decrypt
    }

    fn choice(&self) -> Choice {
        Choice::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        let overhead =
            Header::parse(&self.ciphertext).map(|header| header.suite).map(Suite::overhead);
        self.ciphertext.len().saturating_sub(overhead.unwrap_or(0))
    }

    fn aad(&self) -> &[u8] {
        &self.aad
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check::encryption_scheme(key, self.scheme, &self.aad).map(drop)
    }

    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error> {
        let plaintext = match check::encryption_scheme(&usable.key, self.scheme, &self.aad)? {
            Some(scheme) => key.decrypt_oaep(scheme, &self.ciphertext),
            None => crypto::decrypt(key.stored(), &self.aad, &self.ciphertext),
        };
        plaintext.map(Output::secret).map_err(|_| Error::Cryptographic)
    }
}
