//! Gives the certificate service the keys of CAs.

use std::sync::Arc;

use crypto::x509::Chain;
use model::{Key, KeyVersion};
use model_types::{KeyName, KeyUse, Version};
use pipeline::{AuthorizationContext, Error};

use super::operations::certificates::certified_version;
use super::operations::select_versions::{VersionFinder, load_version};
use super::{KeyService, load_shared_key};

impl KeyService {
    /// The HSM in which this service wraps and unwraps.
    pub fn unwrapper(&self) -> &wrapping::Unwrapper {
        &self.unwrapper
    }

    /// Returns a CA's key and its primary version, if they may issue now. Checks no permission.
    pub fn issuing_version(
        authz: &AuthorizationContext<'_>,
        name: &KeyName,
    ) -> Result<(Arc<Key>, KeyVersion), Error> {
        let key = load_shared_key(authz, name)?;
        VersionFinder::new(authz).check(&key, KeyUse::IssueCertificate)?;
        if !key.traits.is_linked() {
            authz.add_cost(super::operations::cost::of_item(key.algorithm, KeyUse::Sign))?;
        }
        let stored = load_version(authz, &key, key.primary)?;
        Ok((key, stored))
    }

    /// Finds the version of a key that `chain` certifies, and puts its certificate first.
    pub fn certified_version(
        authz: &AuthorizationContext<'_>,
        name: &KeyName,
        chain: Chain,
    ) -> Result<(Version, Chain), Error> {
        let key = load_shared_key(authz, name)?;
        certified_version(authz, &key, chain)
    }
}
