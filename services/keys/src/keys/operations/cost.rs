//! Estimates the processor time of an operation, to decide where it runs and whether it is admitted.
//!
//! The figures are rough. While a queue is busy, the pipeline corrects them by the times that it measures.

use std::time::Duration;

use model_types::{Algorithm, KeyUse};

/// The time to read, unwrap and encode one key version.
pub(crate) const UNWRAP: Duration = Duration::from_micros(50);
/// The time to derive a KMIP object, for which PBKDF2 is slow on purpose.
pub(crate) const DERIVATION: Duration = Duration::from_millis(10);

/// The time to authorize one item with one key version, and to run it.
pub(crate) fn of_item(algorithm: Algorithm, key_use: KeyUse) -> Duration {
    let is_private = matches!(key_use, KeyUse::Sign | KeyUse::Decrypt | KeyUse::Unwrap);
    Duration::from_micros(match (algorithm, is_private) {
        (Algorithm::Rsa2048, true) => 700,
        (Algorithm::Rsa3072, true) => 2_000,
        (Algorithm::Rsa4096, true) => 5_000,
        (Algorithm::MlDsa44 | Algorithm::MlDsa65 | Algorithm::MlDsa87, true) => 1_000,
        (Algorithm::EcdsaP521 | Algorithm::EcdhP521, _) => 600,
        _ if algorithm.has_public_key() => 100,
        _ => 4,
    })
}

/// The time to generate a key pair. Half of the processors generate RSA keys, so that counts double.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other algorithms are cheap")]
pub(crate) fn of_generation(algorithm: Algorithm) -> Duration {
    Duration::from_millis(match algorithm {
        Algorithm::Rsa2048 => 150,
        Algorithm::Rsa3072 => 600,
        Algorithm::Rsa4096 => 2_000,
        _ => 0,
    })
}
