//! The slot: the calls that the rest of the program can make.
//!
//! This file says what a call does; threads, deadlines and recovery are in `pool.rs` and
//! `worker.rs`.

use std::sync::Arc;
use std::time::Duration;

use crypto::wrapped::Suite;
use crypto::{Sealed, SecretBytes};
use tokio::sync::{oneshot, watch};

use crate::config::{Options, TokenConfig};
use crate::contract::{Hsm, Session};
use crate::error::{HsmError, OpenError};
use crate::fault::Fault;
use crate::health::Health;
use crate::info::Info;
use crate::keys::{KekId, MadeEpoch, NodeKeys};
use crate::known_keys::KnownKeys;
use crate::metrics::{Operation, REPLACE};
use crate::pool::Pool;
use crate::{embedded, pkcs11};

/// Generating an RSA key takes seconds on a small device.
const KEY_GENERATION: Duration = Duration::from_mins(1);

/// The slot of this node. Cheap to clone; dropping the last clone closes it.
#[derive(Clone)]
pub struct Slot {
    pool: Arc<Pool>,
    known_keys: Arc<KnownKeys>,
    /// What the caller adds to the profile, for `status`.
    remark: Option<&'static str>,
}

/// A wrapped key that is to be moved to another KEK, with its additional data before and after.
#[derive(Clone, Debug)]
pub struct Rewrap {
    /// As [`Slot::unwrap`] takes it.
    pub sealed: Sealed,
    pub aad: Vec<u8>,
    pub aad_after: Vec<u8>,
}

impl std::fmt::Debug for Slot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Slot").field(&self.info()).finish()
    }
}

impl Slot {
    /// Opens the token and logs in, once. Blocks until that is done (about 100 ms).
    pub fn open(config: TokenConfig, options: Options) -> Result<Self, OpenError> {
        // A device that turns out to be weak takes it back.
        REPLACE.set(false);
        let hsm: Arc<dyn Hsm> = match config {
            TokenConfig::Embedded { path, pin } => Arc::new(embedded::Token::open(path, &pin)?),
            TokenConfig::Pkcs11(config) => Arc::new(pkcs11::Token::open(config)?),
        };
        Ok(Self::of(hsm, options))
    }

    /// With a token that is open.
    pub(crate) fn of(hsm: Arc<dyn Hsm>, options: Options) -> Self {
        let known_keys = Arc::new(KnownKeys::default());
        let pool = Arc::new(Pool::start(hsm, Arc::clone(&known_keys), options));
        Self { pool, known_keys, remark: None }
    }

    /// Adds a remark to the profile that [`Slot::info`] returns.
    #[must_use]
    pub fn remarked(self, remark: &'static str) -> Self {
        Self { remark: Some(remark), ..self }
    }

    pub fn info(&self) -> Info {
        let info = self.pool.info();
        match self.remark {
            Some(remark) => Info { profile: format!("{}; {remark}", info.profile), ..info },
            None => info,
        }
    }

    /// Finds or generates the two keys of this node. Keys whose attributes allow anything to be
    /// extracted are refused. From here on [`Slot::sign`] uses the identity key of this name, and
    /// [`Slot::accept_share`] its enrolment key.
    pub async fn node_keys(&self, name: &str) -> Result<NodeKeys, HsmError> {
        let name = name.to_owned();
        let asked = name.clone();
        let find = move |session: &mut dyn Session| session.node_keys(&asked);
        let keys = self.pool.call(Operation::NodeKeys, KEY_GENERATION, find).await?;
        self.known_keys.set_node(name);
        Ok(keys)
    }

    /// ECDSA P-256 over SHA-256 of the message, with the identity key; ASN.1 DER.
    pub async fn sign(&self, message: Vec<u8>) -> Result<Vec<u8>, HsmError> {
        let name = self.known_keys.node()?;
        self.call(Operation::Sign, move |session| session.sign(&name, &message)).await
    }

    /// Does what [`Slot::sign`] does, for callers that can not wait asynchronously: the TLS
    /// handshake.
    pub fn sign_blocking(&self, message: &[u8]) -> Result<Vec<u8>, HsmError> {
        let name = self.known_keys.node()?;
        let message = message.to_vec();
        let limit = self.pool.deadline();
        self.pool
            .call_blocking(Operation::Sign, limit, move |session| session.sign(&name, &message))
    }

    /// Generates a KEK inside the token, wraps it to the enrolment key of every recipient, and
    /// destroys it: afterwards it exists only in the shares, one of which should be for this slot.
    pub async fn make_epoch(
        &self,
        kek: KekId,
        recipients: Vec<Vec<u8>>,
    ) -> Result<MadeEpoch, HsmError> {
        self.call(Operation::MakeEpoch, move |session| session.make_epoch(kek, &recipients)).await
    }

    /// Stores a KEK permanently, after it decrypted the canary. Idempotent.
    pub async fn accept_share(
        &self,
        kek: KekId,
        share: Vec<u8>,
        canary: Vec<u8>,
    ) -> Result<(), HsmError> {
        let name = self.known_keys.node()?;
        self.call(Operation::AcceptShare, move |session| {
            session.accept_share(&name, kek, &share, &canary)
        })
        .await
    }

