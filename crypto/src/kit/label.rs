//! A recovery kit's public metadata, and the errors from reconstructing a kit.

use std::fmt;

use crate::CryptoError;

/// The maximum number of Shamir shares into which a recovery kit's private key can be split.
pub const SHARES_MAX: u8 = 64;

/// Why a recovery kit cannot be reconstructed or used.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum KitError {
    #[error("it is not a recovery kit share: {0}")]
    Malformed(String),
    #[error("it is a share of format {found}, this program reads format 1")]
    Format { found: String },
    #[error("the share does not match its checksum: a character was changed or lost")]
    Damaged,
    #[error("the shares are of different kits: {expected} and {found}")]
    Mixed { expected: String, found: String },
    #[error("two different files both claim to be share {0} of the kit")]
    ConflictingShares(u8),
    #[error("{found} of the kit's shares were given, {needed} are needed")]
    TooFew { needed: u8, found: usize },
    #[error("the shares do not decrypt the kit's key, although each has a valid checksum")]
    DecryptionFailed,
    #[error("the kit's key cannot unwrap the escrowed KEK")]
    WrongKit,
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

/// The public metadata of a recovery kit. The file of every Shamir share contains a copy.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KitLabel {
    pub id: [u8; 16],
    pub name: String,
    pub threshold: u8,
    pub shares: u8,
}

impl KitLabel {
    /// Returns the AAD for encrypting a recovery kit's private key. It omits the kit's name, which
    /// is only informational and is protected only by each share file's checksum.
    pub(super) fn aad(&self) -> Vec<u8> {
        [&b"strongroom.kit.v1\0"[..], &self.id, &[self.threshold, self.shares]].concat()
    }
}

impl fmt::Display for KitLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} ({}, {} of {})",
            self.name,
            hex::encode(self.id),
            self.threshold,
            self.shares
        )
    }
}
