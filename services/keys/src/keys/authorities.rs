//! Certificate authorities (CAs): their keys, issuance, revocation lists and ACME (ADR 57).

pub(super) mod acme;
pub(super) mod issue;
mod lists;
mod manage;
mod profile;
mod revoke;
mod signer;

use std::sync::{Arc, OnceLock};

use model::{CertificateAuthority, Key, Records, view};
use model_types::{KeyId, Name, Namespace, Version};
use pipeline::Error;

use super::KeyService;
use super::operations::select_versions::UsableVersion;

/// What a node keeps in memory for its CAs.
#[derive(Debug, Default)]
pub(super) struct Shared {
    list_base_url: OnceLock<String>,
    lists: lists::ListCache,
    nonces: acme::nonce::UsedNonces,
}

impl KeyService {
    /// Sets the scheme and host of the revocation lists that new certificates point to.
    #[must_use]
    pub fn with_list_base_url(self, url: String) -> Self {
        self.authorities.list_base_url.get_or_init(|| url);
        self
    }

    fn list_url(&self, ca: &CertificateAuthority, version: Version) -> Option<String> {
        let base = self.authorities.list_base_url.get()?;
        let CertificateAuthority { namespace, name, .. } = ca;
        let prefix = if *namespace == Namespace::DEFAULT {
            String::new()
        } else {
            format!("/namespaces/{namespace}")
        };
        Some(format!("{base}/v1{prefix}/cas/{name}/versions/{version}/crl"))
    }
}

fn load_ca(
    records: &dyn Records,
    namespace: &Namespace,
    name: &Name,
) -> Result<CertificateAuthority, Error> {
    view::ca(records, namespace, name)?
        .ok_or_else(|| Error::NotFound(format!("the CA {name}").into()))
}

fn load_ca_key(records: &dyn Records, id: KeyId) -> Result<Key, Error> {
    view::key_by_id(records, id)?.ok_or_else(|| Error::Internal("a CA has no key".into()))
}

/// Fails while a version of a CA's key waits for a backup. Others must not trust its certificate or
/// sign its request before that.
fn check_backed_up(records: &dyn Records, key: KeyId, version: Version) -> Result<(), Error> {
    Ok(view::version(records, key, version)?.map_or(Ok(()), |stored| stored.check_backed_up())?)
}

/// Returns a version of a CA's key for work that has no caller, such as signing a CRL. Returns
/// `None` if the key or the version is disabled. A compromised key still signs the list that revokes
/// its certificates.
fn enabled_version(
    records: &dyn Records,
    (id, version): (KeyId, Version),
) -> Result<Option<UsableVersion>, Error> {
    let key = load_ca_key(records, id)?;
    let works = |state: model::KeyState| {
        state.kind().rule(model_types::Operation::Process) != model_types::StateRule::Denied
    };
    let stored = view::version(records, id, version)?
        .filter(|stored| works(key.state) && works(stored.state));
    stored.map(|stored| UsableVersion::new(Arc::new(key), stored)).transpose()
}
