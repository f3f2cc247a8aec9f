//! Admission: the security checks that every request passes before it is served, whatever its
//! protocol.

mod error;
mod ids;
mod proof;

use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;

use model_types::Action;
use pipeline::{Error, RemoteOutcome, RequestProgress};
use telemetry::stages;
use tokio::sync::Semaphore;
use tokio::time::Instant;

pub use self::error::{AuditTarget, RequestError};
pub use self::ids::RequestIds;
use self::proof::ReceiptCell;
pub use self::proof::{AdmittedRequest, BodySource, Receipt, RequestOptions, ScreenedRequest};
use crate::dispatch::Dispatcher;
use crate::erased::TypedRequest;
use crate::error::{BodyError, GatewayError};
use crate::listener::{ClientInfo, KnownCallers};
use crate::metadata::{Credential, RequestMetadata};
use crate::metrics::Protocol;
use crate::monitor::{MonitoredRequest, timed};
use crate::node::{Node, Record};
use crate::requests::Authenticate;

/// The total bytes of large request bodies that a node buffers for unauthenticated clients.
pub const UNAUTHENTICATED_BODY_BUDGET: usize = 32 << 20;

/// Applies the same security checks to the requests of every protocol on a node. Clones share their
/// rate and memory limits.
#[derive(Clone)]
pub struct Gateway<N> {
    dispatcher: Dispatcher<N>,
    body_budget: Arc<Semaphore>,
}

/// What a protocol knows about a request before it reads the body.
#[derive(Debug)]
pub struct IncomingRequest<'a, E> {
    pub protocol: Protocol,
    pub action: Action,
    pub ids: &'a RequestIds,
    pub client: &'a ClientInfo,
    /// The caller's credential, or the error from parsing it.
    pub credential: Result<Credential, RequestError<E>>,
}

/// The result of a request, ready for the protocol to render.
#[derive(Debug)]
pub struct CompletedRequest<T, E> {
    pub result: Result<T, E>,
    pub receipt: Receipt,
}

impl<N: Node> Gateway<N> {
    /// Creates a gateway with its own memory budget for the bodies of unauthenticated requests.
    pub fn new(dispatcher: Dispatcher<N>) -> Self {
        Self { dispatcher, body_budget: Arc::new(Semaphore::new(UNAUTHENTICATED_BODY_BUDGET)) }
    }

    /// Returns the dispatcher, which handlers use to send requests to the leader.
    pub fn dispatcher(&self) -> &Dispatcher<N> {
        &self.dispatcher
    }

    /// This node's current time.
    pub fn now(&self) -> model_types::Time {
        self.dispatcher.node().environment().now()
    }

    /// Generates a new request's two ids: one for logs and one for deduplicating retries. If the
    /// client `proposed` a valid id, it is used for logs.
    pub fn request_ids(&self, proposed: Option<&[u8]>) -> RequestIds {
        RequestIds::new(proposed, self.dispatcher.node().environment())
    }
}

