//! Wraps and unwraps callers' key material in standard formats that other products can read.

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::limits::KEY_MATERIAL_MAX;
use model_types::{Family, KeyUse, Purpose, Scheme, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::perform::{OperationItem, OperationOutput};
use super::select_versions::{UsableVersion, VersionSelector};
use crate::keys::check;

/// A caller's key material to wrap.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct WrapItem {
    #[serde(with = "crypto::between_members")]
    pub material: SecretBytes,
    pub scheme: Option<Scheme>,
}

/// A caller's wrapped key material to unwrap.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UnwrapItem {
    pub wrapped: Vec<u8>,
    pub scheme: Option<Scheme>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

pub(crate) fn scheme_of(key: &model::Key, requested: Option<Scheme>) -> Result<Scheme, Error> {
    check::one_of("scheme", key, key.algorithm.wrapping_schemes(), requested)
}

impl OperationItem for WrapItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Wrap
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::default()
    }

    fn bytes(&self) -> usize {
        self.material.len()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        if self.material.is_empty() {
            return Err(Error::invalid_field("key_material", "`key_material` must not be empty"));
        }
        check::length("key_material", self.material.len(), KEY_MATERIAL_MAX)?;
        scheme_of(key, self.scheme).map(drop)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let scheme = scheme_of(&usable.key, self.scheme)?;
        let wrapped = if usable.key.purpose == Purpose::PublicOnly {
            usable.public()?.wrap(scheme, &[], &self.material)
        } else {
            key.wrap(scheme, &[], &self.material)
        };
        wrapped.map(OperationOutput::public).map_err(check::crypto_error)
    }
}

impl OperationItem for UnwrapItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Unwrap
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        self.wrapped.len()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check::length("wrapped", self.wrapped.len(), 2 * KEY_MATERIAL_MAX)?;
        scheme_of(key, self.scheme).map(drop)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let material = key.algorithm().material();
        let is_hybrid =
            material.family == Family::Rsa && self.wrapped.len() > material.bytes.into();
        let scheme =
            scheme_of(&usable.key, self.scheme.or(is_hybrid.then_some(Scheme::RsaAesKwp)))?;
        key.unwrap(scheme, &[], &self.wrapped)
            .map(OperationOutput::secret)
            .map_err(|_| Error::Cryptographic)
    }
}
