//! Sends the gateway the requests that one KMIP message needs, as the connection's client.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use gateway::listener::{ClientInfo, RequestOutcome};
use gateway::requests::{ShowAttributes, ShowPermissions};
use gateway::{
    AdmittedRequest, AuditTarget, BodyError, BodySource, Credential, ErasedRequest, ErasedResponse,
    Gateway, GatewayError, IncomingRequest, KeyObject, KeyReference, RequestError, RequestOptions,
    Services, TypedRequest,
};
use model_types::{Action, KeyId, KeyName, Revision, Time};
use pipeline::{Error, Precondition, RequestTarget, ResolvedKey};
use ttlv::enums::identifier;
use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};

use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::message::Request;
use crate::version::Version;

/// How often to read and change an object while others keep changing it.
const ATTEMPTS_MAX: usize = 32;

/// The client and the state that the operations of one message share.
pub(crate) struct Session<'a> {
    gateway: &'a Gateway<Services>,
    client: &'a ClientInfo,
    credential: &'a Credential,
    correlation: Option<&'a str>,
    pub(crate) version: Version,
    /// The ID Placeholder: the object that an operation without a Unique Identifier applies to.
    pub(crate) placeholder: Option<KeyId>,
    /// The key of the current operation, for the audit record if the operation is invalid.
    target: Option<KeyName>,
    /// The keys that the current operation has looked up, for the leader to check.
    resolved_keys: Vec<ResolvedKey>,
    was_served: AtomicBool,
    was_rejected: AtomicBool,
}

/// The message was read before its operations are admitted, so they have no body of their own.
struct NoBody;

impl BodySource for NoBody {
    fn declared_len(&self) -> Option<usize> {
        Some(0)
    }

