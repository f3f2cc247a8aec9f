//! The formats of locally encrypted data (docs/reference/file-format.md), without any request.
//!
//! Most programs use [`Envelopes`](crate::Envelopes), which also gets the data keys from the cluster.

pub mod envelope;
pub mod file;

use std::{fmt, io};

use zeroize::Zeroizing;

const TAG_BYTES: usize = 16;

/// A 256-bit key that encrypts envelopes or one file. It is erased on drop.
pub struct DataKey(Zeroizing<Vec<u8>>);

impl DataKey {
    pub const BYTES: usize = 32;

    /// Takes the plaintext of a data key, as the cluster returns it.
    pub fn new(bytes: Zeroizing<Vec<u8>>) -> Result<Self, FormatError> {
        if bytes.len() == Self::BYTES { Ok(Self(bytes)) } else { Err(FormatError::DataKeySize) }
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(..)")
    }
}

/// Why data cannot be encrypted or decrypted. A stream returns it inside an [`io::Error`].
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum FormatError {
    #[error("this is not an encrypted file of Strongroom")]
    NotAFile,
    #[error("the file has format {0}, this program reads formats 1 and 2")]
    UnknownFormat(u8),
    #[error("the file is truncated")]
    TruncatedFile,
    #[error("the file does not open: it was changed, or the key is not its key")]
    ModifiedFile,
    #[error("a file must have at most 2^32 chunks, which is 256 TiB")]
    TooManyChunks,
    #[error("the data is truncated or is not an envelope")]
    NotAnEnvelope,
    #[error("the envelope was modified, or was encrypted with another local AAD")]
    ModifiedEnvelope,
    #[error("an envelope's plaintext must be smaller than 2 GiB: use an encrypted file instead")]
    EnvelopeTooLong,
    #[error("the encrypted data key must be smaller than 64 KiB")]
    WrappedKeyTooLong,
    #[error("the data key must have 256 bits")]
    DataKeySize,
    #[error("the operating system's random number generator failed: {0}")]
    Random(getrandom::Error),
}

impl From<FormatError> for io::Error {
    fn from(error: FormatError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns bytes from the operating system, because forked processes share any other generator.
#[expect(clippy::disallowed_methods, reason = "the client does not depend on the `crypto` crate")]
pub(crate) fn random<const N: usize>() -> Result<[u8; N], FormatError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(FormatError::Random)?;
    Ok(bytes)
}
