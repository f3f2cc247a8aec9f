//! The PKCS#11 implementation of the `Session` trait.
//!
//! A device with AES-GCM encrypts with the KEK itself (`device_keks.rs`). Otherwise this process
//! does (`memory_keks.rs`).

use std::sync::Arc;

use crypto::{GcmCiphertext, SecretBytes, sha256};
use cryptoki::object::{Attribute, ObjectClass};
use cryptoki::session::Session as Raw;

use super::call_lock::CallGuard;
use super::device_keks::{self, DeviceKeks};
use super::identity::IdentityKey;
use super::library::Library;
use super::objects::TokenObjects;
use super::profile::KekLocation;
use super::shared::SharedTokenState;
use super::templates::node_key::NodeKeyRole;
use super::{cipher, memory_keks, node_keys, random, stored_keks};
use crate::contract::Session;
use crate::fault::Fault;
use crate::kek::memory_kek;
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::probe::scratch::ScratchNames;

pub(super) struct TokenSession {
    library: Arc<Library>,
    /// The PKCS#11 module's initialization counter when this session was opened. If the counter has
    /// changed, the session handle is invalid.
    initialization: u64,
    keys: SessionKeys,
}

/// The session's key handles. They are a separate struct so that they can be borrowed mutably while
/// a library guard is held.
struct SessionKeys {
    objects: TokenObjects,
    keks: DeviceKeks,
    identity: IdentityKey,
}

impl TokenSession {
    /// Wraps an open session. The caller must hold the library's call guard.
    pub(super) fn new(raw: Raw, library: Arc<Library>, shared: Arc<SharedTokenState>) -> Self {
        let objects = TokenObjects::new(raw, shared);
        let keks = DeviceKeks::default();
        let identity = IdentityKey::default();
        let initialization = library.initialization();
        Self { library, initialization, keys: SessionKeys { objects, keks, identity } }
    }

    pub(super) fn objects(&mut self) -> Result<(CallGuard<'_>, &TokenObjects), Fault> {
        self.begin().map(|(call, keys)| (call, &keys.objects))
    }

    /// Acquires the guard needed for a PKCS#11 call. Fails if the module was reinitialized after
    /// this session was opened, because the session's handle may now refer to another session.
    fn begin(&mut self) -> Result<(CallGuard<'_>, &mut SessionKeys), Fault> {
        let call = self.library.call();
        if self.initialization != self.library.initialization() {
            let reason = "the session was opened before the module was initialized again";
            return Err(Fault::Session(reason.to_owned()));
        }
        Ok((call, &mut self.keys))
    }

    fn kek_location(&self) -> KekLocation {
        self.keys.objects.shared().kek_location()
    }
}

impl Drop for TokenSession {
    fn drop(&mut self) {
        let _call = self.library.call();
        if self.initialization == self.library.initialization() {
            self.keys.objects.close();
        }
    }
}

impl Session for TokenSession {
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault> {
        let shared = Arc::clone(self.keys.objects.shared());
        let _creation = shared.creation();
        let (_call, objects) = self.objects()?;
        let keys = node_keys::find_or_create(objects, name)?;
        node_keys::record_other_nodes(objects, name)?;
        shared.set_node(name);
        Ok(keys)
    }

    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let (_call, SessionKeys { objects, identity, .. }) = self.begin()?;
        identity.sign(objects, name, &sha256(message))
    }

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        match self.kek_location() {
            KekLocation::Device(iv_source) => {
                let (_call, objects) = self.objects()?;
                device_keks::generate_kek(objects, iv_source, kek, recipients)
            }
            KekLocation::Memory => memory_kek::generate_kek(kek, &self.random(32)?, recipients),
        }
    }

    fn check_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        let location = self.kek_location();
        let (_call, objects) = self.objects()?;
        match location {
            KekLocation::Device(_) => device_keks::check_share(objects, name, kek, share, canary),
            KekLocation::Memory => {
                memory_keks::open_share(objects, name, kek, share, canary).map(drop)
            }
        }
    }

    fn import_kek(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        let shared = Arc::clone(self.keys.objects.shared());
        let _creation = shared.creation();
        let (_call, SessionKeys { objects, keks, .. }) = self.begin()?;
        match shared.kek_location() {
            KekLocation::Device(_) => keks.import(objects, name, kek, share, canary)?,
            KekLocation::Memory => memory_keks::import(objects, name, kek, share, canary)?,
        }
        // A new KEK is often imported because a node has joined the cluster. That node may use the
        // same HSM token, so refresh the list of nodes that have keys in it.
        node_keys::record_other_nodes(objects, name)
    }

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault> {
        let location = self.kek_location();
        let (_call, objects) = self.objects()?;
        let matches = match location {
            KekLocation::Device(_) => device_keks::find(objects, kek)?,
            KekLocation::Memory => memory_keks::find(objects, kek)?,
        };
        Ok(!matches.is_empty())
    }

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault> {
        let location = self.kek_location();
        let (_call, SessionKeys { objects, keks, .. }) = self.begin()?;
        match location {
            KekLocation::Device(_) => keks.destroy(objects, kek),
            KekLocation::Memory => memory_keks::destroy(objects, kek),
        }
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        let location = self.kek_location();
        let (_call, SessionKeys { objects, keks, .. }) = self.begin()?;
        match location {
            KekLocation::Device(iv_source) => keks.wrap(objects, iv_source, kek, key, aad),
            KekLocation::Memory => memory_keks::cached(objects, kek)?.seal(key, aad),
        }
    }

    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        // Validate the lengths here, because SoftHSM accepts an empty IV.
        if !matches!(sealed.iv.len(), 12 | 16) || sealed.ciphertext.len() < cipher::TAG_LEN {
            return Err(Fault::DecryptFailed("the blob is too short".to_owned()));
        }
        let location = self.kek_location();
        let (_call, SessionKeys { objects, keks, .. }) = self.begin()?;
        match location {
            KekLocation::Device(_) => keks.unwrap(objects, kek, sealed, aad),
            KekLocation::Memory => memory_keks::cached(objects, kek)?.open(sealed, aad),
        }
    }

    fn refresh(&mut self, kek: KekId) -> Result<(), Fault> {
        let location = self.kek_location();
        let (_call, objects) = self.objects()?;
        match location {
            KekLocation::Device(_) => Ok(()),
            KekLocation::Memory => memory_keks::check_device(objects, kek),
        }
    }

    fn remove_scratch_objects(&mut self, names: ScratchNames) -> Result<(), Fault> {
        let shared = Arc::clone(self.keys.objects.shared());
        let _creation = shared.creation();
        let (_call, objects) = self.objects()?;
        let prefix = names.node();
        for class in
            [shared.kek_location().class(), ObjectClass::PRIVATE_KEY, ObjectClass::PUBLIC_KEY]
        {
            for object in objects.find_all(&[Attribute::Class(class), Attribute::Token(true)])? {
                if stored_keks::has_label_prefix(objects.raw(), object, prefix.as_bytes()) {
                    objects.destroy(object)?;
                }
            }
        }
        Ok(())
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        let (_call, objects) = self.objects()?;
        random::secret(objects.raw(), length)
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        let (_call, objects) = self.objects()?;
        Ok(objects.find(ObjectClass::PRIVATE_KEY, NodeKeyRole::Identity.id(name))?.is_some())
    }
}
