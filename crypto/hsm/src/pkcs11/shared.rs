//! State shared by all sessions of a PKCS#11 token.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use super::profile::{DeviceProfile, KekLocation};
use crate::kek::memory_kek::MemoryKek;
use crate::keys::KekId;
use crate::lock::lock;

pub(super) struct SharedTokenState {
    creation: Mutex<()>,
    /// The node name under which this process's keys are stored.
    node: Mutex<Option<String>>,
    profile: Mutex<DeviceProfile>,
    /// Whether the KEK is used in the device or in memory. Fixed while the token is open.
    kek_location: KekLocation,
    /// The cache of decrypted KEKs, used only for devices without AES-GCM.
    memory_keks: Mutex<HashMap<KekId, Arc<MemoryKek>>>,
}

impl SharedTokenState {
    pub(super) fn new(profile: DeviceProfile) -> Self {
        Self {
            creation: Mutex::default(),
            node: Mutex::default(),
            kek_location: profile.kek_location,
            profile: Mutex::new(profile),
            memory_keks: Mutex::default(),
        }
    }

    /// Acquires the lock that serializes find-or-create operations, so that two threads cannot
    /// create duplicate objects.
    pub(super) fn creation(&self) -> MutexGuard<'_, ()> {
        lock(&self.creation)
    }

    pub(super) fn set_node(&self, name: &str) {
        *lock(&self.node) = Some(name.to_owned());
    }

    pub(super) fn node(&self) -> Option<String> {
        lock(&self.node).clone()
    }

    pub(super) fn profile(&self) -> MutexGuard<'_, DeviceProfile> {
        lock(&self.profile)
    }

    pub(super) fn kek_location(&self) -> KekLocation {
        self.kek_location
    }

    pub(super) fn memory_keks(&self) -> MutexGuard<'_, HashMap<KekId, Arc<MemoryKek>>> {
        lock(&self.memory_keks)
    }
}
