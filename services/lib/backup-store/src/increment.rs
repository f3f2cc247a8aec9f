//! The file format of an increment.
//!
//! ```text
//! age( "SRINCR01" | 0x01 | the increment in postcard | HMAC-SHA256 of all that precedes it )
//! ```
//!
//! Anyone can encrypt to the recipients, so the HMAC proves that the cluster wrote the file. Its
//! key is a record in the full backup.

use std::io::{self, Write};

use aws_lc_rs::hmac;
use crypto::backup::{EncryptingWriter, Recipient};
use model::IncrementSecret;
use model_types::{ClusterId, NodeId, Time};
use raft_store::backup::StateDelta;
use serde::{Deserialize, Serialize};

use crate::names::{IncrementName, shorten};

const MAGIC: &[u8; 8] = b"SRINCR01";

/// The records that changed since a full backup or another increment.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Increment {
    pub cluster: ClusterId,
    /// The hash of the previous increment, or the [`base_hash`] of the full backup.
    pub previous: [u8; 32],
    pub writer: NodeId,
    /// The replicated clock after the last change.
    pub at: Time,
    pub delta: StateDelta,
}

/// An increment that is ready to be stored.
#[derive(Clone, Debug)]
pub struct EncryptedIncrement {
    /// The file's name within the subfolder of its chain.
    pub name: IncrementName,
    /// The SHA-256 hash of the decrypted file.
    pub hash: [u8; 32],
    pub bytes: Vec<u8>,
}

/// Why a decrypted file is not a valid increment.
#[derive(Debug, Eq, PartialEq, thiserror::Error)]
pub(crate) enum IncrementError {
    #[error(
        "it is forged or from another cluster: the full backup's secret does not authenticate it"
    )]
    NotAuthentic,
    #[error("its format is unknown to this release: use a newer one")]
    UnknownFormat,
}

/// Returns the hash that a chain's first increment names as its predecessor.
pub fn base_hash(index: u64, state_digest: &str) -> [u8; 32] {
    crypto::sha256(&[&index.to_be_bytes(), state_digest.as_bytes()].concat())
}

impl Increment {
    /// Authenticates the increment with `secret`, and encrypts it.
    pub fn encrypt(
        &self,
        secret: &IncrementSecret,
        recipients: &[Recipient],
    ) -> io::Result<EncryptedIncrement> {
        let plaintext = self.authenticate(secret);
        let hash = crypto::sha256(&plaintext);
        let mut encrypting = EncryptingWriter::start(recipients, Vec::new())?;
        encrypting.write_all(&plaintext)?;
        let name = self.name(&hash);
        Ok(EncryptedIncrement { name, hash, bytes: encrypting.finish()? })
    }

    fn authenticate(&self, secret: &IncrementSecret) -> Vec<u8> {
        let mut bytes = [MAGIC.as_slice(), &trust::encode(self)].concat();
        bytes.extend_from_slice(hmac::sign(&hmac_key(secret), &bytes).as_ref());
        bytes
    }

    /// Authenticates and decodes a decrypted file.
    pub(crate) fn verify(file: &[u8], secret: &IncrementSecret) -> Result<Self, IncrementError> {
        let (signed, tag) = file.split_last_chunk::<32>().ok_or(IncrementError::NotAuthentic)?;
        hmac::verify(&hmac_key(secret), signed, tag).map_err(|_| IncrementError::NotAuthentic)?;
        let decoded = signed.strip_prefix(MAGIC).and_then(|body| trust::decode(body).ok());
        decoded.ok_or(IncrementError::UnknownFormat)
    }

    pub(crate) fn name(&self, hash: &[u8; 32]) -> IncrementName {
        IncrementName {
            index: self.delta.index,
            after: self.delta.after,
            at: self.at,
            previous: shorten(&self.previous),
            hash: shorten(hash),
        }
    }
}

fn hmac_key(secret: &IncrementSecret) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &secret.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_fixed_and_each_is_authenticated() {
        let records = vec![([1, 2].into(), Some([3].into())), ([4].into(), None)];
        let increment = Increment {
            cluster: ClusterId([0xcc; 16]),
            previous: [0xaa; 32],
            writer: NodeId(2),
            at: Time(100),
            delta: StateDelta { after: 5, index: 6, term: 7, digest: [0xdd; 32], records },
        };
        let secret = IncrementSecret([9; 32]);
        let file = increment.authenticate(&secret);
        let expected = [
            "5352494e4352303101",
            &"cc".repeat(16),
            &"aa".repeat(32),
            "0264050607",
            &"dd".repeat(32),
            "02020102010103010400",
            "f838e45fe8cdadf943d8f65adf9b6271ace9dd78449d81016075797b6b9bb8f3",
        ];
        assert_eq!(hex::encode(&file), expected.concat());
        assert_eq!(Increment::verify(&file, &secret), Ok(increment));

        let rejected = Err(IncrementError::NotAuthentic);
        assert_eq!(Increment::verify(&file, &IncrementSecret([8; 32])), rejected);
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!(Increment::verify(&changed, &secret), rejected, "byte {at}");
            assert_eq!(Increment::verify(&file[..at], &secret), rejected, "{at} bytes");
        }
    }
}
