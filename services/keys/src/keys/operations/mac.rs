//! Makes and verifies message authentication codes.

use crypto::key::Key;
use model_types::limits::PLAINTEXT_MAX;
use model_types::{Algorithm, KeyUse, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::perform::{OperationItem, OperationOutput};
use super::select_versions::{UsableVersion, VersionSelector};
use crate::keys::check;

/// One message for which to compute a MAC.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MacItem {
    pub message: Vec<u8>,
    pub version: Option<Version>,
    /// For a raw AES key, the HMAC algorithm to use it with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
}

/// One message and the MAC to verify for it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyMacItem {
    pub message: Vec<u8>,
    pub mac: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
    /// For a raw AES key, the HMAC algorithm to use it with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
}

impl OperationItem for MacItem {
    fn key_use(&self) -> KeyUse {
        if self.algorithm.is_some() { KeyUse::RawMac } else { KeyUse::Mac }
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), PLAINTEXT_MAX)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let mac = self
            .algorithm
            .map_or_else(|| key.mac(&self.message), |it| key.mac_as(it, &self.message));
        mac.map(OperationOutput::public).map_err(check::crypto_error)
    }
}

impl OperationItem for VerifyMacItem {
    fn key_use(&self) -> KeyUse {
        if self.algorithm.is_some() { KeyUse::RawVerifyMac } else { KeyUse::VerifyMac }
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), PLAINTEXT_MAX)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let Self { message, mac, algorithm, .. } = self;
        Ok(OperationOutput::verdict(match algorithm {
            None => key.verify_mac(message, mac),
            Some(algorithm) => {
                key.mac_as(*algorithm, message).is_ok_and(|it| crypto::digest::equal(&it, mac))
            }
        }))
    }
}
