//! Test tokens for other crates: an in-memory token, and an embedded token that can be unplugged.
//!
//! A marker file next to the token simulates unplugging, so a test needs only the token's path.
//! While the marker exists, every call and recovery fails as it would on a missing device.

mod memory;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crypto::{Sealed, SecretBytes};
use secrecy::SecretString;

pub use self::memory::in_memory;
use crate::config::Options;
use crate::contract::{Hsm, RecoveryStep, Session};
use crate::embedded;
use crate::error::OpenError;
use crate::fault::Fault;
use crate::info::Info;
use crate::keys::{KekId, MadeEpoch, NodeKeys};
use crate::slot::Slot;

/// Opens an embedded token that tests can unplug.
pub fn open(path: PathBuf, pin: &SecretString, options: Options) -> Result<Slot, OpenError> {
    let present = Present(out(&path));
    let token = embedded::Token::open(path, pin)?;
    Ok(Slot::of(Arc::new(Removable { token, present }), options))
}

/// Simulates unplugging the token at this path.
pub fn pull(token: &Path) -> io::Result<()> {
    fs::write(out(token), [])
}

/// Simulates plugging the token back in.
pub fn put_back(token: &Path) -> io::Result<()> {
    fs::remove_file(out(token))
}

fn out(token: &Path) -> PathBuf {
    token.with_extension("out")
}

#[derive(Clone)]
struct Present(PathBuf);

impl Present {
    fn check(&self) -> Result<(), Fault> {
        if self.0.exists() { Err(Fault::Device("the token is out".to_owned())) } else { Ok(()) }
    }
}

struct Removable {
    token: embedded::Token,
    present: Present,
}

impl Hsm for Removable {
    fn info(&self) -> Info {
        self.token.info()
    }

    fn session(&self) -> Result<Box<dyn Session>, Fault> {
        self.present.check()?;
        Ok(Box::new(RemovableSession {
            session: self.token.session()?,
            present: self.present.clone(),
        }))
    }

    fn recover(&self, step: RecoveryStep, seen: u64) -> Result<(), Fault> {
        self.present.check()?;
        self.token.recover(step, seen)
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
    present: Present,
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

    fn make_epoch(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<MadeEpoch, Fault> {
        self.session()?.make_epoch(kek, recipients)
    }

    fn accept_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        self.session()?.accept_share(name, kek, share, canary)
    }

    fn holds(&mut self, kek: KekId) -> Result<bool, Fault> {
        self.session()?.holds(kek)
    }

    fn forget(&mut self, kek: KekId) -> Result<(), Fault> {
        self.session()?.forget(kek)
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<Sealed, Fault> {
        self.session()?.wrap(kek, key, aad)
    }

    fn unwrap(&mut self, kek: KekId, sealed: &Sealed, aad: &[u8]) -> Result<SecretBytes, Fault> {
        self.session()?.unwrap(kek, sealed, aad)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        self.session()?.random(length)
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        self.session()?.has_identity(name)
    }
}
