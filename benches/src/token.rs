//! Benchmarks an HSM token directly, without a server.
//!
//! Each phase runs in a child process, because a PKCS#11 module reads its environment and is
//! initialized only once per process.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use chaos_tests::joining_node::NodeFiles;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use hsm::{KekId, PinSource, Pkcs11Config, PoolOptions, RejectedPinPolicy, Slot, TokenConfig};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::child;

const NODE: &str = "raw";
const IV_BYTES: usize = 12;

/// Runs one benchmark phase in a child process against the HSM token in `node_files`, and returns its
/// stdout.
///
/// # Panics
///
/// Panics if the child fails.
pub fn run_phase(node_files: &NodeFiles, phase: &str) -> String {
    let mut command = child::command();
    command.arg(phase).arg(&node_files.folder);
    if let Some(token) = &node_files.hsm {
        command.arg(&token.module).arg(&token.token_label);
        command.env("SOFTHSM2_CONF", &token.softhsm2_conf);
    }
    let output = command.output().expect("the child process starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{phase}: {stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    stdout.into_owned()
}

/// Runs one benchmark phase in a child process, and parses its output as a rate.
///
/// # Panics
///
/// Panics if the output is not a number.
pub fn run_rate_phase(node_files: &NodeFiles, phase: &str) -> f64 {
    let stdout = run_phase(node_files, phase);
    stdout.trim().parse().unwrap_or_else(|_| panic!("{phase}: no rate in {stdout:?}"))
}

/// The HSM token under test, and the directory that holds its PIN and the data passed between
/// phases.
#[derive(Clone, Debug)]
pub struct BenchToken {
    folder: PathBuf,
    /// The PKCS#11 module path and token label, or `None` for the embedded software token.
    pkcs11: Option<(PathBuf, String)>,
}

impl BenchToken {
    /// Parses the phase name and the HSM token from a child process's arguments. Returns `None` in
    /// the parent process.
    pub fn from_args() -> Option<(String, Self)> {
        let mut args = child::arguments();
        let phase = args.next()?;
        let folder = args.next()?.into();
        let pkcs11 = args.next().zip(args.next()).map(|(module, label)| (module.into(), label));
        Some((phase, Self { folder, pkcs11 }))
    }

    /// Saves a value as JSON for a later benchmark phase.
    ///
    /// # Panics
    ///
    /// Panics if the file cannot be written.
    pub fn save(&self, name: &str, value: &impl Serialize) {
        let text = serde_json::to_vec(value).expect("JSON");
        fs::write(self.folder.join(name), text).expect("written");
    }

    /// Loads a value that an earlier benchmark phase saved.
    ///
    /// # Panics
    ///
    /// Panics if the file is missing.
    pub fn load<T: DeserializeOwned>(&self, name: &str) -> T {
        let text = fs::read(self.folder.join(name)).expect("an earlier phase saved the file");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// Opens the HSM token through `hsm::Slot`, the same wrapper that the server uses.
    ///
    /// # Panics
    ///
    /// Panics if the token cannot be opened.
    pub async fn slot(&self, workers: usize) -> Slot {
        let pin = self.folder.join("pin");
        let config = match &self.pkcs11 {
            None => TokenConfig::Embedded {
                path: self.folder.join("token"),
                pin: hsm::read_pin(&pin).expect("the PIN"),
            },
            Some((module, token_label)) => TokenConfig::Pkcs11(Pkcs11Config {
                module: module.clone(),
                token_label: token_label.clone(),
                serial: None,
                pin: PinSource::File(pin),
                pin_history_dir: self.folder.clone(),
                rejected_pin_policy: RejectedPinPolicy::NeverRetry,
                accept: [].into(),
            }),
        };
        let slot = Slot::open(config, PoolOptions { workers, ..PoolOptions::default() });
        let slot = slot.expect("the token opens");
        slot.node_keys(NODE).await.expect("the HSM provides the node keys");
        slot
    }

    /// Logs in through PKCS#11 directly, with one session per thread. Returns `None` for the
    /// embedded token, which has no PKCS#11 interface.
    ///
    /// # Panics
    ///
    /// Panics if the login fails.
    pub fn log_in(&self, threads: usize) -> Option<RawToken> {
        let (module, label) = self.pkcs11.as_ref()?;
        let library = Pkcs11::new(module).expect("a PKCS#11 module");
        let arguments = CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK);
        library.initialize(arguments).expect("initialised");
        let slots = library.get_slots_with_token().expect("slots");
        let has_label = |info: cryptoki::slot::TokenInfo| info.label().trim() == label;
        let slot =
            slots.into_iter().find(|slot| library.get_token_info(*slot).is_ok_and(has_label));
        let slot = slot.expect("the token is there");
        let sessions: Vec<Session> =
            (0..threads).map(|_| library.open_rw_session(slot).expect("a session")).collect();
        let pin = fs::read_to_string(self.folder.join("pin")).expect("the PIN");
        sessions[0].login(UserType::User, Some(&AuthPin::from(pin.trim()))).expect("logged in");
        Some(RawToken { library, sessions })
    }
}

/// Creates a KEK in the HSM slot, and returns its canary (a key check value).
///
/// # Panics
///
/// Panics if the HSM fails.
pub async fn put_kek(slot: &Slot, kek: KekId) -> Vec<u8> {
    let enrolment_key =
        slot.node_keys(NODE).await.expect("the HSM provides the node keys").enrolment_spki;
    let generated = slot.generate_kek(kek, vec![enrolment_key]).await.expect("a KEK");
    let share = generated.shares[0].clone();
    slot.import_kek(kek, share, generated.canary.clone()).await.expect("the KEK is imported");
    generated.canary
}

/// Direct access to a PKCS#11 token with one thread per session, without the server's queueing,
/// recovery or async layers.
#[derive(Debug)]
pub struct RawToken {
    library: Pkcs11,
    sessions: Vec<Session>,
}

/// A key wrapped under a KEK, with its AAD.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct WrappedBlob {
    /// The 12-byte IV, the ciphertext and the 16-byte tag.
    pub sealed: Vec<u8>,
    pub aad: Vec<u8>,
}

