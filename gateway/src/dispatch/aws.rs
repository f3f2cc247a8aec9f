//! The lookups that the AWS protocol needs to build a request or to explain an error.
//!
//! As in `lookup`, the results authorize nothing: the leader still authorizes the request.

use cluster_service::Fleet;
use model::{Key, NamespaceState, Principal, view};
use model_types::{KeyId, Namespace, Version};
use pipeline::{Error, ResolvedKey, SignatureFailure, SignedRequest, View};
use tokio::time::Instant;

use crate::admission::AdmittedRequest;
use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::services::Services;

/// The region and the account id that represent a namespace in ARNs.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AwsAccount {
    pub region: String,
    pub id: u64,
}

impl Dispatcher<Services> {
    pub fn aws_account(&self, namespace: &Namespace) -> Result<AwsAccount, GatewayError> {
        let Services { local, access, .. } = self.node();
        Ok(AwsAccount {
            region: local.read(|view| access.aws_region(view))?,
            id: access.aws_account(namespace),
        })
    }

    /// The state of the members that serve clients. Fails if the request's namespace is frozen.
    /// Call this only for an authenticated request, because it polls the other members.
    pub async fn key_store_health(&self, request: &AdmittedRequest) -> Result<Fleet, GatewayError> {
        let Services { local, cluster, .. } = self.node();
        let (caught_up, fleet) =
            futures_util::future::join(self.wait_until_current(request), cluster.overview.fleet())
                .await;
        caught_up?;
        let namespace =
            local.read(|view| view::namespace(view, &request.namespace)).map_err(Error::from)?;
        if namespace.is_some_and(|namespace| namespace.state == NamespaceState::Frozen) {
            return Err(Error::Frozen.into());
        }
        Ok(fleet?)
    }

    /// The id by which AWS clients tell the versions of a key apart.
    pub fn key_material_id(&self, key: KeyId, version: Version) -> String {
        hex::encode(crypto::sha256(
            &[&self.lineage().0[..], &key.0, &version.0.to_be_bytes()].concat(),
        ))
    }

    /// The namespace and the principal of the access key or certificate that a request names.
    pub async fn claimed_identity(
        &self,
        request: &AdmittedRequest,
    ) -> Result<Option<(Namespace, Principal)>, GatewayError> {
        let credential = request.credential.to_verifiable();
        let find = |view: &View<'_>| {
            if let pipeline::Credential::RegisteredCertificate { fingerprint } = &credential {
                return Ok(view::client_certificate(view, fingerprint)?
                    .map(|it| (it.namespace, it.principal)));
            }
            let handle = if let pipeline::Credential::Signed(signed) = &credential {
                signed.handle()
            } else {
                None
            };
            let key = handle.map(|it| view::access_key(view, it)).transpose()?.flatten();
            let Some(key) = key else { return Ok(None) };
            let principal = key.acting_principal(view)?;
            Ok(Some((key.namespace, principal)))
        };
        self.find(request, find).await
    }

    /// Finds the key that has `name` as an alias or as its own name.
    pub async fn find_aliased_key(
        &self,
        request: &AdmittedRequest,
        name: &str,
    ) -> Result<Option<Key>, GatewayError> {
        let local = &self.node().local;
        let namespace = &request.namespace;
        let named = local.read(|view| view::key(view, namespace, name)).map_err(Error::from)?;
        if let Some(key) =
            named.filter(|key| key.state.destroyed_at().is_none() && !key.is_name_released())
        {
            request.add_resolved_key(ResolvedKey::new(&key));
            return Ok(Some(key));
        }
        // An alias can be moved to another key, so a lagging node could resolve it to the wrong
        // one.
        self.wait_until_current(request).await?;
        let find = |view: &View<'_>| {
            let alias = view::alias(view, namespace, name)?;
            view::key(view, namespace, alias.as_ref().map_or(name, |it| &it.key))
        };
        let found = local.read(find).map_err(Error::from)?;
        Ok(found.inspect(|key| request.add_resolved_key(ResolvedKey::new(key))))
    }

    /// Whether the import key `id` of the key `target` can still be used.
    pub async fn has_import_key(
        &self,
        request: &AdmittedRequest,
        target: KeyId,
        id: KeyId,
    ) -> Result<bool, GatewayError> {
        let now = self.node().local.now();
        Ok(self.find(request, |view| Ok(view::import_key(view, target, id, now)?)).await?.is_some())
    }

    /// Explains why the leader rejected a signature. If the checks that need no secret all pass,
    /// the signature itself must be wrong.
    pub async fn explain_signature(&self, signed: &SignedRequest) -> SignatureFailure {
        // Catch up with the leader first, because the access key may have just been revoked.
        drop(self.catch_up(Instant::now(), Instant::now() + self.options.leader_wait).await);
        let Services { local, requests, .. } = self.node();
        match local.read(|view| self.node().check_signed(view, signed)) {
            Ok(Ok(key)) if requests.recognizes(&pipeline::Credential::AccessKey(key.id.into())) => {
                SignatureFailure::Mismatch
            }
            Ok(Err(failure)) => failure,
            Ok(Ok(_)) | Err(_) => SignatureFailure::UnknownCredential,
        }
    }
}
