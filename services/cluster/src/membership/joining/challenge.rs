//! The unwrap challenge, which proves that a joining node's HSM can import a KEK with its enrolment
//! key.
//!
//! The leader generates a throwaway KEK and wraps it to the joining node and to itself. The node
//! imports it like a real KEK and uses it to encrypt a digest of its own identity, so no other node
//! can reuse the response. Both HSMs then destroy the KEK. Challenges are not replicated, so a new
//! leader issues a new one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crypto::{Sealed, SecretBytes};
use hsm::{HsmError, KekId, Slot};
use model_types::Lineage;
use pipeline::Error;
use serde::Serialize;
use tokio::time::Instant;
use wrapping::unserved;

use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;
use crate::protocol::Challenge;

/// The domain separator of the challenge digest, also used as AAD when the digest is encrypted.
const LABEL: &str = "strongroom.challenge.v1";
const TTL: Duration = Duration::from_secs(30);
/// The maximum number of outstanding challenges.
const MOST: usize = 32;

/// The joining node's identity key, proved in the TLS handshake, and the other details that it
/// claims.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub(crate) struct Asker<'a> {
    pub(crate) lineage: Lineage,
    pub(crate) name: &'a str,
    pub(crate) enrolment: &'a [u8],
    pub(crate) identity: &'a [u8],
}

/// The outstanding challenges that this node issued as leader. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct Challenges {
    handles: Handles,
    slot: Slot,
    roster: Arc<Roster>,
    open: Arc<Mutex<Open>>,
}

type Open = BTreeMap<[u8; 16], Made>;

#[derive(Debug)]
struct Made {
    /// The throwaway KEK wrapped to the leader, which needs it to verify the response.
    share: Vec<u8>,
    canary: Vec<u8>,
    expected: [u8; 32],
    until: Instant,
}

impl Challenges {
    pub(crate) fn new(handles: Handles, slot: Slot, roster: Arc<Roster>) -> Self {
        Self { handles, slot, roster, open: Arc::default() }
    }

    pub(crate) async fn make(&self, asker: &Asker<'_>) -> Result<Challenge, Error> {
        // Check capacity before doing any HSM work. It is checked again when the challenge is
        // stored.
        drop(self.room()?);
        let own = self.roster.peer(self.handles.local.node_id());
        let own = own.ok_or(Error::NotLeader { leader: None })?.statement.enrolment;
        let id = self.handles.local.seams().id()?;
        let recipients = vec![asker.enrolment.to_vec(), own];
        let made = self.slot.make_epoch(KekId(id), recipients).await.map_err(unserved)?;
        let [share, own]: [Vec<u8>; 2] = made.shares.try_into().map_err(|_| {
            unserved(HsmError::Device(
                "expected one wrapped KEK for each of the two recipients".into(),
            ))
        })?;
        let (canary, until) = (made.canary, Instant::now() + TTL);
        let expected = transcript(id, asker);
        let made = Made { share: own, canary: canary.clone(), expected, until };
        self.room()?.insert(id, made);
        Ok(Challenge { id, share, canary })
    }

    /// Returns whether `sealed` is the correct response to challenge `id` for this joining node.
    /// Each challenge allows one attempt.
    pub(crate) async fn is_answered(
        &self,
        id: [u8; 16],
        asker: &Asker<'_>,
        sealed: Vec<u8>,
    ) -> Result<bool, Error> {
        let made = lock(&self.open).remove(&id);
        let Some(made) = made.filter(|made| made.until > Instant::now()) else {
            // The challenge has expired or was issued by another leader. This error makes the
            // joining node start over.
            return Err(Error::NotLeader { leader: None });
        };
        if made.expected != transcript(id, asker) {
            return Ok(false);
        }
        let opened = self.open(id, made, sealed).await;
        let _ = self.slot.forget(KekId(id)).await;
        opened
    }

    async fn open(&self, id: [u8; 16], made: Made, sealed: Vec<u8>) -> Result<bool, Error> {
        let Some(sealed) = Sealed::of_length(made.expected.len(), &sealed) else {
            return Ok(false);
        };
        self.slot.accept_share(KekId(id), made.share, made.canary).await.map_err(unserved)?;
        match self.slot.unwrap(KekId(id), sealed, LABEL.as_bytes().to_vec()).await {
            Ok(opened) => Ok(opened.expose(|bytes| bytes == made.expected)),
            Err(HsmError::Integrity) => Ok(false),
            Err(error) => Err(unserved(error)),
        }
    }

    /// Locks the outstanding challenges and drops expired ones. Fails if there is no room for
    /// another.
    fn room(&self) -> Result<MutexGuard<'_, Open>, Error> {
        let (mut open, now) = (lock(&self.open), Instant::now());
        open.retain(|_, made| made.until > now);
        if open.len() >= MOST {
            return Err(Error::RateLimited("too many nodes ask to join at once".into()));
        }
        Ok(open)
    }
}

/// Answers a challenge on the joining node: imports the throwaway KEK, encrypts a digest of the
/// node's identity, and destroys the KEK.
pub(crate) async fn answer(
    slot: &Slot,
    challenge: &Challenge,
    asker: &Asker<'_>,
) -> Result<Vec<u8>, HsmError> {
    let Challenge { id, share, canary } = challenge.clone();
    let said = SecretBytes::from_zeroizing(transcript(id, asker).to_vec().into());
    let kek = KekId(id);
    slot.accept_share(kek, share, canary).await?;
    let sealed = slot.wrap(kek, said, LABEL.as_bytes().to_vec()).await;
    let forgotten = slot.forget(kek).await;
    let sealed = sealed?;
    forgotten.map(|()| sealed.to_bytes())
}

fn transcript(id: [u8; 16], asker: &Asker<'_>) -> [u8; 32] {
    crypto::sha256(&trust::encode(&(LABEL, id, asker)))
}
