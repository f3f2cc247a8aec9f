//! Routes incoming peer traffic: Raft messages and snapshots to the replica, forwarded requests to
//! the dispatcher, and membership messages to the cluster service.
//!
//! The router is created before its handlers, because the replica needs the transport. Until they
//! are set, it rejects requests, which guarantees the sender that they had no effect.

use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use audit_service::{AUDIT_MESSAGE_PREFIX, AuditService};
use cluster_service::PeerHandler;
use gateway::{
    AUDIT_RECORDS_PREFIX, ForwardError, ForwardFormat, Forwarder, REQUEST_PREFIX, Services,
};
use model_types::NodeId;
use raft_store::RaftHandler;
use signing_tokens::{SIGNING_MESSAGE_PREFIX, SigningTokens};
use tokio::runtime::Handle;
use tokio::time::Instant;
use transport::{
    BoxFuture, Bytes, CallError, Channel, PeerCaller, PeerRejection, Peers, Service, UploadBody,
};
use zeroize::Zeroizing;

pub(super) struct PeerRouter {
    /// The runtime that serves the API. Everything except Raft's own messages runs there, so that
    /// forwarded requests use all cores and cannot delay heartbeats.
    api_runtime: Handle,
    raft: OnceLock<RaftHandler>,
    handlers: OnceLock<ServiceHandlers>,
}

struct ServiceHandlers {
    members: PeerHandler,
    audit: AuditService,
    signing_tokens: SigningTokens,
    services: Services,
}

impl PeerRouter {
    pub(super) fn new(api_runtime: Handle) -> Self {
        Self { api_runtime, raft: OnceLock::new(), handlers: OnceLock::new() }
    }

    pub(super) fn serve_raft(&self, handler: RaftHandler) {
        let _ = self.raft.set(handler);
    }

    pub(super) fn serve_all(
        &self,
        members: PeerHandler,
        audit: AuditService,
        signing_tokens: SigningTokens,
        services: Services,
    ) {
        let handlers = ServiceHandlers { members, audit, signing_tokens, services };
        let _ = self.handlers.set(handlers);
    }

    fn raft(&self) -> Result<&RaftHandler, PeerRejection> {
        self.raft.get().ok_or_else(starting)
    }

    fn handlers(&self) -> Result<&ServiceHandlers, PeerRejection> {
        self.handlers.get().ok_or_else(starting)
    }

    async fn route(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> Result<Bytes, PeerRejection> {
        match (channel, from) {
            (Channel::Forward, PeerCaller::Member(node)) => match request.first() {
                Some(&(REQUEST_PREFIX | AUDIT_RECORDS_PREFIX | SIGNING_MESSAGE_PREFIX))
                    if self.handlers()?.members.involves_arbiter(NodeId(node)) =>
                {
                    Err(PeerRejection::Denied("an arbiter takes no part in client requests".into()))
                }
                Some(&REQUEST_PREFIX) => Ok(gateway::serve_forwarded(
                    &self.handlers()?.services,
                    NodeId(node),
                    request.slice(1..),
                )
                .await),
                Some(&AUDIT_RECORDS_PREFIX) => {
                    let services = &self.handlers()?.services;
                    let verdicts =
                        gateway::serve_audit_records(services, NodeId(node), request.slice(1..));
                    verdicts
                        .await
                        .map_err(|_| PeerRejection::Invalid("malformed audit records".into()))
                }
                Some(&AUDIT_MESSAGE_PREFIX) => self
                    .handlers()?
                    .audit
                    .handle_peer_request(NodeId(node), &request[1..])
                    .await
                    .map(Bytes::from),
                Some(&SIGNING_MESSAGE_PREFIX) => {
                    let tokens = &self.handlers()?.signing_tokens;
                    let response =
                        Box::pin(tokens.handle_member(NodeId(node), &request[1..])).await;
                    let malformed = || PeerRejection::Invalid("a malformed signing request".into());
                    response.map(Bytes::from).ok_or_else(malformed)
                }
                Some(_) | None => {
                    let members = &self.handlers()?.members;
                    members.handle_member(NodeId(node), &request).await.map(Bytes::from)
                }
            },
            (Channel::Join, caller) => {
                self.handlers()?.members.handle_join(caller, &request).await.map(Bytes::from)
            }
            (Channel::Forward, PeerCaller::NonMember { .. })
            | (Channel::Raft | Channel::Snapshot, _) => {
                Err(PeerRejection::Denied("this request is not allowed on this channel".into()))
            }
        }
    }
}

fn starting() -> PeerRejection {
    PeerRejection::Unavailable("the node is starting".into())
}

impl Service for PeerRouter {
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        if channel == Channel::Raft {
            return match self.raft() {
                Ok(raft) => raft.call(from, channel, request),
                Err(rejection) => Box::pin(std::future::ready(Err(rejection))),
            };
        }
        Box::pin(async move {
            // Catch panics in the request handler. Otherwise a request that triggers one would shut
            // down this node, and then every node that it is retried on.
            let reply = pin!(self.route(from, channel, request));
            match panics::contain_future(reply).await {
                Ok(reply) => reply,
                // Resume the panic instead of replying with a rejection. A rejection would tell the
                // sender that the request had no effect, but the handler may have applied it before
                // panicking.
                Err(panicked) => resume_unwind(Box::new(panicked.0)),
            }
        })
    }

    fn runtime(&self, channel: Channel) -> Option<&Handle> {
        (channel != Channel::Raft).then_some(&self.api_runtime)
    }

    fn receive(
        &self,
        from: u64,
        header: Bytes,
        body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move { self.raft()?.receive(from, header, body).await })
    }
}

/// Forwards client requests to the leader over the peer transport.
#[derive(Clone, Debug)]
pub(super) struct PeerForwarder {
    pub(super) peers: Peers,
    pub(super) addresses: Arc<cluster_service::Roster>,
}

impl Forwarder for PeerForwarder {
    fn forward(
        &self,
        to: NodeId,
        form: ForwardFormat,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, ForwardError>> {
        Box::pin(async move {
            // Every client request leaves the node here. While an arbiter leads, the dispatcher
            // therefore holds the request as it does during an election.
            if self.addresses.is_arbiter(to) {
                return Err(ForwardError::NotSent);
            }
            let Some(address) = raft_store::AddressBook::peer_address(&*self.addresses, to) else {
                return Err(ForwardError::NotSent);
            };
            // The request contains a credential, so this copy is zeroized too.
            let mut framed = Zeroizing::new(Vec::with_capacity(request.len() + 1));
            framed.push(match form {
                ForwardFormat::Typed => REQUEST_PREFIX,
                ForwardFormat::AuditRecords => AUDIT_RECORDS_PREFIX,
            });
            framed.extend_from_slice(&request);
            let framed = Bytes::from_owner(framed);
            let call = self.peers.call(to.0, &address, Channel::Forward, framed, deadline);
            call.await.map_err(|error| match error {
                CallError::NotSent(_) | CallError::Rejected(_) => ForwardError::NotSent,
                CallError::Unknown(_) => ForwardError::Unknown,
            })
        })
    }
}
