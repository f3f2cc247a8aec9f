//! The key service, and the key lookups that its operations share.

mod access_keys;
mod ca_keys;
mod check;
mod lineage;
mod management;
mod objects;
mod operations;

use std::sync::{Arc, Mutex};

use model::Key;
use model_types::{KeyName, Right, Scope};
use pipeline::{
    AuthorizationContext, CallerRequests, Context, CryptoOperations, EntityKind, Error, LocalState,
    SystemChanges,
};
use signing_tokens::SigningTokens;
use wrapping::Unwrapper;

use crate::cache::{CacheOptions, KeyCache};
use crate::decrypt_failures::DecryptFailures;
use crate::index::KeyIndex;

pub use management::aliases::AliasCondition;
pub use management::change::CompromiseReport;
pub use management::create::NewKey;
pub use management::import::{ImportItem, ImportKeyOptions, ImportParameters};
pub use management::inventory::{InventoryEntry, InventoryFilter, InventoryPage};
pub use management::link::{NewLinkedKey, PreparedLink};
pub use management::migrate::{MigratedKey, MigratedVersion};
pub use management::public::PublicVersion;
pub use management::read::{KeyDetails, VersionDetails};
pub use management::tags::UnnamedKey;
pub use management::transit::{NewTransitKey, TransitConfig, TransitKey, TransitVersion};
pub use management::transit_import::WrappedImport;
pub use objects::attributes::{AttributeUpdate, KeyObject};
pub use objects::create::{MaterialSource, ObjectTemplate};
pub use objects::derive::Derivation;
pub use objects::fetch::{FetchOptions, FetchedMaterial, FetchedObject, KeyWrapping};
pub use operations::agree::{AgreeItem, DecapsulateItem, DeriveItem, EncapsulateItem};
pub use operations::certificates::{CertificateItem, CsrItem, StoredChain};
pub use operations::decrypt::DecryptItem;
pub use operations::encrypt::EncryptItem;
pub use operations::export::ExportItem;
pub use operations::mac::{MacItem, VerifyMacItem};
pub use operations::perform::{OperationItem, OperationOutput, VersionedOutput};
pub use operations::raw::{RawCiphertext, RawDecryptItem};
pub use operations::reencrypt::ReencryptItem;
pub use operations::sign::{SignItem, Signable, VerifyItem};
pub use operations::wrap::{UnwrapItem, WrapItem};
pub use operations::xks::{XksCiphertext, XksKeyMetadata};

/// Manages keys and runs cryptographic operations with them. Clones share the same caches.
#[derive(Clone, Debug)]
pub struct KeyService {
    local: LocalState,
    requests: CallerRequests,
    operations: CryptoOperations,
    system: SystemChanges,
    unwrapper: Unwrapper,
    cache: Arc<KeyCache>,
    index: Arc<KeyIndex>,
    decrypt_failures: Arc<DecryptFailures>,
    signing_tokens: Option<SigningTokens>,
    public_key_scan: Arc<Mutex<Option<management::link::PublicKeyScan>>>,
}

impl KeyService {
    pub fn new(
        local: LocalState,
        requests: CallerRequests,
        operations: CryptoOperations,
        system: SystemChanges,
        unwrapper: Unwrapper,
        cache: CacheOptions,
    ) -> Self {
        let cache = Arc::new(KeyCache::new(cache));
        let index = Arc::<KeyIndex>::default();
        local.subscribe(cache.clone());
        local.subscribe(index.clone());
        Self {
            local,
            requests,
            operations,
            system,
            unwrapper,
            cache,
            index,
            decrypt_failures: Arc::default(),
            signing_tokens: None,
            public_key_scan: Arc::default(),
        }
    }

    /// Lets the service link keys, and sign with them.
    #[must_use]
    pub fn with_signing_tokens(self, tokens: SigningTokens) -> Self {
        Self { signing_tokens: Some(tokens), ..self }
    }
}

/// Loads a key from the request's namespace, with any activation or expiry date that has passed
/// applied to its state.
fn load_key(authz: &AuthorizationContext<'_>, name: &KeyName) -> Result<Key, Error> {
    load_shared_key(authz, name).map(Arc::unwrap_or_clone)
}

/// Like [`load_key`], but does not copy the key that authorization has already decoded.
fn load_shared_key(authz: &AuthorizationContext<'_>, name: &KeyName) -> Result<Arc<Key>, Error> {
    apply_dates(authz, authz.key(name)?.ok_or_else(|| key_not_found(name))?)
}

/// Loads a second key that the request needs, such as a wrapping key. Only callers who have `right`
/// on that key learn that it is missing.
fn load_other_key(
    authz: &AuthorizationContext<'_>,
    name: &KeyName,
    (right, aad): (Right, &[u8]),
) -> Result<Arc<Key>, Error> {
    if let Some(key) = authz.key(name)? {
        return apply_dates(authz, key);
    }
    let scope = Scope::Key(authz.request().namespace.clone(), name.clone());
    authz.require(right, &scope, Context { aad, ..authz.policy_context() })?;
    Err(key_not_found(name))
}

fn key_not_found(name: &KeyName) -> Error {
    Error::not_found(EntityKind::Key, format!("the key {name}"))
}

fn apply_dates(authz: &AuthorizationContext<'_>, mut key: Arc<Key>) -> Result<Arc<Key>, Error> {
    if key.next_transition_at().is_some_and(|at| at <= authz.now()) {
        // The settings decide only the time of the erasure, so they need not be in the read set.
        let stored = Arc::unwrap_or_clone(key);
        key = Arc::new(model::view::key_as_of(&authz.untracked(), stored, authz.now())?);
    }
    authz.expire_at(key.next_transition_at());
    Ok(key)
}
