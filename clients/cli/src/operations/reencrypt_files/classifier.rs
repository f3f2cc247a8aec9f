//! Decides whether a ciphertext needs re-encryption, from the key id and version in its header.
//!
//! The header is not authenticated here. It only selects what to send; the cluster verifies each
//! ciphertext.

use std::collections::HashMap;
use std::sync::Arc;

use client::Error;
use crypto::Header;
use model_types::KeyId;
use wire::{Key, Word};

use super::cluster::KeyApi;
use crate::CliError;

pub(super) enum CiphertextStatus {
    Current,
    OldVersion(OldVersion),
    /// The ciphertext belongs to a key other than the one selected with `--key`.
    OtherKey,
    /// The ciphertext does not belong to any key in this cluster and namespace.
    Foreign,
}

/// A key name and version, usually one that ciphertexts must be migrated away from.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct OldVersion {
    pub(super) key: Arc<str>,
    pub(super) version: u32,
}

pub(super) struct CiphertextClassifier {
    /// The primary version of each key that is known so far.
    known: HashMap<KeyId, OldVersion>,
    /// The primary version of `--to-key`.
    target: Option<(KeyId, u32)>,
    rest: UncachedKeys,
}

/// How to handle a key id that is not cached yet.
enum UncachedKeys {
    /// Ignore other keys, because `--key` selects one.
    Ignored,
    /// Look for an unknown key id by listing more of the cluster's keys, starting at this page
    /// token. The API has no lookup by key id.
    Unlisted(Option<String>),
    Exhausted,
}

impl CiphertextClassifier {
    pub(super) fn new(
        cluster: &dyn KeyApi,
        key: Option<&str>,
        to_key: Option<&str>,
    ) -> Result<Self, CliError> {
        let mut classifier =
            Self { known: HashMap::new(), target: None, rest: UncachedKeys::Unlisted(None) };
        if let Some(name) = key {
            classifier.cache_key(fetch_key(cluster, name)?);
            classifier.rest = UncachedKeys::Ignored;
        }
        if let Some(name) = to_key {
            let key = fetch_key(cluster, name)?;
            let id = KeyId::parse(&key.id)
                .ok_or_else(|| CliError::local("the server's response has no valid key id"))?;
            classifier.target = Some((id, key.primary_version));
        }
        Ok(classifier)
    }

    pub(super) fn classify(
        &mut self,
        cluster: &dyn KeyApi,
        ciphertext: &[u8],
        is_exposed: bool,
    ) -> Result<CiphertextStatus, Error> {
        let Ok(Header { key, version, .. }) = Header::parse(ciphertext) else {
            return Ok(CiphertextStatus::Foreign);
        };
        let id = KeyId(key);
        if self.target == Some((id, version)) {
            return Ok(CiphertextStatus::Current);
        }
        loop {
            if let Some(primary) = self.known.get(&id) {
                let is_current = self.target.is_none() && version == primary.version && !is_exposed;
                let old = || {
                    CiphertextStatus::OldVersion(OldVersion { key: primary.key.clone(), version })
                };
                return Ok(if is_current { CiphertextStatus::Current } else { old() });
            }
            let page = match &self.rest {
                UncachedKeys::Ignored => return Ok(CiphertextStatus::OtherKey),
                UncachedKeys::Exhausted => return Ok(CiphertextStatus::Foreign),
                UncachedKeys::Unlisted(token) => cluster.keys(token.clone())?,
            };
            self.rest = page
                .next_page_token
                .map_or(UncachedKeys::Exhausted, |token| UncachedKeys::Unlisted(Some(token)));
            for key in page.keys {
                self.cache_key(key);
            }
        }
    }

    fn cache_key(&mut self, key: Key) {
        let primary = OldVersion { key: key.name.into(), version: key.primary_version };
        self.known.extend(KeyId::parse(&key.id).map(|id| (id, primary)));
    }
}

fn fetch_key(cluster: &dyn KeyApi, name: &str) -> Result<Key, CliError> {
    let key = cluster.key(name)?;
    if matches!(key.algorithm, Word::Known(known) if known.material().suite.is_none()) {
        return Err(CliError::Rejected(format!(
            "{name} has the algorithm {}, whose ciphertexts do not identify their key",
            key.algorithm
        )));
    }
    Ok(key)
}
