//! A fast in-memory HSM for tests that start a node.
//!
//! Opening the regular software HSM hashes a PIN and generates an RSA-3072 key, which takes longer
//! than most tests. This one skips both. Having no RSA key to wrap KEKs to, it passes them between
//! nodes in plaintext.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use crypto::{GcmCiphertext, SecretBytes};

use crate::config::PoolOptions;
use crate::contract::{Hsm, RecoveryStep, Session};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::info::SlotInfo;
use crate::kek::memory_kek::{self, MemoryKek};
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::lock::lock;
use crate::slot::Slot;
use crate::spki;

/// Opens a slot with an empty in-memory token. It cannot exchange KEKs with other kinds of tokens.
pub fn in_memory(options: PoolOptions) -> Slot {
    let identity =
        EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).expect("the system has randomness");
    Slot::from_token(
        Arc::new(MemoryToken { identity: Arc::new(identity), keks: Arc::default() }),
        options,
    )
}

/// An in-memory token. Each session is a clone that shares the same keys.
#[derive(Clone)]
struct MemoryToken {
    identity: Arc<EcdsaKeyPair>,
    keks: Arc<Mutex<HashMap<KekId, Arc<MemoryKek>>>>,
}

impl MemoryToken {
    fn kek(&self, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
        lock(&self.keks).get(&kek).cloned().ok_or(Fault::Permanent(HsmError::NoSuchKek(kek)))
    }
}

impl Hsm for MemoryToken {
    fn info(&self) -> SlotInfo {
        SlotInfo {
            kind: "memory",
            label: "test".to_owned(),
            serial: String::new(),
            model: "Strongroom test token".to_owned(),
            profile: "software; AES-256-GCM".to_owned(),
            accepted: BTreeSet::new(),
            is_hardware: false,
        }
    }

    fn session(&self) -> Result<Box<dyn Session>, Fault> {
        Ok(Box::new(self.clone()))
    }

    fn recover(&self, _step: RecoveryStep, _seen: u64) -> Result<(), Fault> {
        Ok(())
    }

    fn generation(&self) -> u64 {
        0
    }

    fn call_succeeded(&self) {}

    fn close(&self) {}
}

impl Session for MemoryToken {
    fn node_keys(&mut self, _name: &str) -> Result<NodeKeys, Fault> {
        let identity_spki = spki::p256(self.identity.public_key().as_ref()).expect("it is P-256");
        Ok(NodeKeys { enrolment_spki: b"no enrolment key".to_vec(), identity_spki })
    }

    fn sign(&mut self, _name: &str, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let signature = self.identity.sign(&SystemRandom::new(), message);
        Ok(signature.expect("the system has randomness").as_ref().to_vec())
    }

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        let key = self.random(32)?;
        let shares = vec![key.expose(<[u8]>::to_vec); recipients.len()];
        Ok(GeneratedKek { shares, ..memory_kek::generate_kek(kek, &key, &[])? })
    }

    fn check_share(
        &mut self,
        _name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        MemoryKek::new(&SecretBytes::from_zeroizing(share.to_vec().into()))?.check(kek, canary)
    }

    fn import_kek(
        &mut self,
        _name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        let accepted = MemoryKek::new(&SecretBytes::from_zeroizing(share.to_vec().into()))?;
        accepted.check(kek, canary)?;
        lock(&self.keks).insert(kek, Arc::new(accepted));
        Ok(())
    }

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault> {
        Ok(self.kek(kek).is_ok())
    }

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault> {
        lock(&self.keks).remove(&kek);
        Ok(())
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        self.kek(kek)?.seal(key, aad)
    }

    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        self.kek(kek)?.open(sealed, aad)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        Ok(SecretBytes::random(length).expect("the system has randomness"))
    }

    fn has_identity(&mut self, _name: &str) -> Result<bool, Fault> {
        Ok(true)
    }
}
