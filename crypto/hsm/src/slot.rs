//! The public interface to a node's HSM slot.
//!
//! This module defines the operations. `checked.rs` checks their results, and the worker pool
//! handles threads, deadlines and recovery.

use std::sync::Arc;
use std::time::Duration;

use crypto::wrapped::WrapSuite;
use crypto::{GcmCiphertext, SecretBytes};
use tokio::sync::{oneshot, watch};

use crate::checked::CheckedSession;
use crate::config::{PoolOptions, TokenConfig};
use crate::contract::{Hsm, Session};
use crate::error::{HsmError, OpenError};
use crate::fault::Fault;
use crate::health::SlotHealth;
use crate::info::SlotInfo;
use crate::kek::known_keys::KnownKeys;
use crate::keys::{GeneratedKek, KekId, NodeKeys, WrappedKey};
use crate::metrics::{Operation, REPLACE};
use crate::mismatches::{MismatchTracker, Mismatches};
use crate::pool::WorkerPool;
use crate::probe::scratch::ScratchNames;
use crate::{embedded, pkcs11};

/// The timeout for creating a node's keys. RSA key generation takes seconds on a small device.
const KEY_GENERATION_TIMEOUT: Duration = Duration::from_mins(1);

/// A handle to this node's HSM slot. It is cheap to clone, and dropping the last clone closes the
/// slot.
#[derive(Clone)]
pub struct Slot {
    pool: Arc<WorkerPool>,
    known_keys: Arc<KnownKeys>,
    mismatches: Arc<MismatchTracker>,
    /// An extra note appended to the device profile that `status` shows.
    remark: Option<&'static str>,
    /// The time limit of a call.
    deadline: Duration,
}

/// A wrapped key to rewrap under another KEK, with its new AAD.
#[derive(Clone, Debug)]
pub struct RewrapRequest {
    pub wrapped: WrappedKey,
    pub new_aad: Vec<u8>,
}

impl std::fmt::Debug for Slot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Slot").field(&self.info()).finish()
    }
}

impl Slot {
    /// Opens the token and logs in, once. Blocks until that is done (about 100 ms).
    pub fn open(config: TokenConfig, options: PoolOptions) -> Result<Self, OpenError> {
        // Reset the metric that tells operators to replace an insecure HSM token. Opening the token
        // sets it again if the weakness is still present.
        REPLACE.set(false);
        let hsm: Arc<dyn Hsm> = match config {
            TokenConfig::Embedded { path, pin } => {
                Arc::new(crypto::stack::erase_after(|| embedded::EmbeddedToken::open(path, &pin))?)
            }
            TokenConfig::Pkcs11(config) => Arc::new(pkcs11::Pkcs11Token::open(config)?),
        };
        Ok(Self::from_token(hsm, options))
    }

    /// Starts the worker pool for a token that is already open.
    pub(crate) fn from_token(hsm: Arc<dyn Hsm>, options: PoolOptions) -> Self {
        let known_keys = Arc::new(KnownKeys::default());
        let mismatches = Arc::new(MismatchTracker::default());
        let pool =
            WorkerPool::start(hsm, Arc::clone(&known_keys), Arc::clone(&mismatches), options);
        Self {
            deadline: pool.deadline(),
            pool: Arc::new(pool),
            known_keys,
            mismatches,
            remark: None,
        }
    }

    /// Appends a note to the description of the HSM that [`Slot::info`] returns.
    #[must_use]
    pub fn with_remark(self, remark: &'static str) -> Self {
        Self { remark: Some(remark), ..self }
    }

    /// Returns the token's type, identity and capabilities.
    pub fn info(&self) -> SlotInfo {
        let info = self.pool.info();
        match self.remark {
            Some(remark) => SlotInfo { profile: format!("{}; {remark}", info.profile), ..info },
            None => info,
        }
    }

    /// Finds or generates this node's two key pairs in the HSM: the identity key, with which
    /// [`Slot::sign`] signs, and the enrolment key, with which [`Slot::import_kek`] unwraps KEKs.
    /// Rejects keys whose attributes would allow key extraction.
    pub async fn node_keys(&self, name: &str) -> Result<NodeKeys, HsmError> {
        let name = name.to_owned();
        let node_name = name.clone();
        let mismatches = Arc::clone(&self.mismatches);
        let find =
            move |session: &mut dyn Session| mismatches.retry(|| session.node_keys(&node_name));
        let keys = self.pool.call(Operation::NodeKeys, KEY_GENERATION_TIMEOUT, find).await?;
        self.known_keys.set_node(name, keys.enrolment_spki.clone());
        Ok(keys)
    }

    /// Signs `message` with the identity key, using ECDSA P-256 with SHA-256. Returns an ASN.1 DER
    /// signature.
    pub async fn sign(&self, message: Vec<u8>) -> Result<Vec<u8>, HsmError> {
        let name = self.known_keys.node()?;
        self.call(Operation::Sign, move |session| session.sign(&name, &message)).await
    }

