//! Makes and verifies message authentication codes.

use crypto::key::Key;
use model_types::limits::MESSAGE_MAX;
use model_types::{Algorithm, HashFunction, KeyUse, Version};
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
    /// Uses this hash function and the version's HMAC key, which any key has in Vault's API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transit_hash: Option<HashFunction>,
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
    /// Uses this hash function and the version's HMAC key, which any key has in Vault's API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transit_hash: Option<HashFunction>,
}

impl OperationItem for MacItem {
    fn key_use(&self) -> KeyUse {
        match (self.transit_hash, self.algorithm) {
            (Some(_), _) => KeyUse::TransitMac,
            (None, Some(_)) => KeyUse::RawMac,
            (None, None) => KeyUse::Mac,
        }
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), MESSAGE_MAX)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        if let Some(hash) = self.transit_hash {
            return transit_mac(key, hash, &self.message).map(OperationOutput::public);
        }
        let mac = self
            .algorithm
            .map_or_else(|| key.mac(&self.message), |it| key.mac_as(it, &self.message));
        mac.map(OperationOutput::public).map_err(check::crypto_error)
    }
}

impl OperationItem for VerifyMacItem {
    fn key_use(&self) -> KeyUse {
        match (self.transit_hash, self.algorithm) {
            (Some(_), _) => KeyUse::TransitVerifyMac,
            (None, Some(_)) => KeyUse::RawVerifyMac,
            (None, None) => KeyUse::VerifyMac,
        }
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), MESSAGE_MAX)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let Self { message, mac, algorithm, .. } = self;
        if let Some(hash) = self.transit_hash {
            return Ok(OperationOutput::verdict(crypto::digest::equal(
                &transit_mac(key, hash, message)?,
                mac,
            )));
        }
        Ok(OperationOutput::verdict(match algorithm {
            None => key.verify_mac(message, mac),
            Some(algorithm) => {
                key.mac_as(*algorithm, message).is_ok_and(|it| crypto::digest::equal(&it, mac))
            }
        }))
    }
}

fn transit_mac(key: &Key, hash: HashFunction, message: &[u8]) -> Result<Vec<u8>, Error> {
    crypto::evp::hmac(hash, &transit_mac_key(key)?, message).map_err(check::crypto_error)
}

pub(super) fn transit_mac_key(key: &Key) -> Result<crypto::SecretBytes, Error> {
    key.transit_mac_key()
        .ok_or_else(|| Error::UnsupportedForKey("this key version has no HMAC key".into()))
}
