//! Key agreement, key encapsulation and key derivation.

use crypto::key::Key;
use model_types::limits::{AAD_MAX, DERIVED_BITS_MAX};
use model_types::{KeyUse, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::perform::{Job, Output};
use super::select_versions::{Choice, Usable};
use crate::keys::check;

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AgreeItem {
    /// The peer's public key, either raw or as DER-encoded SPKI.
    pub public_key: Vec<u8>,
    pub version: Option<Version>,
}

#[derive(Debug)]
pub struct EncapsulateItem;

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecapsulateItem {
    pub ciphertext: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeriveItem {
    pub context: Vec<u8>,
    pub bits: u32,
    pub version: Option<Version>,
}

impl Job for AgreeItem {
    fn what(&self) -> KeyUse {
        KeyUse::Agree
    }

    fn choice(&self) -> Choice {
        Choice::of(self.version)
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, _: &Usable, key: &Key) -> Result<Output, Error> {
        key.agree(&self.public_key).map(Output::secret).map_err(|_| {
            Error::invalid_field(
                "public_key",
                format!("`public_key` must be a valid {} public key", key.algorithm()),
            )
        })
    }
}

impl Job for EncapsulateItem {
    fn what(&self) -> KeyUse {
        KeyUse::Encapsulate
    }

    fn choice(&self) -> Choice {
        Choice::default()
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, usable: &Usable, _: &Key) -> Result<Output, Error> {
        let (secret, bytes) = usable.public()?.encapsulate().map_err(check::failed)?;
        Ok(Output { bytes, ..Output::secret(secret) })
    }
}

impl Job for DecapsulateItem {
    fn what(&self) -> KeyUse {
        KeyUse::Decapsulate
    }

    fn choice(&self) -> Choice {
        // Decapsulating with the wrong version yields a different secret, not an error, so versions
        // cannot be tried in turn.
        Choice { accepts_compromised: self.accept_compromised, ..Choice::of(self.version) }
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, _: &Usable, key: &Key) -> Result<Output, Error> {
        key.decapsulate(&self.ciphertext).map(Output::secret).map_err(|_| Error::Cryptographic)
    }
}

impl Job for DeriveItem {
    fn what(&self) -> KeyUse {
        KeyUse::Derive
    }

    fn choice(&self) -> Choice {
        Choice::of(self.version)
    }

    fn bytes(&self) -> usize {
        self.bits.min(DERIVED_BITS_MAX) as usize / 8
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        let bits = self.bits;
        if !(1..=DERIVED_BITS_MAX).contains(&bits) || !bits.is_multiple_of(8) {
            let why = format!(
                "`bits` is {bits}, but must be a multiple of 8 from 8 to {DERIVED_BITS_MAX}"
            );
            return Err(Error::invalid_field("bits", why));
        }
        check::length("context", self.context.len(), AAD_MAX)
    }

    fn run(&self, _: &Usable, key: &Key) -> Result<Output, Error> {
        key.derive(&self.context, self.bytes()).map(Output::secret).map_err(check::failed)
    }
}
