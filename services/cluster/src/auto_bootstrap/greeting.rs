//! The greeting RPC, with which auto-bootstrap nodes learn whether their peers belong to a cluster.
//!
//! Both sides prove their identity keys in the TLS handshake, and prove knowledge of the shared
//! secret with a MAC over those keys. The responses decide whether a cluster is bootstrapped, so
//! they must be authenticated.

use std::sync::Arc;

use pipeline::NoEntropy;
use thiserror::Error;
use tokio::time::Instant;
use transport::{BoxFuture, Bytes, CallError, Caller, Incoming, Lane, Peers, Refusal, Service};

use super::admission::Unattended;
use super::config::Installation;
use crate::protocol::{Greeted, Greeting, JoinAnswer, JoinRequest, Stage};

/// Why a peer's bootstrap stage could not be determined.
#[derive(Debug, Error)]
pub(crate) enum Unheard {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Random(#[from] NoEntropy),
    #[error(transparent)]
    Malformed(#[from] trust::Undecodable),
    #[error("it has another shared secret")]
    OtherSecret,
    #[error("{0}")]
    Refused(String),
    #[error("it sent an unexpected response")]
    Unexpected,
}

/// Queries the bootstrap stage of the node at `address` and authenticates the response.
pub(crate) async fn greet(
    peers: &Peers,
    own_spki: &[u8],
    installation: &Installation,
    address: &str,
    deadline: Instant,
) -> Result<Stage, Unheard> {
    let server = peers.introduce(address, deadline).await?;
    let nonce = installation.seams().id()?;
    let theirs = &server.server_spki;
    let tag = installation.tag(&[b"greeting", own_spki, theirs, &nonce]);
    let request = JoinRequest::Greet(Box::new(Greeting { nonce, tag }));
    let answer = server.call(Bytes::from(trust::encode(&request)), deadline).await?;
    match trust::decode(&answer)? {
        JoinAnswer::Greeted(greeted) => {
            let Greeted { stage, tag } = *greeted;
            let expected = answered(installation, theirs, own_spki, &nonce, &stage);
            let same = crypto::digest::equal(&tag, &expected);
            if same { Ok(stage) } else { Err(Unheard::OtherSecret) }
        }
        JoinAnswer::Unavailable(why) | JoinAnswer::Refused(why) => Err(Unheard::Refused(why)),
        JoinAnswer::Presence { .. }
        | JoinAnswer::Pending { .. }
        | JoinAnswer::Admitted(_)
        | JoinAnswer::Introduced
        | JoinAnswer::Format { .. }
        | JoinAnswer::Challenge(_)
        | JoinAnswer::Grantable { .. }
        | JoinAnswer::Delegate(_)
        | JoinAnswer::Process(_)
        | JoinAnswer::Operators { .. } => Err(Unheard::Unexpected),
    }
}

/// Verifies the greeting's MAC and returns `stage` in an authenticated response.
fn answer(
    installation: &Installation,
    own_spki: &[u8],
    asker: &[u8],
    greeting: &Greeting,
    stage: Stage,
) -> Result<JoinAnswer, Refusal> {
    let Greeting { nonce, tag } = greeting;
    let expected = installation.tag(&[b"greeting", asker, own_spki, nonce]);
    if !crypto::digest::equal(tag, &expected) {
        return Err(Refusal::Denied("it has another shared secret".into()));
    }
    let tag = answered(installation, own_spki, asker, nonce, &stage);
    Ok(JoinAnswer::Greeted(Box::new(Greeted { stage, tag })))
}

fn answered(
    installation: &Installation,
    by: &[u8],
    to: &[u8],
    nonce: &[u8],
    stage: &Stage,
) -> [u8; 32] {
    installation.tag(&[b"greeted", by, to, nonce, &trust::encode(stage)])
}

/// The peer service of a node that has no cluster yet. It handles only auto-bootstrap greetings.
#[derive(Debug)]
pub struct Candidate {
    name: String,
    installation: Arc<Installation>,
    own_spki: Vec<u8>,
    /// Whether this node's volume once belonged to a cluster.
    returning: bool,
}

impl Candidate {
    pub fn new(
        name: String,
        installation: Arc<Installation>,
        own_spki: Vec<u8>,
        returning: bool,
    ) -> Self {
        Self { name, installation, own_spki, returning }
    }

    fn greeted(&self, from: Caller, lane: Lane, request: &[u8]) -> Result<Bytes, Refusal> {
        let (Lane::Join, Caller::Stranger { spki }) = (lane, from) else {
            return Err(Refusal::Unavailable("it belongs to no cluster yet".into()));
        };
        let request: JoinRequest =
            trust::decode(request).map_err(|error| Refusal::Invalid(error.to_string()))?;
        let JoinRequest::Greet(greeting) = request else {
            return Err(Refusal::Unavailable("it belongs to no cluster yet".into()));
        };
        let stage = if self.returning {
            Stage::Returning
        } else {
            Stage::Empty { name: self.name.clone(), expects: self.installation.expects() }
        };
        let answer = answer(&self.installation, &self.own_spki, &spki, &greeting, stage)?;
        Ok(Bytes::from(trust::encode(&answer)))
    }
}

impl Service for Candidate {
    fn call(
        &self,
        from: Caller,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move { self.greeted(from, lane, &request) })
    }

    fn receive(&self, _: u64, _: Bytes, _: Incoming) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async { Err(Refusal::Unavailable("it belongs to no cluster yet".into())) })
    }
}

/// Handles an auto-bootstrap greeting on a node that is already a cluster member.
pub(crate) fn greeted(
    unattended: &Unattended,
    asker: &[u8],
    greeting: &Greeting,
) -> Result<JoinAnswer, Refusal> {
    let installation = unattended
        .installation()
        .ok_or_else(|| Refusal::Denied("its cluster does not admit nodes automatically".into()))?;
    let unavailable = |error: pipeline::Error| Refusal::Unavailable(error.to_string());
    let admits = unattended.admits().map_err(unavailable)?;
    let removed_you = unattended.was_removed(asker).map_err(unavailable)?;
    let own = unattended.own_identity();
    let own = own.ok_or_else(|| {
        Refusal::Unavailable("it has not loaded its own member record yet".into())
    })?;
    let stage = Stage::Member { lineage: unattended.lineage(), admits, removed_you };
    answer(installation, &own, asker, greeting, stage)
}
