//! Decrypts ciphertexts made by any version of a key.

use std::sync::Arc;

use crypto::key::{Key, OaepOptions};
use crypto::{Header, Suite};
use model::view;
use model_types::limits::AAD_MAX;
use model_types::{KeyId, KeyName, KeyUse, Right, Scheme, Version};
use pipeline::{AuthorizationContext, Error, OperationInput, Permit, RequestContext, UseKeys};
use serde::{Deserialize, Serialize};

use super::derivation::check_context;
use super::encrypt::suite;
use super::perform::{ItemResults, OperationItem, OperationOutput, collect_items};
use super::select_versions::{
    CandidateVersions, UsableVersion, VersionFinder, VersionSelector, check_key, required_right,
};
use crate::keys::{KeyService, apply_dates, check, load_shared_key};

/// One ciphertext to decrypt.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecryptItem {
    pub ciphertext: Vec<u8>,
    pub aad: Vec<u8>,
    /// The context, for a derived key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context: Vec<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_compromised: bool,
    /// For an RSA key: parameters that no scheme has. They replace `scheme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oaep: Option<Box<OaepOptions>>,
}

impl KeyService {
    /// Decrypts a batch. Without `name`, each ciphertext's header identifies its key, and a key
    /// that the caller may not use gives the same error as a missing key.
    pub async fn decrypt(
        &self,
        request: &mut RequestContext,
        name: Option<&KeyName>,
        items: &[DecryptItem],
    ) -> ItemResults {
        check::batch(items.len())?;
        let operations: Vec<_> = items.iter().map(|item| item as &dyn OperationItem).collect();
        let aad = items.iter().map(|item| &item.aad[..]).collect();
        let bytes = items.iter().map(|item| item.ciphertext.len()).sum();
        let read = |authz: &AuthorizationContext<'_>| {
            let request = authz.request();
            let key = name.map(|name| load_shared_key(authz, name)).transpose()?;
            let finder = VersionFinder::new(authz);
            collect_items(
                request,
                items.iter().map(|item| item.find(&finder, request, key.as_ref())),
            )
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<UseKeys>, candidates| {
            self.key_access(permit, deadline).run_all(&operations, candidates)
        };
        self.operations.perform(request, OperationInput { aad, bytes }, read, compute).await
    }
}

impl DecryptItem {
    /// If the ciphertext is in Vault's format, returns the header that a native one would have.
    fn missing_header(&self, key: &model::Key) -> Option<Header> {
        let version = self.version?;
        let suite = suite(key, version).filter(|it| it.is_vault())?;
        let header = Header { suite, key: key.id.0, version: version.0 };
        (!self.ciphertext.starts_with(&header.bytes())).then_some(header)
    }

    /// Finds the key version named in the ciphertext's header, which must belong to `key` if one is
    /// given. RSA ciphertexts have no header, so several versions may be returned.
    pub(crate) fn find(
        &self,
        finder: &VersionFinder<'_>,
        request: &RequestContext,
        key: Option<&Arc<model::Key>>,
    ) -> Result<CandidateVersions, Error> {
        check::length("aad", self.aad.len(), AAD_MAX)?;
        let permission = (required_right(request)?, &self.aad[..]);
        let Some(key) = key else { return self.find_by_header(finder, request, permission) };
        if suite(key, key.primary).is_none() || !decrypts(key) {
            check_key(key, KeyUse::Decrypt, self.accept_compromised)?;
            self.check(key)?;
            return finder.find(key, KeyUse::Decrypt, self.version_selector(), permission);
        }
        let header = self.missing_header(key).or(Header::parse(&self.ciphertext).ok());
        let header = header.ok_or(Error::Cryptographic)?;
        self.find_version(finder, key, header, permission)
    }

    /// Finds the key that the ciphertext names. Only the audit record shows that it is forbidden.
    fn find_by_header(
        &self,
        finder: &VersionFinder<'_>,
        request: &RequestContext,
        permission: (Right, &[u8]),
    ) -> Result<CandidateVersions, Error> {
        let header = Header::parse(&self.ciphertext).map_err(|_| Error::Cryptographic)?;
        let key = view::key_by_id(finder.authz, KeyId(header.key))?
            .filter(|key| key.namespace == request.namespace)
            .ok_or(Error::Cryptographic)?;
        let id = key.id;
        let found = if decrypts(&key) {
            let key = apply_dates(finder.authz, Arc::new(key))?;
            self.find_version(finder, &key, header, permission)
        } else {
            Err(Error::Cryptographic)
        };
        found.map_err(|error| {
            finder.authz.note_refused_item(&error, Some(id), None);
            if error != Error::Forbidden {
                return error;
            }
            finder.authz.note_hidden_denial();
            Error::Cryptographic
        })
    }

    fn find_version(
        &self,
        finder: &VersionFinder<'_>,
        key: &Arc<model::Key>,
        header: Header,
        permission: (Right, &[u8]),
    ) -> Result<CandidateVersions, Error> {
        let version = Version(header.version);
        if key.id.0 != header.key || self.version.is_some_and(|wanted| wanted != version) {
            return Err(Error::Cryptographic);
        }
        let selector = VersionSelector { version: Some(version), ..self.version_selector() };
        let candidates = finder.find(key, KeyUse::Decrypt, selector, permission);
        // These errors describe the key, so a caller who may not use it must not get them.
        if !matches!(candidates, Err(Error::Forbidden)) {
            self.check(key)?;
        }
        match candidates {
            Ok(_) if suite(key, version) != Some(header.suite) => Err(Error::Cryptographic),
            // The header names a key version that never existed, so this cluster did not make the
            // ciphertext.
            Err(Error::NotFound(_)) => Err(Error::Cryptographic),
            candidates => candidates,
        }
    }
}

fn decrypts(key: &model::Key) -> bool {
    KeyUse::Decrypt.is_supported_by(key.algorithm, key.purpose)
}

impl OperationItem for DecryptItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Decrypt
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::any(self.version, self.accept_compromised)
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
        check_context("context", key, &self.context)?;
        check::encryption_scheme(key, self.scheme, &self.aad).map(drop)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let plaintext = match check::encryption_scheme(&usable.key, self.scheme, &self.aad)? {
            Some(scheme) => match &self.oaep {
                Some(options) => key.decrypt_oaep_with(options, &self.ciphertext),
                None => key.decrypt_oaep(scheme, &self.ciphertext),
            },
            None => usable.with_context(key, &self.context, |key| {
                let completed = self
                    .missing_header(&usable.key)
                    .map(|it| [&it.bytes()[..], &self.ciphertext].concat());
                Ok(crypto::decrypt(
                    key.stored(),
                    &self.aad,
                    completed.as_ref().unwrap_or(&self.ciphertext),
                ))
            })?,
        };
        plaintext.map(OperationOutput::secret).map_err(|_| Error::Cryptographic)
    }
}
