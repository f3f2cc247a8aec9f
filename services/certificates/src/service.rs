//! The certificate service type, and the lookups that its operations share.

use std::sync::Arc;

use audit_search::AuditLogView;
use model::{CertificateAuthority, Key, Records, view};
use model_types::{KeyId, Name, Namespace, Version};
use pipeline::{CallerRequests, CryptoOperations, Error, LocalState, Pipeline, SystemChanges};
use wrapping::Unwrapper;

use crate::acme::nonce::UsedNonces;
use crate::dependencies::{CaAccess, CaKeyVersion, CaKeys};
use crate::lists::ListCache;

/// Manages CAs, and issues and revokes certificates. Clones share the same caches.
#[derive(Clone, Debug)]
pub struct CertificateService {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) operations: CryptoOperations,
    pub(crate) system: SystemChanges,
    pub(crate) unwrapper: Unwrapper,
    pub(crate) keys: Arc<dyn CaKeys>,
    pub(crate) access: Arc<dyn CaAccess>,
    pub(crate) lists: Arc<ListCache>,
    pub(crate) nonces: Arc<UsedNonces>,
    pub(crate) audit_log: Option<AuditLogView>,
    list_base_url: Option<Arc<str>>,
}

impl CertificateService {
    pub fn new(
        pipeline: &Pipeline,
        unwrapper: Unwrapper,
        keys: Arc<dyn CaKeys>,
        access: Arc<dyn CaAccess>,
    ) -> Self {
        Self {
            local: pipeline.local.clone(),
            requests: pipeline.requests.clone(),
            operations: pipeline.operations.clone(),
            system: pipeline.system.clone(),
            unwrapper,
            keys,
            access,
            lists: Arc::default(),
            nonces: Arc::default(),
            audit_log: None,
            list_base_url: None,
        }
    }

    /// Sets the scheme and host of the revocation lists that new certificates point to.
    #[must_use]
    pub fn with_list_base_url(self, url: &str) -> Self {
        Self { list_base_url: Some(url.into()), ..self }
    }

    /// Lets revocations look up a certificate in this node's copy of the audit log.
    #[must_use]
    pub fn with_audit_log(self, audit_log: AuditLogView) -> Self {
        Self { audit_log: Some(audit_log), ..self }
    }

    pub fn list_base_url(&self) -> Option<&str> {
        self.list_base_url.as_deref()
    }

    pub(crate) fn list_url(&self, ca: &CertificateAuthority, version: Version) -> Option<String> {
        let base = self.list_base_url.as_ref()?;
        let CertificateAuthority { namespace, name, .. } = ca;
        let prefix = if *namespace == Namespace::DEFAULT {
            String::new()
        } else {
            format!("/namespaces/{namespace}")
        };
        Some(format!("{base}/v1{prefix}/cas/{name}/versions/{version}/crl"))
    }
}

pub(crate) fn load_ca(
    records: &dyn Records,
    namespace: &Namespace,
    name: &Name,
) -> Result<CertificateAuthority, Error> {
    view::ca(records, namespace, name)?
        .ok_or_else(|| Error::NotFound(format!("the CA {name}").into()))
}

pub(crate) fn load_ca_key(records: &dyn Records, id: KeyId) -> Result<Key, Error> {
    view::key_by_id(records, id)?.ok_or_else(|| Error::Internal("a CA has no key".into()))
}

/// Fails while a version of a CA's key waits for a backup. Others must not trust its certificate or
/// sign its request before that.
pub(crate) fn check_backed_up(
    records: &dyn Records,
    key: KeyId,
    version: Version,
) -> Result<(), Error> {
    Ok(view::version(records, key, version)?.map_or(Ok(()), |stored| stored.check_backed_up())?)
}

/// Returns a version of a CA's key for work that has no caller, such as signing a CRL. Returns
/// `None` if the key or the version is disabled. A compromised key still signs the list that revokes
/// its certificates.
pub(crate) fn enabled_version(
    records: &dyn Records,
    (id, version): (KeyId, Version),
) -> Result<Option<CaKeyVersion>, Error> {
    let key = load_ca_key(records, id)?;
    let works = |state: model::KeyState| {
        state.kind().rule(model_types::Operation::Process) != model_types::StateRule::Denied
    };
    let stored = view::version(records, id, version)?
        .filter(|stored| works(key.state) && works(stored.state));
    let Some(stored) = stored else { return Ok(None) };
    stored.check_backed_up()?;
    Ok(Some(CaKeyVersion { key: Arc::new(key), stored }))
}

pub(crate) fn parse_name(field: &str, text: &str) -> Result<Name, Error> {
    Name::new(text).map_err(|reason| Error::invalid_field(field, format!("`{field}` {reason}")))
}