    pub async fn holds(&self, kek: KekId) -> Result<bool, HsmError> {
        let name = self.known_keys.node().ok();
        self.call(Operation::Holds, move |session| {
            let held = session.holds(kek)?;
            // A token that was removed lists no objects and reports no error. Then "no" is no
            // answer.
            if let Some(name) = name.as_deref().filter(|_| !held)
                && !session.has_identity(name)?
            {
                return Err(Fault::no_keys());
            }
            Ok(held)
        })
        .await
    }

    /// Destroys a KEK in this slot. Succeeds if the slot does not hold it.
    pub async fn forget(&self, kek: KekId) -> Result<(), HsmError> {
        self.known_keys.remove_canary(kek);
        self.call(Operation::Forget, move |session| session.forget(kek)).await
    }

    /// Who chooses the IVs when this slot wraps; it unwraps blobs of every suite.
    pub fn suite(&self) -> Suite {
        self.pool.suite()
    }

    /// Wraps a key with AES-256-GCM under a fresh IV.
    pub async fn wrap(
        &self,
        kek: KekId,
        key: SecretBytes,
        aad: Vec<u8>,
    ) -> Result<Sealed, HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        self.call(Operation::Wrap, move |session| {
            session.wrap(kek, &key, &aad).map_err(|fault| known_keys.diagnose(session, kek, fault))
        })
        .await
    }

    /// Makes a key of random bytes from the token and wraps it as [`Slot::wrap`] does, in one call.
    pub async fn make_wrapped(
        &self,
        kek: KekId,
        length: usize,
        aad: Vec<u8>,
    ) -> Result<Sealed, HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        self.call(Operation::MakeWrapped, move |session| {
            let key = session.random(length)?;
            session.wrap(kek, &key, &aad).map_err(|fault| known_keys.diagnose(session, kek, fault))
        })
        .await
    }

    /// [`HsmError::Integrity`] means that this blob is damaged: the device was tested with its
    /// canary and decrypted it.
    pub async fn unwrap(
        &self,
        kek: KekId,
        sealed: Sealed,
        aad: Vec<u8>,
    ) -> Result<SecretBytes, HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        self.call(Operation::Unwrap, move |session| {
            let unwrapped = session.unwrap(kek, &sealed, &aad);
            unwrapped.map_err(|fault| known_keys.diagnose(session, kek, fault))
        })
        .await
    }

    /// Unwraps blobs under one KEK and wraps them under another, all in one call: the key bytes
    /// never leave the worker. `None` stands for a damaged blob, one that [`Slot::unwrap`] would
    /// answer with [`HsmError::Integrity`].
    pub async fn rewrap(
        &self,
        from: KekId,
        to: KekId,
        blobs: Vec<Rewrap>,
    ) -> Result<Vec<Option<Sealed>>, HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        self.call(Operation::Rewrap, move |session| {
            blobs.iter().map(|blob| rewrap_one(session, &known_keys, [from, to], blob)).collect()
        })
        .await
    }

    /// Random bytes from the token.
    pub async fn random(&self, length: usize) -> Result<SecretBytes, HsmError> {
        self.call(Operation::Random, move |session| session.random(length)).await
    }

    /// Sets the canary of a KEK. The health check decrypts the one that was set last, each second.
    pub fn set_canary(&self, kek: KekId, canary: Vec<u8>) {
        self.known_keys.set_canary(kek, canary);
    }

    pub fn health(&self) -> watch::Receiver<Health> {
        self.pool.health()
    }

    /// Presents a PIN once more that the token refused. Only an operator knows that it is right now.
    pub async fn retry_pin(&self) -> Result<(), HsmError> {
        let pool = Arc::clone(&self.pool);
        let retried = tokio::task::spawn_blocking(move || pool.retry_pin()).await;
        retried.map_err(|error| HsmError::Device(error.to_string()))?
    }

    /// Ends the threads and releases the module, which must happen before the process exits. Other
    /// clones of this slot answer [`HsmError::Closed`] from here on.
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

    async fn call<T: Send + 'static>(
        &self,
        operation: Operation,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        self.pool.call(operation, self.pool.deadline(), attempt).await
    }
}

fn rewrap_one(
    session: &mut dyn Session,
    known_keys: &KnownKeys,
    [from, to]: [KekId; 2],
    Rewrap { sealed, aad, aad_after }: &Rewrap,
) -> Result<Option<Sealed>, Fault> {
    let unwrapped = session.unwrap(from, sealed, aad);
    let key = match unwrapped.map_err(|fault| known_keys.diagnose(session, from, fault)) {
        Ok(key) => key,
        Err(Fault::Final(HsmError::Integrity)) => return Ok(None),
        Err(fault) => return Err(fault),
    };
    let wrapped = session.wrap(to, &key, aad_after);
    wrapped.map(Some).map_err(|fault| known_keys.diagnose(session, to, fault))
}
