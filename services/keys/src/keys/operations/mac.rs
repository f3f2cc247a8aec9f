//! Makes and verifies message authentication codes.

use crypto::key::Key;
use model_types::limits::PLAINTEXT_MAX;
use model_types::{KeyUse, Version};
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
}

/// One message and the MAC to verify for it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyMacItem {
    pub message: Vec<u8>,
    pub mac: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

impl OperationItem for MacItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Mac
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
        key.mac(&self.message).map(OperationOutput::public).map_err(check::crypto_error)
    }
}

impl OperationItem for VerifyMacItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::VerifyMac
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
        Ok(OperationOutput::verdict(key.verify_mac(&self.message, &self.mac)))
    }
}
