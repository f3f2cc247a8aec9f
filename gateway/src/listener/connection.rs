//! A handle to one client connection. A protocol server uses it to report each request to the
//! listener, and to learn when it must close the connection.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use connection_limiter::ConnectionLimiter;
use tokio::sync::watch;

use super::client::{ClientInfo, ProxyTrust};
use super::idle::{ActiveRequest, Activity, Headroom, IdlePhase, IdleTimeouts};
use super::options::ServeOptions;
use super::state::{ConnectionState, RequestOutcome, UnauthenticatedPermit};
use super::unauthenticated::{Overload, UnauthenticatedLimiter};
use crate::metadata::Credential;

/// Lets a listener tell known callers from unauthenticated clients, which get stricter limits.
pub trait KnownCallers: fmt::Debug + Send + Sync + 'static {
    /// Whether the credential is valid according to this node's possibly stale state. The result
    /// only selects which load limits apply, and never grants access.
    fn knows(&self, credential: &Credential) -> bool;

    /// Counts a rejected request or a failed TLS handshake for the audit log.
    fn count_unauthenticated(&self, source: Option<IpAddr>);
}

/// Treats every client as unauthenticated. Used by a node that has not joined a cluster yet.
#[derive(Clone, Copy, Debug)]
pub struct NoCallers;

impl KnownCallers for NoCallers {
    fn knows(&self, _: &Credential) -> bool {
        false
    }

    fn count_unauthenticated(&self, _: Option<IpAddr>) {}
}

/// The state that all connections of a listener share.
#[derive(Debug)]
pub(super) struct ListenerState {
    pub(super) proxies: ProxyTrust,
    pub(super) callers: Arc<dyn KnownCallers>,
    pub(super) unauthenticated: Arc<UnauthenticatedLimiter>,
    pub(super) connections: ConnectionLimiter,
    pub(super) draining: watch::Sender<bool>,
    connections_max: usize,
    idle: IdleTimeouts,
}

impl ListenerState {
    pub(super) fn new(options: &ServeOptions, callers: Arc<dyn KnownCallers>) -> Self {
        Self {
            proxies: ProxyTrust {
                trusted: options.trusted_proxies.clone(),
                proxy_protocol: options.proxy_protocol,
            },
            callers,
            unauthenticated: Arc::new(UnauthenticatedLimiter::new()),
            connections: ConnectionLimiter::new(options.connections_max),
            draining: watch::Sender::new(false),
            connections_max: options.connections_max,
            idle: IdleTimeouts {
                authenticated: options.idle_timeout,
                unauthenticated: options.header_read_timeout,
                throttled: options.throttled_timeout,
            },
        }
    }

    pub(super) fn headroom(&self) -> Headroom {
        match Headroom::new(self.connections.available(), self.connections_max) {
            Headroom::Enough if self.unauthenticated.is_under_pressure() => Headroom::Little,
            headroom @ (Headroom::Enough | Headroom::Little | Headroom::None) => headroom,
        }
    }
}

/// Why a protocol must close a connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CloseReason {
    /// The connection is idle, was evicted to make room for another, or had too many errors. The
    /// server should finish the active requests and then close it.
    NoMoreRequests,
    /// The listener is draining or the client certificate is about to expire. If possible, tell the
    /// client to reconnect.
    Reconnect,
    /// The client took too long to send a request head. Close at once.
    HeadTimeout,
}

/// A client connection that has completed its TLS handshake.
#[derive(Debug)]
pub struct Connection {
    pub(super) listener: Arc<ListenerState>,
    pub(crate) peer: ClientInfo,
    pub(crate) alpn_protocol: Option<Vec<u8>>,
    pub(super) state: Arc<ConnectionState>,
    pub(super) activity: Activity,
}

/// A guard that counts a request as in progress, for the listener's concurrency limits and idle
/// timeout. Hold it until the response is written.
#[derive(Debug)]
pub struct RequestSlot {
    client: ClientInfo,
    is_authenticated: bool,
    permit: Option<UnauthenticatedPermit>,
    _active: ActiveRequest,
}

