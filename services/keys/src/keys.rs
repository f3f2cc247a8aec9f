//! The key service, and the key lookups that its operations share.

mod check;
mod lineage;
mod management;
mod operations;

use std::sync::Arc;

use model::Key;
use model_types::{KeyName, Right, Scope};
use pipeline::{
    CallerRequests, Context, CryptoOperations, EntityKind, Error, LocalState, Sight, SystemChanges,
};
use wrapping::Unwrapper;

use crate::cache::{Cache, CacheOptions};
use crate::index::Index;

pub use management::change::Report;
pub use management::create::NewKey;
pub use management::import::{ImportItem, ImportParameters};
pub use management::public::PublicVersion;
pub use management::read::{SeenKey, SeenVersion};
pub use operations::agree::{AgreeItem, DecapsulateItem, DeriveItem, EncapsulateItem};
pub use operations::certificates::{CertificateItem, CsrItem, StoredChain};
pub use operations::decrypt::DecryptItem;
pub use operations::encrypt::EncryptItem;
pub use operations::export::ExportItem;
pub use operations::mac::{MacItem, VerifyMacItem};
pub use operations::perform::{Job, Output, Performed};
pub use operations::reencrypt::ReencryptItem;
pub use operations::sign::{SignItem, Signable, VerifyItem};
pub use operations::wrap::{UnwrapItem, WrapItem};

/// Manages keys and runs cryptographic operations with them. Clones share the same caches.
#[derive(Clone, Debug)]
pub struct Keys {
    local: LocalState,
    requests: CallerRequests,
    operations: CryptoOperations,
    system: SystemChanges,
    unwrapper: Unwrapper,
    cache: Arc<Cache>,
    index: Arc<Index>,
}

impl Keys {
    pub fn new(
        local: LocalState,
        requests: CallerRequests,
        operations: CryptoOperations,
        system: SystemChanges,
        unwrapper: Unwrapper,
        cache: CacheOptions,
    ) -> Self {
        let (cache, index) = (Arc::new(Cache::new(cache)), Arc::<Index>::default());
        local.subscribe(cache.clone());
        local.subscribe(index.clone());
        Self { local, requests, operations, system, unwrapper, cache, index }
    }
}

/// Loads a key from the request's namespace, with any activation or expiry date that has passed
/// applied to its state.
fn named(sight: &Sight<'_>, name: &KeyName) -> Result<Key, Error> {
    Ok(dated(sight, sight.key(name)?.ok_or_else(|| missing(name))?))
}

/// Loads a second key that the request needs, such as a wrapping key. Only callers who have `right`
/// on that key learn that it is missing.
fn second(
    sight: &Sight<'_>,
    name: &KeyName,
    (right, aad): (Right, &[u8]),
) -> Result<Arc<Key>, Error> {
    if let Some(key) = sight.key(name)? {
        return Ok(Arc::new(dated(sight, key)));
    }
    let scope = Scope::Key(sight.request().namespace.clone(), name.clone());
    sight.permit(right, &scope, Context { aad, ..sight.context() })?;
    Err(missing(name))
}

fn missing(name: &KeyName) -> Error {
    Error::not_found(EntityKind::Key, format!("the key {name}"))
}

fn dated(sight: &Sight<'_>, key: Key) -> Key {
    let key = key.at(sight.now());
    sight.holds_until(key.next_date());
    key
}
