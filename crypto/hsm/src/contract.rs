//! The contract that every kind of token implements.
//!
//! The signatures do not show all of it. One suite of tests checks these rules on every kind:
//!
//! - A KEK is generated inside a token and leaves it only under RSA-OAEP.
//! - An accepted KEK never leaves again. It can not wrap or unwrap keys; it does AES-GCM only.
//! - The enrolment key unwraps and does nothing else; the identity key signs and does nothing else.
//! - No method returns a private key.

use crypto::wrapped::Suite;
use crypto::{Sealed, SecretBytes};

use crate::fault::Fault;
use crate::info::Info;
use crate::keys::{KekId, MadeEpoch, NodeKeys};

/// A token, logged in.
pub(crate) trait Hsm: Send + Sync {
    fn info(&self) -> Info;

    /// Who chooses the IVs of this token.
    fn suite(&self) -> Suite {
        Suite::GivenIv
    }

    /// Opens a session; it stays in the thread that opened it.
    fn session(&self) -> Result<Box<dyn Session>, Fault>;

    /// Takes a recovery step, unless the token has recovered since `seen`, the generation in which
    /// the attempt failed.
    fn recover(&self, step: RecoveryStep, seen: u64) -> Result<(), Fault>;

    /// Presents a refused PIN once more, at the wish of an operator. Does nothing while it is logged in.
    fn retry_pin(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Grows with each recovery; sessions of an earlier generation can not be used any more.
    fn generation(&self) -> u64;

    /// Reports a successful call, so that the next recovery does not wait for a back-off.
    fn call_succeeded(&self);

    /// Logs out and releases the module. Called once, after the last session is gone.
    fn close(&self);
}

/// One session of one thread.
pub(crate) trait Session {
    /// Finds or generates the two keys of a node. Refuses keys whose attributes are not as
    /// required.
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault>;

    /// ECDSA P-256 over SHA-256 of the message, with the identity key of this name; ASN.1 DER.
    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault>;

    fn make_epoch(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<MadeEpoch, Fault>;

    fn accept_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault>;

    fn holds(&mut self, kek: KekId) -> Result<bool, Fault>;

    fn forget(&mut self, kek: KekId) -> Result<(), Fault>;

    /// AES-256-GCM, with an IV as the token's suite says.
    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<Sealed, Fault>;

    /// AES-256-GCM, with an IV of any suite.
    fn unwrap(&mut self, kek: KekId, sealed: &Sealed, aad: &[u8]) -> Result<SecretBytes, Fault>;

    /// Reads a KEK from the device again where this process keeps a copy, so that the next check
    /// tests the device and not the copy. Does nothing where the device itself encrypts.
    fn refresh(&mut self, _kek: KekId) -> Result<(), Fault> {
        Ok(())
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault>;

    /// Whether the device still has the identity key; never answered from a cache. Tells a token
    /// that was removed from a KEK that is not there.
    fn has_identity(&mut self, name: &str) -> Result<bool, Fault>;
}

/// What is done when an attempt failed, from cheap to disruptive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecoveryStep {
    /// Open another session.
    Reopen,
    /// Log in again.
    Relogin,
    /// Finalize and initialize the module, find the token again, log in.
    Reinitialize,
}
