//! Whether a ciphertext is where it should be, by the key and the version that it names.
//!
//! That name is not authenticated. It chooses what is sent, and the cluster checks what it gets.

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
    /// `--key` names another one.
    OfOtherKey,
    /// It names no key of this cluster and namespace.
    Foreign,
}

/// A version that ciphertexts should leave.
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

/// The keys that are not known.
enum Rest {
    /// They are of no interest.
    Others,
    /// They are listed from this page on, as far as is needed: no call finds a key by its id.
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
                .ok_or_else(|| Failure::local("the answer has no id of a key"))?;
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
            "{name} has the algorithm {}, which makes no ciphertexts that name their key",
            key.algorithm
        )));
    }
    Ok(key)
}