    async fn read(self, _: usize) -> Result<Bytes, BodyError> {
        Ok(Bytes::new())
    }
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        gateway: &'a Gateway<Services>,
        client: &'a ClientInfo,
        credential: &'a Credential,
        request: &Request<'a>,
    ) -> Self {
        let version = request.version;
        let correlation = request.correlation;
        Self {
            gateway,
            client,
            credential,
            correlation,
            version,
            placeholder: None,
            target: None,
            resolved_keys: Vec::new(),
            was_served: false.into(),
            was_rejected: false.into(),
        }
    }

    pub(crate) fn now(&self) -> Time {
        self.gateway.now()
    }

    /// What the message has shown about the client, for the listener's limits.
    pub(crate) fn outcome(&self) -> RequestOutcome {
        match (self.was_rejected.load(Relaxed), self.was_served.load(Relaxed)) {
            (true, _) => RequestOutcome::Unauthenticated,
            (false, true) => RequestOutcome::Authenticated,
            (false, false) => RequestOutcome::ClientError,
        }
    }

    pub(crate) async fn call<A: TypedRequest<Services>>(
        &self,
        typed: &A,
    ) -> Result<A::Response, Failure> {
        let response =
            self.dispatch(RequestOptions::default(), typed.erase(), |error| Err(error.into()));
        Ok(response.await?.ok_or_else(unexpected)?.downcast())
    }

    /// Sends a change that applies only if the key is unchanged. Returns whether it was.
    pub(crate) async fn change_if<A: TypedRequest<Services>>(
        &self,
        revision: Revision,
        typed: &A,
    ) -> Result<bool, Failure> {
        let options = RequestOptions {
            precondition: Precondition::only(revision),
            ..RequestOptions::default()
        };
        let response =
            self.dispatch(options, typed.erase(), |error| unless(&Error::RevisionMismatch, error));
        Ok(response.await?.is_some())
    }

    /// Fails if the client lacks the permission for a change to `key`, without making the change.
    /// Only a denial is recorded as that change, so that the caller can record its own rejection.
    pub(crate) async fn check_permission<A: TypedRequest<Services>>(
        &self,
        key: &KeyName,
        typed: &A,
    ) -> Result<(), Failure> {
        let permissions = self.call(&ShowPermissions { key: Some(key.clone()) }).await?.value;
        if A::ACTION.right().is_some_and(|right| permissions.key.contains(&right.to_string())) {
            return Ok(());
        }
        self.change_if(Revision(u64::MAX), typed).await.map(drop)
    }

    /// Finds the object that the field `tag` names, or else the ID Placeholder does. The result must
    /// not reach the client before a request for the object is authorized.
    pub(crate) async fn find(&mut self, fields: &Item, tag: Tag) -> Result<KeyReference, Failure> {
        let id = match fields.first(tag) {
            Some(item) if item.value != Value::Enumeration(identifier::PLACEHOLDER) => {
                KeyId::parse_any(item.get()?)
            }
            _ => Some(self.placeholder.ok_or_else(|| {
                Reason::NotFound
                    .because(format!("the operation has no {tag}, and the ID Placeholder is empty"))
            })?),
        };
        let key = self.find_id(id).await?;
        self.target.get_or_insert_with(|| key.name.clone());
        Ok(key)
    }

    pub(crate) async fn find_id(&mut self, id: Option<KeyId>) -> Result<KeyReference, Failure> {
        let not_found = || Reason::NotFound.because("no object has this Unique Identifier");
        let id = id.ok_or_else(not_found)?;
        let dispatcher = self.gateway.dispatcher();
        let find = |request| async move {
            Ok((dispatcher.find_key(&request, id).await?, request.resolved_keys()))
        };
        let (key, resolved) = self.serve(Action::ShowKey, RequestOptions::default(), find).await?;
        self.resolved_keys.retain(|earlier| earlier.id != id);
        self.resolved_keys.extend(resolved);
        key.ok_or_else(not_found)
    }

    /// Finds the object of an operation's payload, and reads it with its attributes.
    pub(crate) async fn load(&mut self, payload: &Item) -> Result<KeyObject, Failure> {
        let key = self.find(payload, tag::UNIQUE_IDENTIFIER).await?;
        self.show(key.name).await
    }

    pub(crate) async fn show(&self, name: KeyName) -> Result<KeyObject, Failure> {
        Ok(self.call(&ShowAttributes { name }).await?.value)
    }

    /// The attempts of an operation that reads an object and then changes it with
    /// [`Self::change_if`]. The last one is an error.
    pub(crate) fn attempts() -> impl Iterator<Item = Result<(), Failure>> {
        std::iter::repeat_n(Ok(()), ATTEMPTS_MAX).chain([Err(Error::Superseded.into())])
    }

    /// Forgets the previous operation's keys.
    pub(crate) fn begin_operation(&mut self) {
        self.resolved_keys.clear();
        self.target = None;
    }

    /// Reports a failure that this crate found. Only an authenticated client learns its reason, and
    /// the gateway audits it as a rejected `action`.
    pub(crate) async fn reject(&self, action: Option<Action>, failure: Failure) -> Failure {
        let report = |request: AdmittedRequest| async move {
            let resource = self.target.clone().map_or(RequestTarget::Namespace, RequestTarget::Key);
            let target = Box::new(AuditTarget {
                namespace: request.namespace.clone(),
                resource,
                dry_run: false,
            });
            Err::<std::convert::Infallible, _>(match (action, failure.reason) {
                (None, _) => RequestError::Malformed(failure),
                (Some(_), Reason::NotFound) => RequestError::NotFound(failure, target),
                (Some(_), _) => RequestError::Invalid(failure, target),
            })
        };
        let Err(failure) = self
            .serve(action.unwrap_or(Action::Authenticate), RequestOptions::default(), report)
            .await;
        failure
    }

    /// Dispatches one request. `tolerate` can turn an error into `None`.
    async fn dispatch(
        &self,
        options: RequestOptions,
        body: ErasedRequest<'_, Services>,
        tolerate: fn(GatewayError) -> Result<(), RequestError<Failure>>,
    ) -> Result<Option<ErasedResponse>, Failure> {
        let action = body.action();
        let dispatch = |request: AdmittedRequest| async move {
            request.set_resolved_keys(self.resolved_keys.clone());
            match self.gateway.dispatcher().dispatch_erased(&request, body).await {
                Ok(response) => Ok(Some(response)),
                Err(error) => tolerate(error).map(|()| None),
            }
        };
        let response = Box::pin(self.serve(action, options, dispatch)).await?;
        self.was_served.store(true, Relaxed);
        Ok(response)
    }

    /// Runs `handler` between the gateway's checks, in the namespace of the client's certificate.
    async fn serve<T, F: Future<Output = Result<T, RequestError<Failure>>>>(
        &self,
        action: Action,
        options: RequestOptions,
        handler: impl FnOnce(AdmittedRequest) -> F,
    ) -> Result<T, Failure> {
        let gateway = self.gateway;
        let credential = Ok(self.credential.clone());
        let ids = gateway.request_ids(self.correlation.map(str::as_bytes));
        let incoming = IncomingRequest {
            protocol: gateway::Protocol::Kmip,
            action,
            ids: &ids,
            client: self.client,
            credential,
        };
        let completed = gateway.serve(incoming, |screened| async move {
            let (request, _) = screened.admit(gateway, NoBody, 0).await?;
            let namespace = gateway.dispatcher().certificate_namespace(&request).await?;
            handler(request.with_options(RequestOptions { namespace, ..options })).await
        });
        completed.await.result.inspect_err(|failure| {
            self.was_rejected.fetch_or(failure.reason == Reason::NotAuthenticated, Relaxed);
        })
    }
}

fn unless(tolerated: &Error, error: GatewayError) -> Result<(), RequestError<Failure>> {
    if matches!(&error, GatewayError::Service(it) if it == tolerated) {
        Ok(())
    } else {
        Err(error.into())
    }
}

/// The error for a response that lacks what its request always returns.
pub(crate) fn unexpected() -> Error {
    Error::Internal("the response does not match its request".into())
}
