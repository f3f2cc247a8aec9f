//! An admitted request, as its handler sees it.

use axum::body::Body;
use axum::http::request::Parts;
use gateway::http::HttpBody;
use gateway::listener::ClientInfo;
use gateway::{
    AdmittedRequest, Credential, ErasedRequest, ErasedResponse, Gateway, IncomingRequest,
    RequestOptions, Services, TypedRequest,
};
use model::Key;
use model_types::{KeyName, Time};
use pipeline::Error;

use crate::error::{KeyContext, KeyOperation, VaultError};
use crate::fields::Fields;
use crate::reply::Reply;
use crate::routes::{Location, MatchedRoute};
use crate::server::VaultOptions;

pub(crate) type HandlerResult = Result<Reply, VaultError>;

pub(crate) struct Call<'a> {
    pub(crate) gateway: &'a Gateway<Services>,
    pub(crate) options: &'a VaultOptions,
    pub(crate) client: &'a ClientInfo,
    pub(crate) head: &'a Parts,
    pub(crate) location: &'a Location<'a>,
    pub(crate) matched: &'a MatchedRoute<'a>,
    pub(crate) request: AdmittedRequest,
    pub(crate) fields: Fields<'a>,
}

/// The key that a request's path names.
pub(crate) struct NamedKey {
    pub(crate) name: KeyName,
    /// This node's copy. It shapes the request to the leader, and must not reach an unauthorized caller.
    pub(crate) key: Option<Key>,
}

/// Whether the leader executes a request or only validates it.
#[derive(Clone, Copy)]
pub(crate) enum Mode {
    Execute,
    /// Only validates it, because the client's real request follows.
    DryRun,
    /// Only validates it, because the client gets an error in any case.
    PermissionCheck,
}

impl Call<'_> {
    pub(crate) async fn dispatch<R: TypedRequest<Services>>(
        &self,
        typed: &R,
    ) -> Result<R::Response, VaultError> {
        Ok(self.gateway.dispatcher().dispatch(&self.request, typed).await?)
    }

    /// Dispatches a further request of the same client, with its own id and audit record.
    pub(crate) async fn dispatch_separately<R: TypedRequest<Services>>(
        &self,
        credential: &Credential,
        mode: Mode,
        typed: &R,
    ) -> Result<R::Response, VaultError> {
        Ok(self.admit_and_dispatch(credential, mode, typed.erase()).await?.downcast())
    }

    async fn admit_and_dispatch(
        &self,
        credential: &Credential,
        mode: Mode,
        body: ErasedRequest<'_, Services>,
    ) -> Result<ErasedResponse, VaultError> {
        let ids = self.gateway.request_ids(Some(self.request.id.as_bytes()));
        let incoming = IncomingRequest {
            protocol: gateway::Protocol::Vault,
            action: body.action(),
            ids: &ids,
            client: self.client,
            credential: Ok(credential.clone()),
        };
        let handle = async |screened: gateway::ScreenedRequest| {
            let (request, _) = screened
                .admit(self.gateway, HttpBody::new(self.head, Body::empty()), usize::MAX)
                .await?;
            let options = RequestOptions {
                namespace: self.request.namespace.clone(),
                ..RequestOptions::default()
            };
            let mut request = request.with_options(options);
            request.set_resolved_keys(self.request.resolved_keys());
            match mode {
                Mode::Execute => {}
                Mode::DryRun => request.set_dry_run(),
                Mode::PermissionCheck => request.set_permission_check(),
            }
            Ok(self.gateway.dispatcher().dispatch_erased(&request, body).await?)
        };
        Box::pin(self.gateway.serve(incoming, handle)).await.result
    }

    /// Returns `text` as the error if the caller may make the request, and otherwise the reason why not.
    pub(crate) async fn reject_if_authorized<R: TypedRequest<Services>>(
        &self,
        typed: &R,
        text: &str,
    ) -> VaultError {
        match self.dispatch_separately(&self.request.credential, Mode::PermissionCheck, typed).await
        {
            Err(error) if error.service() != Some(&Error::DryRun) => error,
            Ok(_) | Err(_) => VaultError::rejected(text),
        }
    }

    pub(crate) fn now(&self) -> Time {
        self.gateway.now()
    }

    pub(crate) fn parameter(&self, position: usize) -> Option<&str> {
        self.matched.parameters.get(position).copied()
    }

    pub(crate) fn query(&self, name: &str) -> Option<String> {
        query(self.head, name)
    }

    pub(crate) fn key_name(&self) -> Result<KeyName, VaultError> {
        KeyName::new(self.matched.key_name().unwrap_or_default()).map_err(|error| {
            if self.matched.route.verb == crate::routes::Verb::Read {
                VaultError::absent()
            } else {
                VaultError::invalid(error.to_string())
            }
        })
    }

    pub(crate) async fn named_key(&self) -> Result<NamedKey, VaultError> {
        let name = self.key_name()?;
        // A request has only one key, so this lookup replaces any earlier one.
        self.request.set_resolved_keys(Vec::new());
        let key = self.gateway.dispatcher().find_named_key(&self.request, &name).await?;
        Ok(NamedKey { name, key })
    }
}

impl NamedKey {
    pub(crate) fn context(&self, operation: KeyOperation) -> KeyContext<'_> {
        KeyContext { operation, name: &self.name, key: self.key.as_ref(), version: None }
    }

    /// Reads the field `context`. Vault ignores it unless the key is derived.
    pub(crate) fn derivation_context(&self, fields: &Fields<'_>) -> Result<Vec<u8>, VaultError> {
        let context = fields.bytes("context")?;
        Ok(if self.key.as_ref().is_some_and(|key| key.traits.is_derived()) {
            context
        } else {
            Vec::new()
        })
    }
}

pub(crate) fn query(head: &Parts, name: &str) -> Option<String> {
    let pairs: Vec<(String, String)> = serde_urlencoded::from_str(head.uri.query()?).ok()?;
    pairs.into_iter().find(|(key, _)| key == name).map(|(_, value)| value)
}
