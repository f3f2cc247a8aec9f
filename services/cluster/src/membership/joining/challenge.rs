//! A challenge that tests whether a joining node's HSM can import a KEK encrypted to the node's
//! public key.
//!
//! The leader generates a throwaway KEK and wraps it to the joining node and to itself. The node
//! imports it like a real KEK and uses it to encrypt a digest of its own identity, so no other node
//! can reuse the response. Both HSMs then destroy the KEK. Challenges are not replicated, so a new
//! leader issues a new one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crypto::{GcmCiphertext, SecretBytes};
use hsm::{HsmError, KekId, Slot};
use model_types::Lineage;
use pipeline::Error;
use serde::Serialize;
use tokio::time::Instant;
use wrapping::hsm_error;

use crate::handles::Handles;
use crate::lock::lock;
use crate::membership::roster::Roster;
use crate::protocol::Challenge;

/// The domain separator of the challenge digest, also used as AAD when the digest is encrypted.
const LABEL: &str = "strongroom.challenge.v1";
const TTL: Duration = Duration::from_secs(30);
/// The maximum number of outstanding challenges.
const MAX_PENDING_CHALLENGES: usize = 32;

/// The joining node's identity key, proved in the TLS handshake, and the other details that it
/// claims.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub(crate) struct JoinerIdentity<'a> {
    pub(crate) lineage: Lineage,
    pub(crate) name: &'a str,
    pub(crate) enrolment: &'a [u8],
    pub(crate) identity: &'a [u8],
}

/// The outstanding challenges that this node issued as leader. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct UnwrapChallenges {
    handles: Handles,
    slot: Slot,
    roster: Arc<Roster>,
    open: Arc<Mutex<PendingChallenges>>,
}

type PendingChallenges = BTreeMap<[u8; 16], PendingChallenge>;

#[derive(Debug)]
struct PendingChallenge {
    /// The leader's own encrypted copy of the throwaway KEK that it sent to the joining node. The
    /// leader needs it to verify the node's answer to the challenge.
    share: Vec<u8>,
    canary: Vec<u8>,
    expected: [u8; 32],
    expires_at: Instant,
}

impl UnwrapChallenges {
    pub(crate) fn new(handles: Handles, slot: Slot, roster: Arc<Roster>) -> Self {
        Self { handles, slot, roster, open: Arc::default() }
    }

    pub(crate) async fn issue(&self, joiner: &JoinerIdentity<'_>) -> Result<Challenge, Error> {
        // Fail before doing any HSM work if too many challenges are outstanding. The limit is
        // checked again when the new challenge is stored.
        drop(self.lock_with_capacity()?);
        let own = self.roster.peer(self.handles.local.node_id());
        let own = own.ok_or(Error::NotLeader { leader: None })?.statement.enrolment;
        let id = self.handles.local.environment().random_id()?;
        let recipients = vec![joiner.enrolment.to_vec(), own];
        let pending = self.slot.generate_kek(KekId(id), recipients).await.map_err(hsm_error)?;
        let [share, own]: [Vec<u8>; 2] = pending.shares.try_into().map_err(|_| {
            hsm_error(HsmError::Device(
                "expected one wrapped KEK for each of the two recipients".into(),
            ))
        })?;
        let canary = pending.canary;
        let expires_at = Instant::now() + TTL;
        let expected = transcript(id, joiner);
        let pending = PendingChallenge { share: own, canary: canary.clone(), expected, expires_at };
        self.lock_with_capacity()?.insert(id, pending);
        Ok(Challenge { id, share, canary })
    }

    /// Returns whether `sealed` is the correct response to challenge `id` for this joining node.
    /// Each challenge allows one attempt.
    pub(crate) async fn verify(
        &self,
        id: [u8; 16],
        joiner: &JoinerIdentity<'_>,
        sealed: Vec<u8>,
    ) -> Result<bool, Error> {
        let pending = lock(&self.open).remove(&id);
        let Some(pending) = pending.filter(|pending| pending.expires_at > Instant::now()) else {
            // The challenge has expired or was issued by another leader. This error makes the
            // joining node start over.
            return Err(Error::NotLeader { leader: None });
        };
        if pending.expected != transcript(id, joiner) {
            return Ok(false);
        }
        let opened = self.open(id, pending, sealed).await;
        let _ = self.slot.destroy_kek(KekId(id)).await;
        opened
    }

    async fn open(
        &self,
        id: [u8; 16],
        pending: PendingChallenge,
        sealed: Vec<u8>,
    ) -> Result<bool, Error> {
        let Some(sealed) = GcmCiphertext::from_bytes(pending.expected.len(), &sealed) else {
            return Ok(false);
        };
        self.slot.import_kek(KekId(id), pending.share, pending.canary).await.map_err(hsm_error)?;
        match self.slot.unwrap(KekId(id), sealed, LABEL.as_bytes().to_vec()).await {
            Ok(opened) => Ok(opened.expose(|bytes| bytes == pending.expected)),
            Err(HsmError::Integrity) => Ok(false),
            Err(error) => Err(hsm_error(error)),
        }
    }

    /// Locks the outstanding challenges and drops expired ones. Fails if there is no room for
    /// another.
    fn lock_with_capacity(&self) -> Result<MutexGuard<'_, PendingChallenges>, Error> {
        let mut open = lock(&self.open);
        let now = Instant::now();
        open.retain(|_, pending| pending.expires_at > now);
        if open.len() >= MAX_PENDING_CHALLENGES {
            return Err(Error::RateLimited("too many nodes ask to join at once".into()));
        }
        Ok(open)
    }
}

/// Answers a challenge on the joining node: imports the throwaway KEK, encrypts a digest of the
/// node's identity, and destroys the KEK.
pub(crate) async fn respond(
    slot: &Slot,
    challenge: &Challenge,
    joiner: &JoinerIdentity<'_>,
) -> Result<Vec<u8>, HsmError> {
    let Challenge { id, share, canary } = challenge.clone();
    let digest = SecretBytes::from_zeroizing(transcript(id, joiner).to_vec().into());
    let kek = KekId(id);
    // An import can fail its checks after it has stored the KEK.
    let sealed = match slot.import_kek(kek, share, canary).await {
        Ok(()) => slot.wrap(kek, digest, LABEL.as_bytes().to_vec()).await,
        Err(error) => Err(error),
    };
    let destroyed = slot.destroy_kek(kek).await;
    let sealed = sealed?;
    destroyed.map(|()| sealed.to_bytes())
}

fn transcript(id: [u8; 16], joiner: &JoinerIdentity<'_>) -> [u8; 32] {
    crypto::sha256(&trust::encode(&(LABEL, id, joiner)))
}
