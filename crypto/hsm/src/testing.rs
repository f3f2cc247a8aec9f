//! Test tokens for other crates: an in-memory token, and an embedded token that can be unplugged.
//!
//! A marker file next to the token simulates unplugging, so a test needs only the token's path.
//! While the marker exists, every call and recovery fails as it would on a missing device.

mod enrolment_keys;
mod memory;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crypto::{GcmCiphertext, SecretBytes};
use secrecy::SecretString;

pub use self::memory::in_memory;
use crate::config::PoolOptions;
use crate::contract::{Hsm, RecoveryStep, Session};
use crate::embedded;
use crate::error::OpenError;
use crate::fault::Fault;
use crate::info::SlotInfo;
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::slot::Slot;

/// Opens an embedded token that tests can unplug, with keys for the node named `node`.
pub fn open(
    path: PathBuf,
    node: &str,
    pin: &SecretString,
    options: PoolOptions,
) -> Result<Slot, OpenError> {
    let present = PresenceCheck(unplugged_marker(&path));
    let token = embedded::EmbeddedToken::open(path, pin)?;
    token
        .ensure_node_keys(node, enrolment_keys::next_key)
        .map_err(|fault| OpenError::Unusable { reason: fault.into_error().to_string() })?;
    Ok(Slot::from_token(Arc::new(RemovableToken { token, present }), options))
}

/// Simulates unplugging the token at this path.
pub fn unplug(token: &Path) -> io::Result<()> {
    fs::write(unplugged_marker(token), [])
}

/// Simulates plugging the token back in.
pub fn replug(token: &Path) -> io::Result<()> {
    fs::remove_file(unplugged_marker(token))
}

fn unplugged_marker(token: &Path) -> PathBuf {
    token.with_extension("out")
}

#[derive(Clone)]
struct PresenceCheck(PathBuf);

impl PresenceCheck {
    fn check(&self) -> Result<(), Fault> {
        if self.0.exists() { Err(Fault::Device("the token is out".to_owned())) } else { Ok(()) }
    }
}

struct RemovableToken {
    token: embedded::EmbeddedToken,
    present: PresenceCheck,
}

impl Hsm for RemovableToken {
    fn info(&self) -> SlotInfo {
        self.token.info()
    }

    fn session(&self) -> Result<Box<dyn Session>, Fault> {
        self.present.check()?;
        Ok(Box::new(RemovableSession {
            session: self.token.session()?,
            present: self.present.clone(),
        }))
    }

    fn recover(&self, step: RecoveryStep, failed_generation: u64) -> Result<(), Fault> {
        self.present.check()?;
        self.token.recover(step, failed_generation)
    }

    fn generation(&self) -> u64 {
        self.token.generation()
    }

    fn call_succeeded(&self) {
        self.token.call_succeeded();
    }

    fn close(&self) {
        self.token.close();
    }
}

struct RemovableSession {
    session: Box<dyn Session>,
    present: PresenceCheck,
}

impl RemovableSession {
    fn session(&mut self) -> Result<&mut dyn Session, Fault> {
        self.present.check()?;
        Ok(&mut *self.session)
    }
}

impl Session for RemovableSession {
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault> {
        self.session()?.node_keys(name)
    }

    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault> {
        self.session()?.sign(name, message)
    }

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        self.session()?.generate_kek(kek, recipients)
    }

    fn import_kek(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        self.session()?.import_kek(name, kek, share, canary)
    }

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault> {
        self.session()?.has_kek(kek)
    }

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault> {
        self.session()?.destroy_kek(kek)
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        self.session()?.wrap(kek, key, aad)
    }

    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        self.session()?.unwrap(kek, sealed, aad)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        self.session()?.random(length)
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        self.session()?.has_identity(name)
    }
}
