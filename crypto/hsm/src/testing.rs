//! Test tokens for other crates: an in-memory token, and an embedded token that can be unplugged
//! or return wrong results.
//!
//! A marker file next to the token simulates unplugging, so a test needs only the token's path.
//! While the marker exists, every call and recovery fails as it would on a missing device.

mod enrolment_keys;
mod memory;
mod wrong_results;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crypto::{GcmCiphertext, SecretBytes};
use secrecy::SecretString;

pub use self::memory::in_memory;
pub use self::wrong_results::{Corruption, WrongResults, wrong_results};
use crate::config::PoolOptions;
use crate::contract::{Hsm, RecoveryStep, Session};
use crate::embedded;
use crate::error::{HsmError, OpenError};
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
    let wrong = wrong_results(&path);
    let token = embedded::EmbeddedToken::open(path, pin)?;
    token
        .ensure_node_keys(node, enrolment_keys::next_key)
        .map_err(|fault| OpenError::Unusable { reason: fault.into_error().to_string() })?;
    Ok(Slot::from_token(Arc::new(RemovableToken { token, present, wrong }), options))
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
    wrong: WrongResults,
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
            wrong: self.wrong.clone(),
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
    wrong: WrongResults,
}

impl RemovableSession {
    fn session(&mut self) -> Result<&mut dyn Session, Fault> {
        self.present.check()?;
        Ok(&mut *self.session)
    }

    /// Simulates a share that unwraps to a wrong KEK, which fails the token's check of the canary.
    fn unwrap_share(&self) -> Result<(), HsmError> {
        let wrong = HsmError::BadShare("it does not decrypt the canary".to_owned());
        if self.wrong.is_due() { Err(wrong) } else { Ok(()) }
    }
}

impl Session for RemovableSession {
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault> {
        self.session()?.node_keys(name)
    }

    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let mut signature = self.session()?.sign(name, message)?;
        self.wrong.corrupt_once(&mut signature);
        Ok(signature)
    }

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        let mut generated = self.session()?.generate_kek(kek, recipients)?;
        for (position, share) in generated.shares.iter_mut().enumerate() {
            self.wrong.corrupt_share(position, share);
        }
        self.wrong.corrupt_once(&mut generated.canary);
        Ok(generated)
    }

    fn check_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        self.unwrap_share()?;
        self.session()?.check_share(name, kek, share, canary)
    }

    fn import_kek(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        self.unwrap_share()?;
        self.wrong.delay_import();
        self.session()?.import_kek(name, kek, share, canary)
    }

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault> {
        self.session()?.has_kek(kek)
    }

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault> {
        self.session()?.destroy_kek(kek)
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        let mut sealed = self.session()?.wrap(kek, key, aad)?;
        self.wrong.corrupt_wrapped(&mut sealed.ciphertext);
        Ok(sealed)
    }

    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        let key = self.session()?.unwrap(kek, sealed, aad)?;
        self.wrong.corrupt_unwrapped(kek, aad, &key)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        self.session()?.random(length)
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        self.session()?.has_identity(name)
    }
}
