//! How the expected members of an installation tell one another how far they are, before there is a
//! cluster and after.
//!
//! Both sides prove their keys in the handshake, and that they have the shared secret by a tag over
//! these keys. What is told decides whether a cluster is founded, so nobody else may have a say.

use std::sync::Arc;

use pipeline::NoEntropy;
use thiserror::Error;
use tokio::time::Instant;
use transport::{BoxFuture, Bytes, CallError, Caller, Incoming, Lane, Peers, Refusal, Service};

use super::shared::Installation;
use super::unattended::Unattended;
use crate::protocol::{Greeted, Greeting, JoinAnswer, JoinRequest, Stage};

/// Why nothing can be concluded of another expected member.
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
    #[error("it answered something else")]
    Unexpected,
}

/// Asks another expected member.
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

/// `stage` for whoever greets with the right tag.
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

/// What answers on the peers' wire of a node that belongs to no cluster: greetings, and nothing else.
#[derive(Debug)]
pub struct Candidate {
    name: String,
    installation: Arc<Installation>,
    own_spki: Vec<u8>,
    /// Its volume belonged to a cluster.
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

/// What a member answers to a greeting.
pub(crate) fn greeted(
    unattended: &Unattended,
    asker: &[u8],
    greeting: &Greeting,
) -> Result<JoinAnswer, Refusal> {
    let installation = unattended
        .installation()
        .ok_or_else(|| Refusal::Denied("its cluster admits nobody by itself".into()))?;
    let unavailable = |error: pipeline::Error| Refusal::Unavailable(error.to_string());
    let admits = unattended.admits().map_err(unavailable)?;
    let removed_you = unattended.was_removed(asker).map_err(unavailable)?;
    let own = unattended.own_identity();
    let own = own.ok_or_else(|| Refusal::Unavailable("it does not know itself yet".into()))?;
    let stage = Stage::Member { lineage: unattended.lineage(), admits, removed_you };
    answer(installation, &own, asker, greeting, stage)
}
