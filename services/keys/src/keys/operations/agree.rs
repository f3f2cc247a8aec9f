//! Key agreement, key encapsulation and key derivation.

use crypto::key::Key;
use model_types::limits::{AAD_MAX, DERIVED_BITS_MAX};
use model_types::{KeyUse, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::perform::{OperationItem, OperationOutput};
use super::select_versions::{UsableVersion, VersionSelector};
use crate::keys::check;

/// The input of a Diffie-Hellman key agreement.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AgreeItem {
    /// The peer's public key, either raw or as DER-encoded SPKI.
    pub public_key: Vec<u8>,
    pub version: Option<Version>,
}

/// A request to generate and encapsulate a shared secret with the key's primary version.
#[derive(Debug)]
pub struct EncapsulateItem;

/// A KEM ciphertext from which to recover the shared secret.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecapsulateItem {
    pub ciphertext: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

/// The context and output length of a key derivation.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeriveItem {
    pub context: Vec<u8>,
    pub bits: u32,
    pub version: Option<Version>,
}

impl OperationItem for AgreeItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Agree
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        key.agree(&self.public_key).map(OperationOutput::secret).map_err(|_| {
            Error::invalid_field(
                "public_key",
                format!("`public_key` must be a valid {} public key", key.algorithm()),
            )
        })
    }
}

impl OperationItem for EncapsulateItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Encapsulate
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::default()
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, usable: &UsableVersion, _: &Key) -> Result<OperationOutput, Error> {
        let (secret, bytes) = usable.public()?.encapsulate().map_err(check::crypto_error)?;
        Ok(OperationOutput { bytes, ..OperationOutput::secret(secret) })
    }
}

impl OperationItem for DecapsulateItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Decapsulate
    }

    fn version_selector(&self) -> VersionSelector {
        // Use exactly one key version. Trying several in turn cannot work, because decapsulating
        // with the wrong version yields a wrong secret instead of an error.
        VersionSelector {
            accepts_compromised: self.accept_compromised,
            ..VersionSelector::exact_or_primary(self.version)
        }
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        key.decapsulate(&self.ciphertext)
            .map(OperationOutput::secret)
            .map_err(|_| Error::Cryptographic)
    }
}

impl OperationItem for DeriveItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Derive
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.bits.min(DERIVED_BITS_MAX) as usize / 8
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        let bits = self.bits;
        if !(1..=DERIVED_BITS_MAX).contains(&bits) || !bits.is_multiple_of(8) {
            let message = format!(
                "`bits` is {bits}, but must be a multiple of 8 from 8 to {DERIVED_BITS_MAX}"
            );
            return Err(Error::invalid_field("bits", message));
        }
        check::length("context", self.context.len(), AAD_MAX)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        key.derive(&self.context, self.bytes())
            .map(OperationOutput::secret)
            .map_err(check::crypto_error)
    }
}
