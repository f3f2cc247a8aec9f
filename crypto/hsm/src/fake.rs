//! A scripted token for testing the worker pool. It fails, hangs or runs out of sessions on demand.
//! It has no keys, so only `random` works.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};

use crypto::{GcmCiphertext, SecretBytes};

use crate::contract::{Hsm, RecoveryStep, Session};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::info::SlotInfo;
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::lock::lock;

#[derive(Default)]
pub(crate) struct FakeToken {
    faults: Arc<Mutex<VecDeque<Fault>>>,
    /// How many sessions may be open at a time; no limit if it is not set.
    session_limit: Mutex<Option<usize>>,
    open_sessions: Arc<AtomicUsize>,
    recovery: Mutex<Option<Fault>>,
    recoveries: Mutex<Vec<RecoveryStep>>,
    sessions: AtomicUsize,
    generation: AtomicU64,
    closed: AtomicBool,
    hang: Arc<HangControl>,
}

#[derive(Default)]
struct HangControl {
    enabled: AtomicBool,
    calls: AtomicUsize,
    released: Mutex<bool>,
    changed: Condvar,
}

impl FakeToken {
    pub(crate) fn fail_with(&self, faults: &[Fault]) {
        lock(&self.faults).extend(faults.iter().cloned());
    }

    pub(crate) fn fail_recovery_with(&self, fault: Fault) {
        *lock(&self.recovery) = Some(fault);
    }

    pub(crate) fn recoveries(&self) -> Vec<RecoveryStep> {
        lock(&self.recoveries).clone()
    }

    pub(crate) fn limit_sessions(&self, max_sessions: usize) {
        *lock(&self.session_limit) = Some(max_sessions);
    }

    pub(crate) fn open_sessions(&self) -> usize {
        self.open_sessions.load(Ordering::SeqCst)
    }

    /// Returns how many sessions have been opened on this fake HSM in total.
    pub(crate) fn sessions(&self) -> usize {
        self.sessions.load(Ordering::SeqCst)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Makes all subsequent calls hang.
    pub(crate) fn hang(&self) {
        self.hang.enabled.store(true, Ordering::SeqCst);
    }

    /// Lets new calls proceed. Calls that are already hanging stay blocked.
    pub(crate) fn stop_hanging(&self) {
        self.hang.enabled.store(false, Ordering::SeqCst);
    }

    pub(crate) fn hanging(&self) -> usize {
        self.hang.calls.load(Ordering::SeqCst)
    }

    /// Unblocks all hanging calls.
    pub(crate) fn release_calls(&self) {
        *lock(&self.hang.released) = true;
        self.hang.changed.notify_all();
    }
}

impl Hsm for FakeToken {
    fn info(&self) -> SlotInfo {
        SlotInfo {
            kind: "fake",
            label: String::new(),
            serial: String::new(),
            model: String::new(),
            profile: String::new(),
            accepted: BTreeSet::new(),
            is_hardware: false,
        }
    }

    fn session(&self) -> Result<Box<dyn Session>, Fault> {
        let max_sessions = *lock(&self.session_limit);
        if max_sessions.is_some_and(|max_sessions| self.open_sessions() >= max_sessions) {
            return Err(Fault::SessionLimit("SESSION_COUNT".to_owned()));
        }
        self.sessions.fetch_add(1, Ordering::SeqCst);
        self.open_sessions.fetch_add(1, Ordering::SeqCst);
        Ok(Box::new(FakeSession {
            faults: Arc::clone(&self.faults),
            hang: Arc::clone(&self.hang),
            open_sessions: Arc::clone(&self.open_sessions),
        }))
    }

    fn recover(&self, step: RecoveryStep, _seen: u64) -> Result<(), Fault> {
        lock(&self.recoveries).push(step);
        self.generation.fetch_add(1, Ordering::SeqCst);
        lock(&self.recovery).clone().map_or(Ok(()), Err)
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    fn call_succeeded(&self) {}

    fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }
}

struct FakeSession {
    faults: Arc<Mutex<VecDeque<Fault>>>,
    hang: Arc<HangControl>,
    open_sessions: Arc<AtomicUsize>,
}

impl Drop for FakeSession {
    fn drop(&mut self) {
        self.open_sessions.fetch_sub(1, Ordering::SeqCst);
    }
}

const NO_KEYS: Fault = Fault::Permanent(HsmError::NoIdentity);

impl Session for FakeSession {
    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        if self.hang.enabled.load(Ordering::SeqCst) {
            self.hang.calls.fetch_add(1, Ordering::SeqCst);
            let released = lock(&self.hang.released);
            drop(
                self.hang
                    .changed
                    .wait_while(released, |released| !*released)
                    .unwrap_or_else(PoisonError::into_inner),
            );
            self.hang.calls.fetch_sub(1, Ordering::SeqCst);
        }
        match lock(&self.faults).pop_front() {
            Some(fault) => Err(fault),
            None => SecretBytes::random(length).map_err(|_| NO_KEYS),
        }
    }

    fn node_keys(&mut self, _: &str) -> Result<NodeKeys, Fault> {
        Err(NO_KEYS)
    }

    fn sign(&mut self, _: &str, _: &[u8]) -> Result<Vec<u8>, Fault> {
        Err(NO_KEYS)
    }

    fn generate_kek(&mut self, _: KekId, _: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        Err(NO_KEYS)
    }

    fn check_share(&mut self, _: &str, _: KekId, _: &[u8], _: &[u8]) -> Result<(), Fault> {
        Err(NO_KEYS)
    }

    fn import_kek(&mut self, _: &str, _: KekId, _: &[u8], _: &[u8]) -> Result<(), Fault> {
        Err(NO_KEYS)
    }

    fn has_kek(&mut self, _: KekId) -> Result<bool, Fault> {
        Err(NO_KEYS)
    }

    fn destroy_kek(&mut self, _: KekId) -> Result<(), Fault> {
        Err(NO_KEYS)
    }

    fn wrap(&mut self, _: KekId, _: &SecretBytes, _: &[u8]) -> Result<GcmCiphertext, Fault> {
        Err(NO_KEYS)
    }

    fn unwrap(&mut self, _: KekId, _: &GcmCiphertext, _: &[u8]) -> Result<SecretBytes, Fault> {
        Err(NO_KEYS)
    }

    fn has_identity(&mut self, _: &str) -> Result<bool, Fault> {
        Err(NO_KEYS)
    }
}