impl<N: Node> Gateway<N>
where
    Authenticate: TypedRequest<N, Response = ()>,
{
    /// Runs a protocol's `handler` for one request, between the checks that all protocols share.
    ///
    /// Before the handler, this sets the deadline, checks that the state is migrated, requires a
    /// credential, throttles addresses that guess credentials, and checks that the state format
    /// supports the action.
    /// Afterwards it authenticates and audits a request that the handler found invalid, and counts
    /// failed logins. A panic fails only this request. The request is timed even if it is cancelled.
    pub async fn serve<T, E, F>(
        &self,
        incoming: IncomingRequest<'_, E>,
        handler: impl FnOnce(ScreenedRequest) -> F,
    ) -> CompletedRequest<T, E>
    where
        E: From<GatewayError>,
        F: Future<Output = Result<T, RequestError<E>>>,
    {
        let IncomingRequest { protocol, action, ids, client, .. } = incoming;
        let source = client.source;
        let receipt = Arc::default();
        let mut monitored =
            MonitoredRequest::begin(self.dispatcher.node(), protocol, action, ids, client);
        let mut result = {
            let run = pin!(self.run(incoming, &receipt, handler));
            catch_panic(pin!(timed(&mut monitored.timeline, run))).await
        };
        if result.as_ref().is_err_and(RequestError::is_failed_login)
            && let Err(throttled) = self.dispatcher.count_failed_login(source)
        {
            result = Err(throttled.into());
        }
        let receipt = if result.as_ref().is_err_and(RequestError::is_unauthenticated) {
            self.count_unauthenticated(source);
            Receipt::default()
        } else {
            receipt.get()
        };
        monitored.complete(
            result.as_ref().map_or_else(RequestError::code, |_| Some("ok")),
            receipt.leaf,
        );
        CompletedRequest { result: result.map_err(RequestError::into_inner), receipt }
    }

    async fn run<T, E, F>(
        &self,
        incoming: IncomingRequest<'_, E>,
        receipt: &Arc<ReceiptCell>,
        handler: impl FnOnce(ScreenedRequest) -> F,
    ) -> Result<T, RequestError<E>>
    where
        F: Future<Output = Result<T, RequestError<E>>>,
    {
        let IncomingRequest { action, ids, client, credential, .. } = incoming;
        let deadline = Instant::now() + self.dispatcher.options.request_timeout;
        let mut request = RequestMetadata {
            source: client.source,
            is_forwarded: client.is_forwarded,
            ..RequestMetadata::new(
                credential?,
                ids.request_id().to_owned(),
                ids.operation,
                deadline,
            )
        };
        request.hints.trace_id = stages::with_current(|timeline| timeline.trace_id).flatten();
        self.screen(action, &request, client.is_throttled).await?;

        let screened = ScreenedRequest {
            action,
            metadata: request.clone(),
            receipt: Arc::clone(receipt),
            is_throttled: client.is_throttled,
        };
        let error = match handler(screened).await {
            Err(error) if !action.is_public() => error,
            result => return result,
        };
        // Only an authenticated caller may learn why a request is invalid.
        let rejection = match &error {
            RequestError::Invalid(_, target) => Some((Error::Invalid("".into()), &**target)),
            RequestError::NotFound(_, target) => Some((Error::NotFound("".into()), &**target)),
            RequestError::Malformed(_)
            | RequestError::Gateway(GatewayError::Body(
                BodyError::Incomplete | BodyError::TimedOut,
            )) => None,
            RequestError::Gateway(_)
            | RequestError::Unauthenticated(_)
            | RequestError::Other(_) => return Err(error),
        };
        match rejection {
            Some((reason, target)) => {
                Box::pin(self.record_rejection(action, request, reason, target, receipt)).await?;
            }
            None => Box::pin(self.authenticate(&request)).await?,
        }
        Err(error)
    }

    /// Performs the checks that precede reading the request body.
    async fn screen(
        &self,
        action: Action,
        request: &RequestMetadata,
        is_throttled: bool,
    ) -> Result<(), GatewayError> {
        // The probes must be able to report that this node does not serve.
        if !matches!(action, Action::Live | Action::Ready | Action::Settled | Action::Health) {
            self.dispatcher.check_migrated(request.deadline).await?;
        }
        if !action.is_public() {
            if request.credential == Credential::None {
                return Err(GatewayError::MissingCredential);
            }
            let credential = || request.credential.to_verifiable();
            self.dispatcher.screen(request.source, credential, request.deadline).await?;
            // A signature covers the body, so only the access key can be checked at this point.
            let is_signed = matches!(request.credential, Credential::Signed(_));
            if is_throttled
                && !(is_signed && self.dispatcher.node().knows_from(&credential(), request.source))
            {
                // The listener is overloaded, so authenticate this unrecognized client before
                // reading its body. Ask the leader, because a new bearer token may not have been
                // replicated to this node yet.
                Box::pin(self.authenticate(request)).await?;
            }
        }
        if let Some(rejection) = self.dispatcher.format_rejection(action, request.deadline).await? {
            Box::pin(self.authenticate(request)).await?;
            return Err(rejection.into());
        }
        Ok(())
    }

    /// Asks the leader to verify the caller's credential. Fails if the credential is rejected, and
    /// ignores all other errors.
    async fn authenticate(&self, request: &RequestMetadata) -> Result<(), GatewayError> {
        only_authentication_error(self.dispatcher.send(request, &Authenticate {}).await)
    }

    /// Asks the leader to record an invalid request in the audit log. Fails if the leader rejects
    /// the caller's credential, and ignores all other errors.
    async fn record_rejection(
        &self,
        action: Action,
        request: RequestMetadata,
        reason: Error,
        target: &AuditTarget,
        receipt: &ReceiptCell,
    ) -> Result<(), GatewayError> {
        let AuditTarget { namespace, resource, dry_run } = target.clone();
        let request = RequestMetadata { namespace, dry_run, ..request };
        let record =
            Record { action, about: resource.into(), ending: RemoteOutcome::Refused(reason) };
        let mut progress = RequestProgress::default();
        progress.leaf = receipt.get().leaf;
        let result = self.dispatcher.record(&request, &record, &mut progress).await;
        if let Some(leaf) = progress.leaf {
            receipt.leaf.get_or_init(|| leaf);
        }
        only_authentication_error(result.map(drop))
    }
}

impl<N: Node> KnownCallers for Gateway<N> {
    fn knows(&self, credential: &Credential) -> bool {
        self.dispatcher.node().knows(&credential.to_verifiable())
    }

    fn count_unauthenticated(&self, source: Option<IpAddr>) {
        self.dispatcher.node().count_unauthenticated(source);
    }
}

impl<N> std::fmt::Debug for Gateway<N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gateway").finish_non_exhaustive()
    }
}

fn only_authentication_error(result: Result<(), GatewayError>) -> Result<(), GatewayError> {
    match result {
        Err(error @ GatewayError::Service(Error::Unauthenticated)) => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Awaits `future`, and turns a panic in it into an internal error.
///
/// The future is passed already pinned to save memory: an `async fn` that pins its own argument
/// reserves space for it twice.
async fn catch_panic<T, E: From<GatewayError>>(
    future: Pin<&mut impl Future<Output = Result<T, E>>>,
) -> Result<T, E> {
    let result = panics::contain_future(future).await;
    result
        .unwrap_or_else(|panic| Err(GatewayError::from(Error::Internal(panic.to_string())).into()))
}
