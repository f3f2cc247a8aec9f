//! The traits that every type of HSM token implements.
//!
//! Implementations must also follow these rules, which a shared test suite checks:
//!
//! - A KEK is generated inside a token and leaves it only wrapped with RSA-OAEP.
//! - An imported KEK can never be exported. It is limited to AES-GCM and cannot wrap or unwrap key
//!   objects.
//! - A node's RSA (enrolment) key can only unwrap, and its ECDSA (identity) key can only sign.
//! - No method returns a private key.

use crypto::wrapped::WrapSuite;
use crypto::{GcmCiphertext, SecretBytes};

use crate::fault::Fault;
use crate::info::SlotInfo;
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::probe::scratch::ScratchNames;

/// An HSM token that is open and logged in.
pub(crate) trait Hsm: Send + Sync {
    fn info(&self) -> SlotInfo;

    /// Returns whether the host or the token generates AES-GCM IVs.
    fn suite(&self) -> WrapSuite {
        WrapSuite::HostIv
    }

    /// Opens a session, which must stay on the thread that opened it.
    fn session(&self) -> Result<Box<dyn Session>, Fault>;

    /// Tries to restore access to the HSM after a failed call, for example by logging in again.
    /// `failed_generation` is the value of the recovery counter ([`Hsm::generation`]) when the call
    /// failed. Does nothing if another thread has recovered the HSM since.
    fn recover(&self, step: RecoveryStep, failed_generation: u64) -> Result<(), Fault>;

    /// Retries a rejected PIN at an operator's request. Does nothing if already logged in.
    fn retry_pin(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Returns a counter that increases each time access to the HSM is restored after a failure.
    /// Sessions opened at a lower value are invalid.
    fn generation(&self) -> u64;

    /// Reports a successful HSM call, which resets the delay between attempts to recover from
    /// failures.
    fn call_succeeded(&self);

    /// Logs out and releases the module. Called once, after the last session is gone.
    fn close(&self);
}

/// An HSM session, owned by one worker thread.
pub(crate) trait Session {
    /// Finds or generates the node's two key pairs: the enrolment key, which unwraps KEKs, and the
    /// identity key, which signs. Rejects existing keys with unsafe attributes.
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault>;

    /// Signs `message` with the named node's identity key, using ECDSA P-256 with SHA-256. Returns
    /// an ASN.1 DER signature.
    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault>;

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault>;

    /// Fails with `HsmError::BadShare` unless `share` unwraps to a KEK that decrypts `canary`.
    /// Stores nothing.
    fn check_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault>;

    /// Stores a KEK unless the token has it, and checks that the stored KEK decrypts `canary`.
    fn import_kek(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault>;

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault>;

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault>;

    /// Encrypts `key` under the KEK with AES-256-GCM and a fresh IV.
    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault>;

    /// Decrypts a wrapped key with AES-256-GCM. Accepts 12-byte and 16-byte IVs.
    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault>;

    /// If the KEK is cached in process memory, tests the HSM itself, as often as its speed allows.
    /// Does nothing for a KEK that stays inside the HSM.
    fn refresh(&mut self, _kek: KekId) -> Result<(), Fault> {
        Ok(())
    }

    /// Destroys the objects of a probe. Only PKCS#11 tokens are probed in place.
    fn remove_scratch_objects(&mut self, _names: ScratchNames) -> Result<(), Fault> {
        Ok(())
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault>;

    /// Returns whether the HSM still has the node's identity (signing) key, bypassing any cache.
    /// When a KEK is not found, this shows whether the whole token is gone or only that KEK.
    fn has_identity(&mut self, name: &str) -> Result<bool, Fault>;
}

/// The ways to recover from a failed HSM call, from least to most disruptive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecoveryStep {
    /// Open a new HSM session.
    Reopen,
    /// Log out of the HSM token and log in again.
    Relogin,
    /// Reinitialize the PKCS#11 module, then find the HSM token and log in again.
    Reinitialize,
}
