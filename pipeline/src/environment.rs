//! The clock and the random number generator, injected so that tests can replace them.
//!
//! This generator is for ids and tokens. Key material comes from the HSM or from the `crypto`
//! crate.

use std::cell::RefCell;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use model_types::{KeyId, OperationId, Time};
use thiserror::Error;
use zeroize::Zeroizing;

/// A source of wall-clock time.
pub trait Clock: Debug + Send + Sync {
    fn now(&self) -> Time;
}

/// A cryptographically secure source of random bytes.
pub trait Entropy: Debug + Send + Sync {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), EntropyError>;

    /// Returns an id that need not stay secret.
    fn public_id(&self) -> Result<[u8; 16], EntropyError> {
        let mut id = [0; 16];
        self.fill(&mut id)?;
        Ok(id)
    }
}

#[derive(Clone, Debug, Error, PartialEq)]
#[error("cannot get random bytes from the operating system: {0}")]
pub struct EntropyError(pub String);

/// The injected clock and random number generator of one node.
#[derive(Clone, Debug)]
pub struct Environment {
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl Environment {
    pub fn new(clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        Self { clock, entropy }
    }

    /// Uses the operating system's clock and random number generator.
    pub fn system() -> Self {
        Self::new(Arc::new(System), Arc::new(System))
    }

    pub fn now(&self) -> Time {
        self.clock.now()
    }

    pub fn random_id(&self) -> Result<[u8; 16], EntropyError> {
        let mut id = [0; 16];
        self.entropy.fill(&mut id)?;
        Ok(id)
    }

    /// Generates a key id that is also a valid version 4 UUID, which some AWS clients require.
    pub fn random_key_id(&self) -> Result<KeyId, EntropyError> {
        let mut id = self.random_id()?;
        id[6] = (id[6] & 0x0f) | 0x40;
        id[8] = (id[8] & 0x3f) | 0x80;
        Ok(KeyId(id))
    }

    pub fn random_secret(&self) -> Result<Zeroizing<[u8; 32]>, EntropyError> {
        let mut secret = Zeroizing::new([0; 32]);
        self.entropy.fill(secret.as_mut())?;
        Ok(secret)
    }

    pub fn new_operation_id(&self) -> Result<OperationId, EntropyError> {
        self.entropy.public_id().map(OperationId)
    }
}

#[derive(Debug)]
struct System;

impl Clock for System {
    #[expect(clippy::disallowed_methods, reason = "this is where a node gets the time")]
    fn now(&self) -> Time {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}

impl Entropy for System {
    #[expect(clippy::disallowed_methods, reason = "this is where a node gets randomness for ids")]
    fn fill(&self, bytes: &mut [u8]) -> Result<(), EntropyError> {
        getrandom::fill(bytes).map_err(|error| EntropyError(error.to_string()))
    }

    /// Every request and every commit needs an id, so one system call fetches many.
    fn public_id(&self) -> Result<[u8; 16], EntropyError> {
        thread_local! {
            static UNUSED_IDS: RefCell<Vec<[u8; 16]>> = const { RefCell::new(Vec::new()) };
        }
        UNUSED_IDS.with_borrow_mut(|ids| {
            loop {
                if let Some(id) = ids.pop() {
                    return Ok(id);
                }
                let mut fresh = vec![[0; 16]; 32];
                self.fill(fresh.as_flattened_mut())?;
                *ids = fresh;
            }
        })
    }
}
