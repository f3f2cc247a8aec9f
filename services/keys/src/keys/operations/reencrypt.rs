//! Re-encrypts a ciphertext under another key or version, without returning the plaintext.

use std::sync::Arc;

use model::Key;
use model_types::limits::AAD_MAX;
use model_types::{KeyName, KeyUse, Right, Version};
use pipeline::{
    AuthorizationContext, Error, OperationInput, PendingResult, Permit, RequestContext, UseKeys,
};
use serde::{Deserialize, Serialize};

use super::decrypt::DecryptItem;
use super::derivation::check_context;
use super::encrypt::encrypt_under;
use super::key_access::KeyAccess;
use super::perform::{ItemResults, OperationItem, OperationOutput, VersionedOutput, collect_items};
use super::select_versions::{CandidateVersions, UsableVersion, VersionFinder, VersionSelector};
use crate::keys::{KeyService, check, load_other_key, load_shared_key};

/// One ciphertext to decrypt and encrypt again.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReencryptItem {
    pub from: DecryptItem,
    /// The key to encrypt under. Defaults to the primary version of the source key.
    pub to_key: Option<String>,
    /// The AAD for the new ciphertext. Defaults to the AAD of the old one.
    pub to_aad: Option<Vec<u8>>,
    /// The context for the new ciphertext. If its key is derived, it defaults to that of the old one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to_context: Vec<u8>,
    /// The version to encrypt under, instead of the primary one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_version: Option<Version>,
    /// The padding, if the target is an RSA key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_scheme: Option<model_types::Scheme>,
}

impl KeyService {
    pub async fn reencrypt(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        items: &[ReencryptItem],
    ) -> ItemResults {
        check::batch(items.len())?;
        let aad = items.iter().flat_map(|item| [&item.from.aad[..], item.aad()]).collect();
        let bytes = items.iter().map(|item| item.from.ciphertext.len()).sum();
        let read = |authz: &AuthorizationContext<'_>| {
            let request = authz.request();
            let key = load_shared_key(authz, name)?;
            let finder = VersionFinder::new(authz);
            collect_items(
                request,
                items.iter().map(|item| item.find_versions(&finder, request, &key)),
            )
        };
        let deadline = request.deadline;
        let compute =
            |permit: Permit<UseKeys>,
             candidates: Vec<Result<(CandidateVersions, CandidateVersions), Error>>| async move {
                let mut key_access = self.key_access(permit, deadline);
                let mut pending = PendingResult::with_capacity(items.len());
                for (item, candidates) in items.iter().zip(candidates) {
                    match candidates {
                        Ok((from, to)) => {
                            let (from, decrypted) = key_access.run(&item.from, &from).await?;
                            let reencrypted =
                                key_access.encrypt_to_target(item, decrypted, from, &to[0]).await;
                            if let Err(missed_deadline @ Error::RateLimited(_)) = reencrypted {
                                return Err(missed_deadline);
                            }
                            pending.push(
                                reencrypted,
                                Some(from.id()),
                                Some(to[0].id()),
                                item.from.bytes(),
                            );
                        }
                        Err(error) => pending.push(Err(error), None, None, 0),
                    }
                }
                Ok(pending)
            };
        self.operations.perform(request, OperationInput { aad, bytes }, read, compute).await
    }
}

impl ReencryptItem {
    fn aad(&self) -> &[u8] {
        self.to_aad.as_ref().unwrap_or(&self.from.aad)
    }

    fn context(&self, to: &Key) -> &[u8] {
        if self.to_context.is_empty() && to.traits.is_derived() {
            &self.from.context
        } else {
            &self.to_context
        }
    }

    /// Finds the key versions that may decrypt the item, and the version that will encrypt it.
    fn find_versions(
        &self,
        finder: &VersionFinder<'_>,
        request: &RequestContext,
        key: &Arc<Key>,
    ) -> Result<(CandidateVersions, CandidateVersions), Error> {
        let authz = finder.authz;
        let from = self.from.find(finder, request, Some(key));
        let from = from.inspect_err(|error| authz.note_refused_item(error, Some(key.id), None))?;
        let permission = (Right::ReencryptTo, self.aad());
        let to = match self.to_key.as_deref().map(KeyName::new) {
            Some(Ok(to)) => load_other_key(authz, &to, permission),
            Some(Err(_)) => {
                Err(Error::invalid_field("to_key", "`to_key` must be a valid key name"))
            }
            None => Ok(Arc::clone(key)),
        };
        let to = to.inspect_err(|error| authz.note_refused_item(error, None, Some(key.id)))?;
        let candidates = self
            .find_target_version(finder, &to)
            .inspect_err(|error| authz.note_refused_item(error, Some(to.id), Some(key.id)))?;
        Ok((from, candidates))
    }

    fn find_target_version(
        &self,
        finder: &VersionFinder<'_>,
        to: &Arc<Key>,
    ) -> Result<CandidateVersions, Error> {
        let selector = VersionSelector::exact_or_primary(self.to_version);
        let candidates =
            finder.find(to, KeyUse::Encrypt, selector, (Right::ReencryptTo, self.aad()))?;
        check::length("to_aad", self.aad().len(), AAD_MAX)?;
        check_context("to_context", to, self.context(to))?;
        check::encryption_scheme(to, self.to_scheme, self.aad())?;
        Ok(candidates)
    }
}

impl KeyAccess<'_> {
    async fn encrypt_to_target(
        &mut self,
        item: &ReencryptItem,
        decrypted: Result<OperationOutput, Error>,
        from: &UsableVersion,
        to: &UsableVersion,
    ) -> Result<VersionedOutput, Error> {
        let plaintext = decrypted?.secret.ok_or(Error::Cryptographic)?;
        let key = self.material(to).await?;
        let reencrypted = OperationOutput::public(encrypt_under(
            to,
            &key,
            item.to_scheme,
            (item.aad(), item.context(&to.key)),
            &plaintext,
        )?);
        Ok(VersionedOutput { is_compromised: from.is_compromised, ..reencrypted.with_version(to) })
    }
}
