//! Types that prove at compile time which of the gateway's security checks a request has passed.

use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, AwsAction, Namespace, NodeId, Right};
use pipeline::{Error, IdempotencyKey, Precondition, ResolvedKey};
use telemetry::stages::{self, Stage};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::Gateway;
use crate::error::{BodyError, GatewayError};
use crate::listener::KnownCallers;
use crate::metadata::{RequestMetadata, Routing};
use crate::node::Node;

/// Request bodies up to this size are exempt from the limit on the total size of the bodies
/// buffered for unauthenticated clients.
const SMALL_BODY_BYTES: usize = 4 << 10;
/// The time that an unauthenticated client has to send its body while the listener is busy.
const THROTTLED_BODY_TIMEOUT: Duration = Duration::from_secs(2);

/// What a response tells the caller about how its request was served.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Receipt {
    /// The index of the request's record in the audit log. Failed requests can have a record too.
    pub leaf: Option<u64>,
    /// The node that computed or rejected a cryptographic operation.
    pub computed_by: Option<NodeId>,
}

/// Collects a request's [`Receipt`]. It is shared, so that the gateway can read it even if the
/// handler later fails or panics.
#[derive(Debug, Default)]
pub(super) struct ReceiptCell {
    pub(super) leaf: OnceLock<u64>,
    computed_by: OnceLock<NodeId>,
}

impl ReceiptCell {
    pub(super) fn get(&self) -> Receipt {
        Receipt { leaf: self.leaf.get().copied(), computed_by: self.computed_by.get().copied() }
    }
}

/// A request body that has not been read yet.
pub trait BodySource {
    /// The length that the client announced, if any. `read` must not buffer more than this.
    fn declared_len(&self) -> Option<usize>;

    /// Reads the whole body, and fails if it is longer than `max_bytes`.
    fn read(self, max_bytes: usize) -> impl Future<Output = Result<Bytes, BodyError>> + Send;
}

/// A request that has passed the security checks that precede reading its body. Only
/// [`Gateway::serve`] creates one.
#[derive(Debug)]
pub struct ScreenedRequest {
    pub(super) action: Action,
    pub(super) metadata: RequestMetadata,
    pub(super) receipt: Arc<ReceiptCell>,
    pub(super) is_throttled: bool,
}

impl ScreenedRequest {
    /// Reads the request body, subject to size, time and memory limits. This is the last check
    /// before the request may be dispatched.
    pub async fn admit<N: Node>(
        self,
        gateway: &Gateway<N>,
        body: impl BodySource,
        max_bytes: usize,
    ) -> Result<(AdmittedRequest, Bytes), GatewayError> {
        let Self { action, metadata, receipt, is_throttled } = self;
        let bytes = body.declared_len().unwrap_or(max_bytes).min(max_bytes);
        let reservation = if bytes <= SMALL_BODY_BYTES || gateway.knows(&metadata.credential) {
            None
        } else {
            let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
            let reserved = Arc::clone(&gateway.body_budget).try_acquire_many_owned(bytes);
            Some(reserved.map_err(|_| GatewayError::Body(BodyError::BudgetExhausted))?)
        };
        let deadline = if is_throttled {
            metadata.deadline.min(Instant::now() + THROTTLED_BODY_TIMEOUT)
        } else {
            metadata.deadline
        };
        let stage = (bytes > 0).then(|| stages::enter(Stage::Receive));
        let body = timeout_at(deadline, body.read(max_bytes)).await;
        drop(stage);
        let body = body.unwrap_or(Err(BodyError::TimedOut)).map_err(GatewayError::Body)?;
        if let crate::Credential::Signed(signed) = &metadata.credential
            && signed.body_digest.set(crypto::sha256(&body)).is_err()
        {
            return Err(Error::Internal("a signature already has a body".into()).into());
        }
        let resolved_keys = Mutex::default();
        Ok((
            AdmittedRequest { action, metadata, receipt, resolved_keys, _reservation: reservation },
            body,
        ))
    }
}

/// Proof that a request passed the gateway's security checks (admission).
/// [`dispatch`](crate::Dispatcher::dispatch) requires it as an argument.
///
/// Admission is not authorization: the leader still checks the credential and the permissions. A
/// protocol can read the request's metadata, but cannot replace the credential, source address or
/// deadline:
///
/// ```compile_fail,E0594
/// fn replace(mut request: gateway::AdmittedRequest) {
///     request.credential = gateway::Credential::None;
/// }
/// ```
#[derive(Debug)]
pub struct AdmittedRequest {
    action: Action,
    metadata: RequestMetadata,
    receipt: Arc<ReceiptCell>,
    resolved_keys: Mutex<Vec<ResolvedKey>>,
    /// Counts this request's body against the memory limit for unauthenticated clients, until the
    /// request is dropped.
    _reservation: Option<OwnedSemaphorePermit>,
}

