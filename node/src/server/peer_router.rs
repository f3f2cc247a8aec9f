//! Routes incoming peer traffic: Raft messages and snapshots to the replica, forwarded requests to
//! the dispatcher, and membership messages to the cluster service.
//!
//! The router is created before its handlers, because the replica needs the transport. Until they
//! are set, it rejects requests, which guarantees the sender that they had no effect.

use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use audit_service::{LEDGER_PREFIX, Ledger};
use axum::Router;
use cluster_service::Answering;
use gateway::{
    ForwardError, ForwardFormat, Forwarder, REQUEST_PREFIX, Services, TYPED_FORWARDING_FORMAT,
};
use model_types::NodeId;
use raft_store::Handler;
use tokio::time::Instant;
use transport::{BoxFuture, Bytes, CallError, Caller, Incoming, Lane, Peers, Refusal, Service};

/// The prefix byte of a forwarded request in the legacy encoding, sent by releases before state
/// format 4.
const OLDER_REQUEST: u8 = 1;

#[derive(Default)]
pub(super) struct WireService {
    raft: OnceLock<Handler>,
    above: OnceLock<Above>,
}

struct Above {
    local: pipeline::LocalState,
    members: Answering,
    ledger: Ledger,
    services: Services,
    router: Router,
}

impl Above {
    /// Serves a legacy forwarded request, but only before state format 4. Such requests
    /// authenticate with a digest that anyone with a copy of the state knows.
    async fn older_request(&self, request: Bytes) -> Result<Bytes, Refusal> {
        match self.local.read(|view| pipeline::state_format(view)) {
            Ok(format) if format < TYPED_FORWARDING_FORMAT => {
                Ok(api::serve_forwarded(&self.router, request).await)
            }
            Ok(_) => Err(Refusal::Invalid("requests of this form end with format 4".into())),
            Err(broken) => Err(Refusal::Unavailable(broken.to_string())),
        }
    }
}

impl WireService {
    pub(super) fn serve_raft(&self, handler: Handler) {
        let _ = self.raft.set(handler);
    }

    pub(super) fn serve_all(
        &self,
        local: pipeline::LocalState,
        members: Answering,
        ledger: Ledger,
        services: Services,
        router: Router,
    ) {
        let _ = self.above.set(Above { local, members, ledger, services, router });
    }

    fn raft(&self) -> Result<&Handler, Refusal> {
        self.raft.get().ok_or_else(starting)
    }

    fn above(&self) -> Result<&Above, Refusal> {
        self.above.get().ok_or_else(starting)
    }

    async fn answer(&self, from: Caller, lane: Lane, request: Bytes) -> Result<Bytes, Refusal> {
        match (lane, from) {
            (Lane::Forward, Caller::Member(node)) => match request.first() {
                Some(&REQUEST_PREFIX) => Ok(gateway::serve_forwarded(
                    &self.above()?.services,
                    NodeId(node),
                    request.slice(1..),
                )
                .await),
                Some(&LEDGER_PREFIX) => {
                    self.above()?.ledger.answer(NodeId(node), &request[1..]).await.map(Bytes::from)
                }
                Some(&OLDER_REQUEST) => self.above()?.older_request(request.slice(1..)).await,
                Some(_) | None => {
                    let members = &self.above()?.members;
                    members.member(NodeId(node), &request).await.map(Bytes::from)
                }
            },
            (Lane::Join, caller) => {
                self.above()?.members.join(caller, &request).await.map(Bytes::from)
            }
            (Lane::Forward, Caller::Stranger { .. }) | (Lane::Raft | Lane::Snapshot, _) => {
                Err(Refusal::Denied("not on this lane".into()))
            }
        }
    }
}

fn starting() -> Refusal {
    Refusal::Unavailable("the node is starting".into())
}

impl Service for WireService {
    fn call(
        &self,
        from: Caller,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move {
            if lane == Lane::Raft {
                return self.raft()?.call(from, lane, request).await;
            }
            // Contain panics, so that one bad message cannot crash each node that it is retried on.
            let answer = pin!(self.answer(from, lane, request));
            match panics::contain_future(answer).await {
                Ok(answer) => answer,
                // Keep unwinding, so that the sender sees an unknown outcome instead of a
                // rejection.
                Err(panicked) => resume_unwind(Box::new(panicked.0)),
            }
        })
    }

    fn receive(
        &self,
        from: u64,
        header: Bytes,
        body: Incoming,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move { self.raft()?.receive(from, header, body).await })
    }
}

/// Forwards client requests to the leader over the peer transport.
#[derive(Clone, Debug)]
pub(super) struct ToLeader {
    pub(super) peers: Peers,
    pub(super) addresses: Arc<cluster_service::Roster>,
}

impl Forwarder for ToLeader {
    fn forward(
        &self,
        to: NodeId,
        form: ForwardFormat,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, ForwardError>> {
        Box::pin(async move {
            let Some(address) = raft_store::Addresses::peer_address(&*self.addresses, to) else {
                return Err(ForwardError::NotSent);
            };
            let mut framed = Vec::with_capacity(request.len() + 1);
            framed.push(match form {
                ForwardFormat::Typed => REQUEST_PREFIX,
                ForwardFormat::Legacy => OLDER_REQUEST,
            });
            framed.extend_from_slice(&request);
            let call = self.peers.call(to.0, &address, Lane::Forward, framed.into(), deadline);
            call.await.map_err(|error| match error {
                CallError::Refused(Refusal::Invalid(_)) => ForwardError::UnknownFormat,
                CallError::NotSent(_) | CallError::Refused(_) => ForwardError::NotSent,
                CallError::Unknown(_) => ForwardError::Unknown,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    /// The other prefix bytes are covered by golden files in the crates that define them.
    #[test]
    fn the_legacy_prefix_is_the_released_one() {
        assert_eq!(super::OLDER_REQUEST, 1);
    }
}