    /// The blocking version of [`Slot::sign`], for use in the TLS handshake.
    pub fn sign_blocking(&self, message: &[u8]) -> Result<Vec<u8>, HsmError> {
        let name = self.known_keys.node()?;
        let message = message.to_vec();
        self.pool.call_blocking(Operation::Sign, self.deadline, move |session| {
            session.sign(&name, &message)
        })
    }

    /// Generates a KEK inside the HSM, wraps it to each recipient's RSA public key, and destroys
    /// the original. This node can use the KEK later only if it is one of the recipients. Call
    /// [`Slot::node_keys`] first.
    pub async fn generate_kek(
        &self,
        kek: KekId,
        recipients: Vec<Vec<u8>>,
    ) -> Result<GeneratedKek, HsmError> {
        self.call_checked(Operation::MakeEpoch, move |session| {
            session.generate_kek(kek, &recipients)
        })
        .await
    }

    /// Unwraps a KEK, verifies that it decrypts the known test ciphertext `canary`, and stores it
    /// in the HSM. If the HSM has the KEK already, only verifies it.
    pub async fn import_kek(
        &self,
        kek: KekId,
        share: Vec<u8>,
        canary: Vec<u8>,
    ) -> Result<(), HsmError> {
        self.call_with_kek(Operation::AcceptShare, kek, move |session| {
            session.import_kek(kek, &share, &canary)?;
            session.known_keys.add_canary(kek, canary.clone());
            Ok(())
        })
        .await
    }

    /// Returns whether the token holds this KEK.
    pub async fn has_kek(&self, kek: KekId) -> Result<bool, HsmError> {
        let name = self.known_keys.node().ok();
        self.call(Operation::Holds, move |session| {
            let is_present = session.has_kek(kek)?;
            // A removed HSM token looks empty and reports no error. Before reporting the KEK as
            // absent, confirm that the token is still there by looking up the node's identity key.
            if let Some(name) = name.as_deref().filter(|_| !is_present)
                && !session.has_identity(name)?
            {
                return Err(Fault::no_keys());
            }
            Ok(is_present)
        })
        .await
    }

    /// Destroys a KEK in this slot. Succeeds if the slot does not hold it.
    pub async fn destroy_kek(&self, kek: KekId) -> Result<(), HsmError> {
        self.known_keys.remove_canary(kek);
        self.call(Operation::Forget, move |session| session.destroy_kek(kek)).await
    }

    /// Destroys the objects of a probe, after waiting for any that is still being generated.
    pub(crate) async fn remove_scratch_objects(&self, names: ScratchNames) -> Result<(), HsmError> {
        self.known_keys.clear_node();
        let remove = move |session: &mut dyn Session| session.remove_scratch_objects(names);
        self.pool.call(Operation::Forget, KEY_GENERATION_TIMEOUT, remove).await
    }

    /// Returns whether the host or the device generates IVs when this slot wraps a key. Unwrapping
    /// supports both.
    pub fn suite(&self) -> WrapSuite {
        self.pool.suite()
    }

    /// Wraps a key with AES-256-GCM under a fresh IV.
    pub async fn wrap(
        &self,
        kek: KekId,
        key: SecretBytes,
        aad: Vec<u8>,
    ) -> Result<GcmCiphertext, HsmError> {
        self.call_with_kek(Operation::Wrap, kek, move |session| session.wrap(kek, &key, &aad)).await
    }

    /// Generates a key with the token's RNG and wraps it like [`Slot::wrap`], in one call.
    pub async fn generate_wrapped(
        &self,
        kek: KekId,
        length: usize,
        aad: Vec<u8>,
    ) -> Result<GcmCiphertext, HsmError> {
        self.call_with_kek(Operation::MakeWrapped, kek, move |checked| {
            let key = checked.session.random(length)?;
            checked.wrap(kek, &key, &aad)
        })
        .await
    }

    /// Unwraps a key. If decryption fails, the HSM is tested with a known ciphertext under the same
    /// KEK. [`HsmError::Integrity`] means that this test passed, and hence that the wrapped key is
    /// corrupt.
    pub async fn unwrap(
        &self,
        kek: KekId,
        sealed: GcmCiphertext,
        aad: Vec<u8>,
    ) -> Result<SecretBytes, HsmError> {
        let wrapped = WrappedKey { kek, sealed, aad };
        self.call_with_kek(Operation::Unwrap, kek, move |session| {
            session.unwrap(&wrapped)?.ok_or(Fault::Permanent(HsmError::Integrity))
        })
        .await
    }

    /// Rewraps keys under the KEK `to` in one call, so that plaintext keys never leave the worker
    /// thread. A corrupt key yields `None`.
    pub async fn rewrap(
        &self,
        to: KekId,
        requests: Vec<RewrapRequest>,
    ) -> Result<Vec<Option<GcmCiphertext>>, HsmError> {
        self.for_keys(requests.len())
            .call_with_kek(Operation::Rewrap, to, move |session| {
                let rewrap = |RewrapRequest { wrapped, new_aad }: &RewrapRequest| {
                    session.unwrap(wrapped)?.map(|key| session.wrap(to, &key, new_aad)).transpose()
                };
                requests.iter().map(rewrap).collect()
            })
            .await
    }

