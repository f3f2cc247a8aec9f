//! Finds the names that requests need, for protocols whose clients send only ids.
//!
//! The results grant nothing, and must not reach the client: the leader authorizes the request that
//! is built from them. It also checks that each key that was found still has its name.

use model::{Key, view};
use model_types::{Algorithm, KeyId, KeyName, Namespace, Purpose, Time, Version};
use pipeline::{Credential, Error, ResolvedKey, View};
use tokio::time::Instant;

use super::catch_up::CatchUpOutcome;
use crate::admission::AdmittedRequest;
use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::node::Node;
use crate::services::Services;

/// The immutable properties of a key that decide which request to send for it.
#[derive(Clone, Debug)]
pub struct KeyReference {
    pub id: KeyId,
    pub name: KeyName,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    /// How a KMIP client described the key. Set only if its material has several encodings.
    pub description: Option<model::KmipDescription>,
}

impl<N: Node> Dispatcher<N> {
    /// Returns the present name of the key with this id in the request's namespace.
    pub async fn find_key_name(
        &self,
        request: &AdmittedRequest,
        id: KeyId,
    ) -> Result<Option<KeyName>, GatewayError> {
        Ok(self.find_key_by_id(request, id).await?.map(|key| key.name))
    }

    /// Finds a key of the request's namespace by its id. Only its immutable properties are certain to be current.
    pub async fn find_key_by_id(
        &self,
        request: &AdmittedRequest,
        id: KeyId,
    ) -> Result<Option<Key>, GatewayError> {
        let find = || {
            let key = self.node().key_by_id(id)?;
            Ok::<_, Error>(key.filter(|key| key.id == id && key.namespace == request.namespace))
        };
        self.resolve_key(request, &find).await
    }

    /// Finds a key in this node's state, and adds it to the keys that the leader checks.
    pub(super) async fn resolve_key(
        &self,
        request: &AdmittedRequest,
        find: &(dyn Fn() -> Result<Option<Key>, Error> + Sync),
    ) -> Result<Option<Key>, GatewayError> {
        let mut found = find()?;
        // A missing key may have just been created, and a released name may have just been taken.
        if found.as_ref().is_none_or(Key::is_name_released) {
            self.wait_until_current(request).await?;
            found = find()?;
        }
        Ok(found.inspect(|key| request.add_resolved_key(ResolvedKey::new(key))))
    }

    /// Waits until this node has every change that was acknowledged before now.
    pub async fn wait_until_current(&self, request: &AdmittedRequest) -> Result<(), GatewayError> {
        let outcome = Box::pin(self.catch_up(Instant::now(), request.deadline)).await?;
        if outcome == CatchUpOutcome::Current {
            Ok(())
        } else {
            Err(super::retry::NO_LEADER.into())
        }
    }
}

impl Dispatcher<Services> {
    /// Returns the namespace that the request's client certificate is registered in, or the default
    /// namespace if it is not registered.
    pub async fn certificate_namespace(
        &self,
        request: &AdmittedRequest,
    ) -> Result<Namespace, GatewayError> {
        let Credential::KmipCertificate { fingerprint } = request.credential.to_verifiable() else {
            return Ok(Namespace::default());
        };
        let find = |view: &View<'_>| {
            Ok(view::client_certificate(view, &fingerprint)?.map(|it| it.namespace))
        };
        Ok(self.find(request, find).await?.unwrap_or_default())
    }

    /// Finds a key of the request's namespace by its id.
    pub async fn find_key(
        &self,
        request: &AdmittedRequest,
        id: KeyId,
    ) -> Result<Option<KeyReference>, GatewayError> {
        let key = self.find_key_by_id(request, id).await?;
        let Some(Key { name, algorithm, purpose, .. }) = key else { return Ok(None) };
        let has_formats = algorithm.has_public_key() || algorithm == Algorithm::Opaque;
        let stored =
            has_formats.then(|| self.node().local.read(|view| view::key_attributes(view, id)));
        let stored = stored.transpose().map_err(Error::from)?;
        let description = stored.and_then(|it| Some(it.kmip?.description));
        Ok(Some(KeyReference { id, name, algorithm, purpose, description }))
    }

    /// Finds a key of the request's namespace by its name. Only its immutable properties are
    /// certain to be current. The others may explain an error once the leader has authorized the caller.
    pub async fn find_named_key(
        &self,
        request: &AdmittedRequest,
        name: &KeyName,
    ) -> Result<Option<Key>, GatewayError> {
        let find =
            || Ok(self.node().local.read(|view| view::key(view, &request.namespace, name))?);
        self.resolve_key(request, &find).await
    }

    /// Finds when a version was created, for a response that the leader has authorized.
    pub async fn find_creation_time(
        &self,
        request: &AdmittedRequest,
        key: KeyId,
        version: Version,
    ) -> Result<Option<Time>, GatewayError> {
        self.find(request, |view| Ok(view::version(view, key, version)?.map(|it| it.created_at)))
            .await
    }

    /// Reads this node's state. A record is reported as missing only after this node has caught up
    /// with the leader, because it may have just been created.
    pub(super) async fn find<T>(
        &self,
        request: &AdmittedRequest,
        read: impl Fn(&View<'_>) -> Result<Option<T>, Error>,
    ) -> Result<Option<T>, GatewayError> {
        let local = &self.node().local;
        if let Some(found) = local.read(&read)? {
            return Ok(Some(found));
        }
        self.wait_until_current(request).await?;
        Ok(local.read(&read)?)
    }
}