impl RawToken {
    /// Looks up the PKCS#11 object handle of a KEK.
    ///
    /// # Panics
    ///
    /// Panics unless exactly one object matches.
    pub fn kek(&self, kek: KekId) -> ObjectHandle {
        let template = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::Id(kek.0.to_vec())];
        let handles = self.sessions[0].find_objects(&template).expect("a search");
        let [key] = handles[..] else { panic!("{} keys of that name", handles.len()) };
        key
    }

    /// Looks up the PKCS#11 object handle of the token's only private key.
    ///
    /// # Panics
    ///
    /// Panics unless the token has exactly one private key.
    pub fn private_key(&self) -> ObjectHandle {
        let template = [Attribute::Class(ObjectClass::PRIVATE_KEY)];
        let handles = self.sessions[0].find_objects(&template).expect("a search");
        let [key] = handles[..] else { panic!("{} private keys", handles.len()) };
        key
    }

    /// Repeats `work` in every session for `duration`, after a warm-up of a tenth of that time.
    /// Returns the calls per second.
    ///
    /// # Panics
    ///
    /// Panics if `work` panics.
    pub fn rate_during(self, duration: Duration, work: impl Fn(&Session) + Sync) -> f64 {
        let Self { library, sessions } = self;
        let start = Instant::now() + duration / 10;
        let end = start + duration;
        let repeat = &|session: Session| {
            let mut calls = 0_u32;
            while Instant::now() < end {
                work(&session);
                calls += u32::from((start..end).contains(&Instant::now()));
            }
            calls
        };
        let calls: u32 = std::thread::scope(|threads| {
            let workers: Vec<_> = sessions
                .into_iter()
                .map(|session| threads.spawn(move || repeat(session)))
                .collect();
            workers.into_iter().map(|worker| worker.join().expect("no panic")).sum()
        });
        library.finalize().expect("finalized");
        f64::from(calls) / duration.as_secs_f64()
    }

    /// Runs `work` on all items, split across the sessions, and returns the items per second.
    ///
    /// # Panics
    ///
    /// Panics if `work` panics.
    pub fn rate<T: Sync>(self, items: &[T], work: impl Fn(&Session, &T) + Sync) -> f64 {
        let Self { library, sessions } = self;
        let shares = items.chunks(items.len().div_ceil(sessions.len()));
        let work = &work;
        let started_at = Instant::now();
        let sessions: Vec<Session> = std::thread::scope(|threads| {
            let workers: Vec<_> = sessions
                .into_iter()
                .zip(shares)
                .map(|(session, share)| {
                    threads.spawn(move || {
                        for item in share {
                            work(&session, item);
                        }
                        session
                    })
                })
                .collect();
            workers.into_iter().map(|worker| worker.join().expect("no panic")).collect()
        });
        #[expect(clippy::cast_precision_loss, reason = "a count of blobs is far below 2^52")]
        let rate = items.len() as f64 / started_at.elapsed().as_secs_f64();
        drop(sessions);
        library.finalize().expect("finalized");
        rate
    }
}

/// Unwraps a key with `C_DecryptInit` and `C_Decrypt`.
///
/// # Panics
///
/// Panics unless the result is a 32-byte key.
pub fn open(
    session: &Session,
    kek: ObjectHandle,
    WrappedBlob { sealed, aad }: &WrappedBlob,
) -> Vec<u8> {
    let (iv, ciphertext) = sealed.split_at(IV_BYTES);
    let mut iv = iv.to_vec();
    let parameters = GcmParams::new(&mut iv, aad, 128.into()).expect("parameters");
    let opened = session.decrypt(&Mechanism::AesGcm(parameters), kek, ciphertext);
    let opened = opened.expect("the key unwraps");
    assert_eq!(opened.len(), 32);
    opened
}

/// Wraps a key with `C_EncryptInit` and `C_Encrypt`. The IV is derived from `number`, which must be
/// unique.
///
/// # Panics
///
/// Panics if the encryption fails.
pub fn seal(session: &Session, kek: ObjectHandle, number: u64, key: &[u8], aad: &[u8]) -> Vec<u8> {
    let mut iv = [&[0; 4], &number.to_be_bytes()[..]].concat();
    let parameters = GcmParams::new(&mut iv, aad, 128.into()).expect("parameters");
    let sealed = session.encrypt(&Mechanism::AesGcm(parameters), kek, key);
    sealed.expect("the key is wrapped")
}
