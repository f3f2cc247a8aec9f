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

use super::cluster::Cluster;
use crate::Failure;

pub(super) enum Standing {
    Current,
    Old(Old),
    /// The ciphertext belongs to a key other than the one selected with `--key`.
    OfOtherKey,
    /// The ciphertext does not belong to any key in this cluster and namespace.
    Foreign,
}

/// A key name and version, usually one that ciphertexts must be migrated away from.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Old {
    pub(super) key: Arc<str>,
    pub(super) version: u32,
}

pub(super) struct Routes {
    /// The primary version of each key that is known so far.
    known: HashMap<KeyId, Old>,
    /// The primary version of `--to-key`.
    target: Option<(KeyId, u32)>,
    rest: Rest,
}

/// How to handle a key id that is not cached yet.
enum Rest {
    /// Ignore other keys, because `--key` selects one.
    Others,
    /// Continue listing keys from this page token until the id turns up. The API has no lookup by
    /// key id.
    Unlisted(Option<String>),
    Nothing,
}

impl Routes {
    pub(super) fn new(
        cluster: &dyn Cluster,
        key: Option<&str>,
        to_key: Option<&str>,
    ) -> Result<Self, Failure> {
        let mut routes = Self { known: HashMap::new(), target: None, rest: Rest::Unlisted(None) };
        if let Some(name) = key {
            routes.learn(named(cluster, name)?);
            routes.rest = Rest::Others;
        }
        if let Some(name) = to_key {
            let key = named(cluster, name)?;
            let id = KeyId::parse(&key.id)
                .ok_or_else(|| Failure::local("the server's response has no valid key id"))?;
            routes.target = Some((id, key.primary_version));
        }
        Ok(routes)
    }

    pub(super) fn standing(
        &mut self,
        cluster: &dyn Cluster,
        ciphertext: &[u8],
        is_exposed: bool,
    ) -> Result<Standing, Error> {
        let Ok(Header { key, version, .. }) = Header::parse(ciphertext) else {
            return Ok(Standing::Foreign);
        };
        let id = KeyId(key);
        if self.target == Some((id, version)) {
            return Ok(Standing::Current);
        }
        loop {
            if let Some(primary) = self.known.get(&id) {
                let is_current = self.target.is_none() && version == primary.version && !is_exposed;
                let old = || Standing::Old(Old { key: primary.key.clone(), version });
                return Ok(if is_current { Standing::Current } else { old() });
            }
            let page = match &self.rest {
                Rest::Others => return Ok(Standing::OfOtherKey),
                Rest::Nothing => return Ok(Standing::Foreign),
                Rest::Unlisted(token) => cluster.keys(token.clone())?,
            };
            self.rest =
                page.next_page_token.map_or(Rest::Nothing, |token| Rest::Unlisted(Some(token)));
            for key in page.keys {
                self.learn(key);
            }
        }
    }

    fn learn(&mut self, key: Key) {
        let primary = Old { key: key.name.into(), version: key.primary_version };
        self.known.extend(KeyId::parse(&key.id).map(|id| (id, primary)));
    }
}

fn named(cluster: &dyn Cluster, name: &str) -> Result<Key, Failure> {
    let key = cluster.key(name)?;
    if matches!(key.algorithm, Word::Known(known) if known.material().suite.is_none()) {
        return Err(Failure::Unfit(format!(
            "{name} has the algorithm {}, whose ciphertexts do not identify their key",
            key.algorithm
        )));
    }
    Ok(key)
}
