//! Reads keys in the formats of other programs, and converts them to what `Key::import` takes.
//!
//! Only the command line uses this. The cluster itself accepts one format for each algorithm.

mod asn1;
mod decoded;
mod json;
mod openssh;
mod vault_backup;

use model_types::Algorithm;
use zeroize::Zeroizing;

pub use self::asn1::from_der;
pub use self::decoded::{DecodedKey, KeyFileError, KeyUsage};
pub use self::json::from_jwk;
pub use self::openssh::from_openssh;
pub use self::vault_backup::{VaultBackup, VaultBackupError, VaultVersion};
use super::ecdsa::Curve;

/// The prefix of an age private key.
pub const AGE_PREFIX: &str = "AGE-SECRET-KEY-";

/// Decodes an age identity into its private key. age's hybrid KEM is X-Wing.
pub fn from_age(identity: &str) -> Result<DecodedKey, KeyFileError> {
    let damaged = || KeyFileError::Damaged("age identity");
    let (prefix, seed) = bech32::decode(identity).map_err(|_| damaged())?;
    let seed = Zeroizing::new(seed);
    let algorithm = match prefix.as_str().strip_prefix(AGE_PREFIX) {
        Some("") => Algorithm::X25519,
        Some("PQ-") => Algorithm::XWing,
        _ => return Err(damaged()),
    };
    DecodedKey::from_seed(algorithm, &seed, None).ok_or_else(damaged)
}

/// Decodes a headerless key: an EC scalar, or an Ed25519 seed followed by its public key, as Go and
/// libsodium store it.
pub fn from_bare(algorithm: Algorithm, bytes: &[u8]) -> Option<DecodedKey> {
    match bytes.split_at_checked(algorithm.material().bytes.into())? {
        (scalar, []) if Curve::for_algorithm(algorithm).is_some() => {
            DecodedKey::from_scalar(algorithm, scalar, None)
        }
        (seed, public) if algorithm == Algorithm::Ed25519 => {
            DecodedKey::from_seed(algorithm, seed, Some(public))
        }
        _ => None,
    }
}
