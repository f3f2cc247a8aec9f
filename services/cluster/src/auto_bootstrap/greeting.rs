//! The greeting RPC, with which auto-bootstrap nodes learn whether their peers belong to a cluster.
//!
//! Both sides prove their identity keys in the TLS handshake, and prove knowledge of the shared
//! secret with a MAC over those keys. The responses decide whether a cluster is bootstrapped, so
//! they must be authenticated.

use std::sync::Arc;

use pipeline::EntropyError;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::Instant;
use transport::{
    BoxFuture, Bytes, CallError, Channel, PeerCaller, PeerRejection, Peers, Service, UploadBody,
};

use super::admission::AutoAdmission;
use super::config::AutoBootstrap;
use crate::protocol::{BootstrapStage, Greeting, GreetingResponse, JoinRequest, JoinResponse};

/// The rejection of a greeting with a wrong MAC. All releases send this text, and nothing else tells
/// it from other denials.
const OTHER_SECRET: &str = "it has another shared secret";

/// Why asking a peer whether it belongs to a cluster failed.
#[derive(Debug, Error)]
pub(crate) enum GreetingError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Random(#[from] EntropyError),
    #[error(transparent)]
    Malformed(#[from] trust::RecordDecodeError),
    #[error("{OTHER_SECRET}")]
    OtherSecret,
    /// The peer is empty, but objects to a new cluster for this reason.
    #[error("{0}")]
    Objection(String),
    #[error("{0}")]
    Rejected(String),
    #[error("it sent an unexpected response")]
    Unexpected,
}

/// Asks the node at `address` whether it belongs to a cluster, and checks that the response was
/// made with the shared bootstrap secret.
pub(crate) async fn greet(
    peers: &Peers,
    own_spki: &[u8],
    auto_bootstrap: &AutoBootstrap,
    address: &str,
    deadline: Instant,
) -> Result<BootstrapStage, GreetingError> {
    let server = peers.connect_for_join(address, deadline).await?;
    let nonce = auto_bootstrap.environment().random_id()?;
    let server_spki = &server.server_spki;
    let tag = auto_bootstrap.tag(&[b"greeting", own_spki, server_spki, &nonce]);
    let request = JoinRequest::Greet(Box::new(Greeting { nonce, tag }));
    let response = match server.call(Bytes::from(trust::encode(&request)), deadline).await {
        Err(CallError::Rejected(PeerRejection::Denied(reason))) if reason == OTHER_SECRET => {
            return Err(GreetingError::OtherSecret);
        }
        response => response?,
    };
    match trust::decode(&response)? {
        JoinResponse::Greeted(greeted) => {
            let GreetingResponse { stage, tag } = *greeted;
            let expected = response_tag(auto_bootstrap, server_spki, own_spki, &nonce, &stage);
            let same = crypto::digest::equal(&tag, &expected);
            if same { Ok(stage) } else { Err(GreetingError::OtherSecret) }
        }
        JoinResponse::Refused(reason) => Err(GreetingError::Objection(reason)),
        JoinResponse::Unavailable(reason) => Err(GreetingError::Rejected(reason)),
        JoinResponse::Identity { .. }
        | JoinResponse::Pending { .. }
        | JoinResponse::Admitted(_)
        | JoinResponse::Introduced
        | JoinResponse::Format { .. }
        | JoinResponse::Challenge(_)
        | JoinResponse::Grantable { .. }
        | JoinResponse::Delegate(_)
        | JoinResponse::Process(_)
        | JoinResponse::Operators { .. } => Err(GreetingError::Unexpected),
    }
}

/// Answers a peer that asks whether this node belongs to a cluster. Verifies the request's MAC, and
/// returns `stage` with a MAC of its own.
fn build_response(
    auto_bootstrap: &AutoBootstrap,
    own_spki: &[u8],
    client_spki: &[u8],
    greeting: &Greeting,
    stage: BootstrapStage,
) -> Result<JoinResponse, PeerRejection> {
    let Greeting { nonce, tag } = greeting;
    let expected = auto_bootstrap.tag(&[b"greeting", client_spki, own_spki, nonce]);
    if !crypto::digest::equal(tag, &expected) {
        return Err(PeerRejection::Denied(OTHER_SECRET.into()));
    }
    let tag = response_tag(auto_bootstrap, own_spki, client_spki, nonce, &stage);
    Ok(JoinResponse::Greeted(Box::new(GreetingResponse { stage, tag })))
}

fn response_tag(
    auto_bootstrap: &AutoBootstrap,
    by: &[u8],
    to: &[u8],
    nonce: &[u8],
    stage: &BootstrapStage,
) -> [u8; 32] {
    auto_bootstrap.tag(&[b"greeted", by, to, nonce, &trust::encode(stage)])
}

/// The RPC handler of a node that has no cluster yet. It only answers peers that ask whether this
/// node belongs to a cluster.
#[derive(Debug)]
pub struct GreetingServer {
    name: String,
    auto_bootstrap: Arc<AutoBootstrap>,
    own_spki: Vec<u8>,
    /// Whether this node's volume once belonged to a cluster.
    returning: bool,
    /// Why this node does not agree to a new cluster, if it does not.
    objection: watch::Receiver<Option<String>>,
}

impl GreetingServer {
    pub fn new(
        name: String,
        auto_bootstrap: Arc<AutoBootstrap>,
        own_spki: Vec<u8>,
        returning: bool,
        objection: watch::Receiver<Option<String>>,
    ) -> Self {
        Self { name, auto_bootstrap, own_spki, returning, objection }
    }

    fn handle_greeting(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: &[u8],
    ) -> Result<Bytes, PeerRejection> {
        let (Channel::Join, PeerCaller::NonMember { spki }) = (channel, from) else {
            return Err(PeerRejection::Unavailable("it belongs to no cluster yet".into()));
        };
        let request: JoinRequest =
            trust::decode(request).map_err(|error| PeerRejection::Invalid(error.to_string()))?;
        let JoinRequest::Greet(greeting) = request else {
            return Err(PeerRejection::Unavailable("it belongs to no cluster yet".into()));
        };
        let stage = if self.returning {
            BootstrapStage::Returning
        } else {
            BootstrapStage::Empty {
                name: self.name.clone(),
                expects: self.auto_bootstrap.config_digest(),
            }
        };
        let response =
            build_response(&self.auto_bootstrap, &self.own_spki, &spki, &greeting, stage)?;
        // The node that bootstraps may have no bucket or another one, so each node has a veto. Only
        // a peer that has proved the secret learns the reason.
        let objection = self.objection.borrow().clone().filter(|_| !self.returning);
        let response = objection.map_or(response, JoinResponse::Refused);
        Ok(Bytes::from(trust::encode(&response)))
    }
}

impl Service for GreetingServer {
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move { self.handle_greeting(from, channel, &request) })
    }

    fn receive(
        &self,
        _: u64,
        _: Bytes,
        _: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async { Err(PeerRejection::Unavailable("it belongs to no cluster yet".into())) })
    }
}

/// Answers a starting node that asks whether this node belongs to a cluster. Used once this node is
/// a member.
pub(crate) fn handle_greeting(
    auto_admission: &AutoAdmission,
    client_spki: &[u8],
    greeting: &Greeting,
) -> Result<JoinResponse, PeerRejection> {
    let auto_bootstrap = auto_admission.config().ok_or_else(|| {
        PeerRejection::Denied("its cluster does not admit nodes automatically".into())
    })?;
    let unavailable = |error: pipeline::Error| PeerRejection::Unavailable(error.to_string());
    let admits = auto_admission.active_operators_digest().map_err(unavailable)?;
    let removed_you = auto_admission.was_removed(client_spki).map_err(unavailable)?;
    let own = auto_admission.own_identity();
    let own = own.ok_or_else(|| {
        PeerRejection::Unavailable("it has not loaded its own member record yet".into())
    })?;
    let stage = BootstrapStage::Member { lineage: auto_admission.lineage(), admits, removed_you };
    build_response(auto_bootstrap, &own, client_spki, greeting, stage)
}
