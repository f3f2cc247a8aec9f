//! Tracks the keys that the HSM should hold: the node's own keys, and each KEK with a known test
//! ciphertext. After a failed call, testing these keys shows whether the HSM itself is failing, or
//! whether a wrapped key is corrupt or a KEK is missing.

use std::collections::HashMap;
use std::sync::Mutex;

use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::canary;
use crate::keys::KekId;
use crate::lock::lock;

#[derive(Default)]
pub(crate) struct KnownKeys {
    /// The name under which the node's keys are stored, and its public enrolment key.
    node: Mutex<Option<(String, Vec<u8>)>>,
    canaries: Mutex<HashMap<KekId, Vec<u8>>>,
    /// The KEK that the health check tests.
    monitored: Mutex<Option<KekId>>,
}

impl KnownKeys {
    pub(crate) fn set_node(&self, name: String, enrolment_key: Vec<u8>) {
        *lock(&self.node) = Some((name, enrolment_key));
    }

    /// Stops the health check from looking for the node's keys.
    pub(crate) fn clear_node(&self) {
        *lock(&self.node) = None;
    }

    /// Returns the name under which the node's keys are stored in the token.
    pub(crate) fn node(&self) -> Result<String, HsmError> {
        lock(&self.node).as_ref().map(|(name, _)| name.clone()).ok_or(HsmError::NoIdentity)
    }

    pub(crate) fn enrolment_key(&self) -> Result<Vec<u8>, HsmError> {
        lock(&self.node).as_ref().map(|(_, key)| key.clone()).ok_or(HsmError::NoIdentity)
    }

    pub(crate) fn add_canary(&self, kek: KekId, canary: Vec<u8>) {
        lock(&self.canaries).insert(kek, canary);
    }

    pub(crate) fn remove_canary(&self, kek: KekId) {
        lock(&self.monitored).take_if(|monitored| *monitored == kek);
        lock(&self.canaries).remove(&kek);
    }

    pub(crate) fn canary(&self, kek: KekId) -> Option<Vec<u8>> {
        lock(&self.canaries).get(&kek).cloned()
    }

    pub(crate) fn monitor(&self, kek: KekId) {
        *lock(&self.monitored) = Some(kek);
    }

    pub(crate) fn monitored(&self) -> Option<KekId> {
        *lock(&self.monitored)
    }

    /// Tests the device to determine whether an ambiguous fault means a corrupt wrapped key, a
    /// missing KEK or a device failure.
    pub(crate) fn diagnose(&self, session: &mut dyn Session, kek: KekId, fault: Fault) -> Fault {
        match fault {
            Fault::DecryptFailed(reason) => {
                let canary = self.canary(kek);
                match canary::verify_kek(session, kek, canary.as_deref()) {
                    Ok(true) => Fault::Permanent(HsmError::Integrity),
                    Ok(false) => Fault::Device(format!(
                        "{reason}, and the KEK's canary does not decrypt either"
                    )),
                    Err(fault) => fault,
                }
            }
            Fault::Missing(error) => match self.node().map(|name| session.has_identity(&name)) {
                Ok(Ok(true)) => Fault::Permanent(error),
                Ok(Err(fault)) => fault,
                Ok(Ok(false)) | Err(_) => Fault::Missing(error),
            },
            unambiguous @ (Fault::Session(_)
            | Fault::SessionLimit(_)
            | Fault::Login(_)
            | Fault::Device(_)
            | Fault::Mismatch(_)
            | Fault::Permanent(_)) => unambiguous,
        }
    }
}