    /// Returns whether each pair of wrapped keys is intact and holds the same key.
    pub async fn compare(&self, pairs: Vec<[WrappedKey; 2]>) -> Result<Vec<bool>, HsmError> {
        self.for_keys(pairs.len())
            .call_checked(Operation::Compare, move |session| {
                pairs.iter().map(|pair| session.are_equal(pair)).collect()
            })
            .await
    }

    /// Random bytes from the token.
    pub async fn random(&self, length: usize) -> Result<SecretBytes, HsmError> {
        self.call_checked(Operation::Random, move |checked| checked.session.random(length)).await
    }

    /// Registers a known test ciphertext (canary) for a KEK. Every use of the KEK then checks it.
    pub fn add_canary(&self, kek: KekId, canary: Vec<u8>) {
        self.known_keys.add_canary(kek, canary);
    }

    /// Like [`Slot::add_canary`], but also makes the health check decrypt this canary every second.
    pub fn set_canary(&self, kek: KekId, canary: Vec<u8>) {
        self.known_keys.add_canary(kek, canary);
        self.known_keys.monitor(kek);
    }

    /// Subscribes to the token's wrong results. The value is `None` until the first one.
    pub fn mismatches(&self) -> watch::Receiver<Option<Mismatches>> {
        self.mismatches.subscribe()
    }

    /// Tests whether the token always returns some bit as 0 or as 1. Unwrapping a key twice cannot
    /// detect that, because both results are wrong in the same way.
    pub async fn self_test(&self, kek: KekId) -> Result<(), HsmError> {
        self.for_keys(2)
            .call_checked(Operation::Canary, move |session| session.self_test(kek))
            .await
    }

    /// Makes the next health checks more thorough, because another token disagrees with this one.
    pub fn request_self_test(&self) {
        self.mismatches.request_self_test();
    }

    /// Takes the token out of use for a while, because two other tokens disagree with it.
    pub fn suspend(&self) {
        self.mismatches.suspend("two other tokens disagree with it about a rewrapped key");
    }

    /// Subscribes to the results of the HSM slot's periodic health check.
    pub fn health(&self) -> watch::Receiver<SlotHealth> {
        self.pool.health()
    }

    /// Retries a PIN that the token rejected. Call this only at an operator's request, since a
    /// wrong PIN may lock the token.
    pub async fn retry_pin(&self) -> Result<(), HsmError> {
        let pool = Arc::clone(&self.pool);
        let retried = tokio::task::spawn_blocking(move || pool.retry_pin()).await;
        retried.map_err(|error| HsmError::Device(error.to_string()))?
    }

    /// Stops the workers and releases the module, which must happen before the process exits. Calls
    /// on other clones then fail with [`HsmError::Closed`].
    pub async fn close(self) {
        let (done, wait) = oneshot::channel();
        let pool = Arc::clone(&self.pool);
        let closer = std::thread::Builder::new().name("hsm-close".to_owned()).spawn(move || {
            pool.stop();
            pool.join();
            let _ = done.send(());
        });
        if closer.is_ok() {
            let _ = wait.await;
        }
    }

    /// Returns a handle whose calls may take the configured deadline for each of `count` keys.
    fn for_keys(&self, count: usize) -> Self {
        let count = u32::try_from(count).unwrap_or(u32::MAX).max(1);
        Self { deadline: self.deadline.saturating_mul(count), ..self.clone() }
    }

    async fn call<T: Send + 'static>(
        &self,
        operation: Operation,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        self.pool.call(operation, self.deadline, attempt).await
    }

    /// Makes a call, and repeats it if its result fails a check.
    async fn call_checked<T: Send + 'static>(
        &self,
        operation: Operation,
        mut attempt: impl FnMut(&mut CheckedSession<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        let mismatches = Arc::clone(&self.mismatches);
        self.call(operation, move |session| {
            mismatches.check_not_suspended()?;
            let mut checked = CheckedSession { session, known_keys: &known_keys };
            mismatches
                .retry(|| attempt(&mut checked).map_err(|fault| checked.rule_out_outage(fault)))
        })
        .await
    }

    /// Like [`Self::call_checked`], but afterwards also checks the canary of `kek`, and runs the
    /// self-test if it is due.
    async fn call_with_kek<T: Send + 'static>(
        &self,
        operation: Operation,
        kek: KekId,
        mut attempt: impl FnMut(&mut CheckedSession<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        let mismatches = Arc::clone(&self.mismatches);
        self.call_checked(operation, move |session| {
            let result = attempt(session)?;
            session.check_canary(kek)?;
            if mismatches.is_self_test_due() {
                session.self_test(kek)?;
                mismatches.self_test_passed();
            }
            Ok(result)
        })
        .await
    }
}
