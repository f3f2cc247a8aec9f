//! Connects the certificate service to the key service and the access service.

use std::sync::Arc;

use access_service::certificate_requesters;
use certificate_service::{CaAccess, CaKeyVersion, CaKeys, CertificateService};
use crypto::x509::Chain;
use futures_util::future::BoxFuture;
use key_service::KeyService;
use model::{CreateMachine, RoleHolder};
use model_types::{KeyName, MachineId, Name, Scope, Version};
use pipeline::{AuthorizationContext, Error, Pipeline};
use tokio::time::Instant;

/// Creates a certificate service that signs with the keys of `keys`.
pub fn new_certificate_service(pipeline: &Pipeline, keys: &KeyService) -> CertificateService {
    let unwrapper = keys.unwrapper().clone();
    CertificateService::new(pipeline, unwrapper, Arc::new(Keys(keys.clone())), Arc::new(Access))
}

#[derive(Debug)]
struct Keys(KeyService);

#[derive(Debug)]
struct Access;

impl CaKeys for Keys {
    fn issuing_version(
        &self,
        authz: &AuthorizationContext<'_>,
        key: &KeyName,
    ) -> Result<CaKeyVersion, Error> {
        KeyService::issuing_version(authz, key).map(|(key, stored)| CaKeyVersion { key, stored })
    }

    fn certified_version(
        &self,
        authz: &AuthorizationContext<'_>,
        key: &KeyName,
        chain: Chain,
    ) -> Result<(Version, Chain), Error> {
        KeyService::certified_version(authz, key, chain)
    }

    fn unwrap<'a>(
        &'a self,
        CaKeyVersion { key, stored }: &'a CaKeyVersion,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Arc<crypto::key::Key>, Error>> {
        Box::pin(self.0.ca_material(Arc::clone(key), stored.clone(), deadline))
    }
}

impl CaAccess for Access {
    fn parse_requester(
        &self,
        authz: &AuthorizationContext<'_>,
        text: &str,
    ) -> Result<RoleHolder, Error> {
        certificate_requesters::parse(authz, text)
    }

    fn check_escalation(
        &self,
        authz: &AuthorizationContext<'_>,
        holders: &[RoleHolder],
        scope: &Scope,
    ) -> Result<(), Error> {
        certificate_requesters::check_escalation(authz, holders, scope)
    }

    fn new_machine(
        &self,
        authz: &AuthorizationContext<'_>,
        id: MachineId,
        name: Name,
        scope: &Scope,
    ) -> Result<CreateMachine, Error> {
        certificate_requesters::new_machine(authz, id, name, scope)
    }
}