/// The options that a caller can set on any request.
#[derive(Debug, Default)]
pub struct RequestOptions {
    pub namespace: Namespace,
    /// Authorize and validate the request without executing it.
    pub dry_run: bool,
    pub precondition: Precondition,
    pub idempotency: Option<IdempotencyKey>,
    /// Serve a read from the local state, which may lag behind the leader's.
    pub stale: bool,
}

impl AdmittedRequest {
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn for_tests(action: Action, metadata: RequestMetadata) -> Self {
        Self {
            action,
            metadata,
            receipt: Arc::default(),
            resolved_keys: Mutex::default(),
            _reservation: None,
        }
    }

    /// Applies the options that the protocol parsed from the request.
    #[must_use]
    pub fn with_options(mut self, options: RequestOptions) -> Self {
        let RequestOptions { namespace, dry_run, precondition, idempotency, stale } = options;
        self.metadata = RequestMetadata {
            namespace,
            dry_run,
            precondition,
            idempotency,
            stale,
            ..self.metadata
        };
        self
    }

    /// Makes further dispatches authorize and validate their request without executing it.
    pub fn set_dry_run(&mut self) {
        self.metadata.dry_run = true;
    }

    /// Like [`Self::set_dry_run`], for a request that the protocol will reject if it is authorized.
    /// The audit log records a denial as that of the real request.
    pub fn set_permission_check(&mut self) {
        self.metadata.hints.is_permission_check |= !self.metadata.dry_run;
        self.metadata.dry_run = true;
    }

    /// Tells the leader which AWS operation reads a key, because a key policy can allow
    /// `DescribeKey` but not `GetKeyPolicy`.
    pub fn set_aws_action(&mut self, action: Option<AwsAction>) {
        self.metadata.hints.aws_action = action.filter(|action| action.right() == Right::ShowKey);
    }

    /// Tells the leader that it must not assume the primary version of a key that has had several.
    pub fn set_omits_version(&mut self) {
        self.metadata.hints.omits_version = true;
    }

    /// Makes a follower return [`GatewayError::Redirect`] instead of forwarding the request.
    pub fn prefer_redirect(&mut self) {
        if self.metadata.routing == Routing::Leader {
            self.metadata.routing = Routing::Redirect;
        }
    }

    /// Keeps the HTTP request for approvers.
    pub fn set_original(&mut self, original: pipeline::OriginalRequest) {
        self.metadata.original = Some(Arc::new(original));
    }

    /// Sets the reason that the audit record shows.
    pub fn set_reason(&mut self, reason: String) {
        self.metadata.reason = Some(reason);
    }

    /// Checks that a handler may dispatch `action`, which can differ from the action that the
    /// gateway checked the request for. Fails if `action` needs authentication and the original did
    /// not, or if it needs a newer storage format.
    pub(crate) fn check_action(&self, action: Action) -> Result<(), Error> {
        let admitted = self.action;
        let checked_format = admitted.required_format().max(Some(model::FORMAT_SERVED));
        if (admitted.is_public() && !action.is_public())
            || action.required_format() > checked_format
        {
            return Err(Error::Internal(format!(
                "admission for `{admitted}` does not cover `{action}`"
            )));
        }
        Ok(())
    }

    /// The keys that were looked up for this request. The leader checks them at each dispatch.
    pub fn resolved_keys(&self) -> Vec<ResolvedKey> {
        self.lock_resolved_keys().clone()
    }

    /// Replaces [`Self::resolved_keys`], for example with those of a related request.
    pub fn set_resolved_keys(&self, keys: Vec<ResolvedKey>) {
        *self.lock_resolved_keys() = keys;
    }

    pub(crate) fn add_resolved_key(&self, key: ResolvedKey) {
        self.lock_resolved_keys().push(key);
    }

    fn lock_resolved_keys(&self) -> MutexGuard<'_, Vec<ResolvedKey>> {
        self.resolved_keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn receipt(&self) -> Option<u64> {
        self.receipt.get().leaf
    }

    pub(crate) fn set_receipt(&self, leaf: Option<u64>) {
        if let Some(leaf) = leaf {
            self.receipt.leaf.get_or_init(|| leaf);
        }
    }

    pub(crate) fn set_computed_by(&self, node: Option<NodeId>) {
        if let Some(node) = node {
            self.receipt.computed_by.get_or_init(|| node);
        }
    }
}

impl Deref for AdmittedRequest {
    type Target = RequestMetadata;

    fn deref(&self) -> &RequestMetadata {
        &self.metadata
    }
}
