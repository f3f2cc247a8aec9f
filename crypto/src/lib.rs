//! Strongroom's cryptographic algorithms, data formats and secret types.
//!
//! This crate deliberately has no access to the network, the file system, the cluster or the HSM.

pub mod admission;
pub mod backup;
pub mod between_members;
pub mod canary;
mod cipher;
pub mod derived;
pub mod digest;
mod encoding;
pub mod envelope;
pub mod evp;
pub mod kdf;
pub mod kek_wrap;
pub mod key;
pub mod kit;
mod locked_memory;
pub mod note;
mod random;
pub mod raw_aes;
pub mod seal;
pub mod secret;
pub mod shared_secret;
pub mod sign;
pub mod signed;
pub mod sigv4;
pub mod stack;
pub mod tag;
pub mod wrapped;
pub mod x509;
pub mod xks;

pub use cipher::gcm::{Aes256Gcm16, GcmCiphertext};
pub use digest::sha256;
pub use envelope::{Header, Suite, decrypt, encrypt};
pub use locked_memory::LockedMemory;
pub use random::random;
pub use secret::SecretBytes;

/// Decryption or verification failed, for example because of a wrong key, wrong AAD or corrupt
/// data.
///
/// The error carries no detail, so an attacker cannot learn which check failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cryptographic failure")]
pub struct CryptographicFailure;

/// An error while generating, encrypting or signing. It never depends on secret data, so it is safe
/// to report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CryptoError {
    #[error("the key has {got} bytes, expected {expected}")]
    KeyLength { expected: usize, got: usize },
    #[error("{what} has {got} bytes, at most {max} fit")]
    TooLong { what: &'static str, got: usize, max: usize },
    #[error("{0} is malformed")]
    Malformed(&'static str),
    #[error("a key of {algorithm} cannot {operation}")]
    Unsupported { algorithm: model_types::Algorithm, operation: &'static str },
    #[error("the cryptographic library failed to {0}")]
    Library(&'static str),
    #[error("the operating system's random number generator failed: {0}")]
    Random(#[from] getrandom::Error),
}
