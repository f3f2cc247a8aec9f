//! The service for keys: one verb a file, and what they share.

mod agree;
mod backup;
mod certificates;
mod change;
mod check;
mod create;
mod data_key;
mod decrypt;
mod due;
mod encrypt;
mod export;
mod find;
mod import;
mod lineage;
mod list;
mod mac;
mod perform;
mod public;
mod read;
mod reencrypt;
mod rotate;
mod sign;
mod unwrapped;
mod wrap;

use std::sync::Arc;

use model::Key;
use model_types::{KeyName, Right, Scope};
use pipeline::{Context, Error, Invocation, Lane, Sight};
use wrapping::Unwrapper;

use crate::cache::{Cache, CacheOptions};
use crate::index::Index;

pub use agree::{AgreeItem, DecapsulateItem, DeriveItem, EncapsulateItem};
pub use certificates::{CertificateItem, CsrItem, StoredChain};
pub use change::Report;
pub use create::NewKey;
pub use decrypt::DecryptItem;
pub use encrypt::EncryptItem;
pub use export::{ExportItem, Way};
pub use import::{ImportItem, ImportParameters};
pub use mac::{MacItem, VerifyMacItem};
pub use perform::{Job, Output, Performed};
pub use public::PublicVersion;
pub use read::{SeenKey, SeenVersion};
pub use reencrypt::ReencryptItem;
pub use sign::{SignItem, Signable, VerifyItem};
pub use wrap::{UnwrapItem, WrapItem};

/// What is asked about keys, and done with them. Clones are the same service.
#[derive(Clone, Debug)]
pub struct Keys {
    lane: Lane,
    unwrapper: Unwrapper,
    cache: Arc<Cache>,
    index: Arc<Index>,
}

impl Keys {
    pub fn new(lane: Lane, unwrapper: Unwrapper, cache: CacheOptions) -> Self {
        let (cache, index) = (Arc::new(Cache::new(cache)), Arc::<Index>::default());
        lane.subscribe(cache.clone());
        lane.subscribe(index.clone());
        Self { lane, unwrapper, cache, index }
    }
}

/// The key of a name in the namespace that was asked for, as its dates make it now.
fn named(sight: &Sight<'_>, name: &KeyName) -> Result<Key, Error> {
    Ok(dated(sight, sight.key(name)?.ok_or_else(|| missing(name))?))
}

/// Another key than that of the request. That it does not exist is told to those who have this right on it.
fn second(
    sight: &Sight<'_>,
    invocation: &Invocation,
    name: &KeyName,
    (right, aad): (Right, &[u8]),
) -> Result<Arc<Key>, Error> {
    if let Some(key) = sight.key(name)? {
        return Ok(Arc::new(dated(sight, key)));
    }
    let scope = Scope::Key(invocation.namespace.clone(), name.clone());
    sight.permit(right, &scope, Context { aad, ..sight.context() })?;
    Err(missing(name))
}

fn missing(name: &KeyName) -> Error {
    Error::NotFound(format!("the key {name}"))
}

fn dated(sight: &Sight<'_>, key: Key) -> Key {
    let key = key.at(sight.now());
    sight.holds_until(key.next_date());
    key
}