/// A request that exceeds the listener's limits. Keep it until the error response is written.
#[derive(Debug)]
pub struct RejectedRequest {
    pub reason: Overload,
    _active: ActiveRequest,
}

impl RequestSlot {
    /// The client that sent the request.
    pub fn client(&self) -> &ClientInfo {
        &self.client
    }

    /// Whether this node recognizes the request's credential. This only selects limits.
    pub fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }
}

impl Connection {
    /// Registers a new request of a protocol whose credential is the same for the whole connection,
    /// or rejects it if the limits for unauthenticated clients are exceeded.
    pub fn begin_request(&self, credential: &Credential) -> Result<RequestSlot, RejectedRequest> {
        self.begin_request_from(self.peer.clone(), None, || 0, |_| Some(credential.clone()))
    }

    /// The certificate chain that the client presented, in DER.
    pub fn certificates(&self) -> &[Vec<u8>] {
        &self.peer.certificates
    }

    /// Registers a new request from `client`, which may be behind a proxy. The header size and the
    /// credential are computed lazily, because neither is needed if `token` is the one last
    /// recognized on this connection.
    pub(crate) fn begin_request_from(
        &self,
        mut client: ClientInfo,
        token: Option<&[u8]>,
        head_bytes: impl FnOnce() -> usize,
        credential: impl FnOnce(&[Vec<u8>]) -> Option<Credential>,
    ) -> Result<RequestSlot, RejectedRequest> {
        let active = self.activity.request();
        let callers = &self.listener.callers;
        let is_known = || credential(&client.certificates).is_some_and(|it| callers.knows(&it));
        match self.state.admit(token, !client.certificates.is_empty(), head_bytes, is_known) {
            Ok(permit) => {
                client.is_throttled = permit.as_ref().is_some_and(|permit| permit.is_throttled);
                Ok(RequestSlot {
                    client,
                    is_authenticated: permit.is_none(),
                    permit,
                    _active: active,
                })
            }
            Err(reason) => {
                callers.count_unauthenticated(client.source);
                self.state.record_outcome(RequestOutcome::ClientError);
                Err(RejectedRequest { reason, _active: active })
            }
        }
    }

    /// Reports how a request ended. Call this before writing the response.
    pub fn finish_request(&self, slot: &mut RequestSlot, outcome: RequestOutcome) {
        self.state.record_outcome(outcome);
        if let Some(permit) = &mut slot.permit {
            permit.release_if_throttled();
        }
    }

    /// Reports that bytes arrived from the client. On an idle connection, this starts the timeout
    /// for receiving complete request headers.
    pub fn record_bytes(&self) {
        self.activity.record_bytes();
    }

    /// Completes when the connection must be closed. Create this future once per connection.
    pub async fn closing(&self) -> CloseReason {
        let mut draining = self.listener.draining.subscribe();
        let timed_out = self.activity.timed_out(
            self.listener.idle,
            || self.is_known(),
            || self.listener.headroom(),
        );
        tokio::select! {
            () = self.state.close_requested.notified() => CloseReason::NoMoreRequests,
            phase = timed_out => match phase {
                IdlePhase::Request => CloseReason::NoMoreRequests,
                IdlePhase::Head => CloseReason::HeadTimeout,
            },
            _ = draining.wait_for(|draining| *draining) => CloseReason::Reconnect,
            () = self.peer.certificate_expires() => {
                self.state.is_expiring.store(true, Relaxed);
                CloseReason::Reconnect
            }
        }
    }

    pub(crate) fn request_close(&self) {
        self.state.close_requested.notify_one();
    }

    pub(crate) fn must_reconnect(&self) -> bool {
        *self.listener.draining.borrow() || self.state.is_expiring.load(Relaxed)
    }

    /// Whether any request on this connection came from an authenticated caller.
    pub(crate) fn is_known(&self) -> bool {
        self.state.is_known()
    }

    pub(crate) fn proxies(&self) -> &ProxyTrust {
        &self.listener.proxies
    }
}
