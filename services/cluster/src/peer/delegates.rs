//! Delegate keys: in-memory keys that authenticate a member while its HSM is unavailable.
//!
//! A member's identity key lives in its HSM. Without a delegate key, a member with a failed HSM
//! could not open connections, and two such members could not even elect a leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model_types::{Lineage, NodeId, Time};
use tokio::time::Instant;
use transport::{Identity, MemoryKey, SignError};

use crate::lock::lock;
use crate::protocol::SignedDelegation;

/// The lifetime of a delegate key, the in-memory key that authenticates a member while its HSM is
/// down. It is long enough for an outage over a weekend.
pub(crate) const DELEGATION_TTL: Duration = Duration::from_hours(72);
/// The tolerated clock skew between members.
const MAX_CLOCK_SKEW: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(crate) struct DelegateKeys {
    own: Mutex<Option<OwnDelegation>>,
    others: Mutex<BTreeMap<NodeId, VerifiedDelegation>>,
}

#[derive(Clone, Debug)]
struct OwnDelegation {
    key: MemoryKey,
    signed: SignedDelegation,
    until: Instant,
}

#[derive(Debug)]
struct VerifiedDelegation {
    key: Vec<u8>,
    signed_until: Time,
    until: Instant,
}

/// Why a member's delegate key (its fallback TLS key for HSM outages) was rejected.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub(crate) enum DelegationError {
    #[error("the delegation belongs to another cluster")]
    Lineage,
    #[error("the delegation has expired or is valid for too long: compare the clocks")]
    Time,
    #[error("a newer delegation exists")]
    Superseded,
    #[error("the member's identity key did not sign it")]
    Signature,
}

impl DelegateKeys {
    /// Returns this node's in-memory fallback key for HSM outages, so that the caller can certify
    /// it with the identity key in the HSM. The same key is reused for the life of the process.
    pub(crate) fn own_key(&self) -> Result<MemoryKey, SignError> {
        let own = lock(&self.own).as_ref().map(|own| own.key.clone());
        own.map_or_else(MemoryKey::generate, Ok)
    }

    /// Stores this node's fallback key for HSM outages, with the proof of ownership that the node's
    /// identity key signed.
    pub(crate) fn set_own(&self, key: MemoryKey, signed: SignedDelegation) {
        *lock(&self.own) =
            Some(OwnDelegation { key, signed, until: Instant::now() + DELEGATION_TTL });
    }

    fn own(&self) -> Option<OwnDelegation> {
        lock(&self.own).clone().filter(|own| own.until > Instant::now())
    }

    /// Returns the in-memory fallback (delegate) key that authenticates this node to its peers over
    /// TLS while its HSM is unavailable.
    pub(crate) fn identity(&self) -> Option<Arc<dyn Identity>> {
        self.own().map(|own| Arc::new(own.key) as Arc<dyn Identity>)
    }

    /// Returns the signed document that proves to peers that this node's fallback key for HSM
    /// outages belongs to it.
    pub(crate) fn signed(&self) -> Option<SignedDelegation> {
        self.own().map(|own| own.signed)
    }

    /// Returns the member that uses `key` as its fallback TLS key during HSM outages. Returns
    /// `None` if the key is unknown or has expired.
    pub(crate) fn node(&self, key: &[u8]) -> Option<NodeId> {
        let others = lock(&self.others);
        let (node, verified) = others.iter().find(|(_, verified)| verified.key == key)?;
        (verified.until > Instant::now()).then_some(*node)
    }

    /// Stores another member's fallback key for HSM outages, after verifying that the member's
    /// identity key signed it.
    pub(crate) fn accept(
        &self,
        signed: &SignedDelegation,
        identity: &[u8],
        lineage: Lineage,
        now: Time,
    ) -> Result<(), DelegationError> {
        let SignedDelegation { delegation, signature } = signed;
        if delegation.lineage != lineage {
            return Err(DelegationError::Lineage);
        }
        let remaining = Duration::from_millis(delegation.until.0.saturating_sub(now.0));
        if remaining.is_zero() || remaining > DELEGATION_TTL + MAX_CLOCK_SKEW {
            return Err(DelegationError::Time);
        }
        let known = |others: &BTreeMap<NodeId, VerifiedDelegation>| {
            let known = others.get(&delegation.node)?;
            Some((known.signed_until, known.key == delegation.key))
        };
        match known(&lock(&self.others)) {
            Some((valid_until, true)) if valid_until == delegation.until => return Ok(()),
            Some((valid_until, _)) if valid_until > delegation.until => {
                return Err(DelegationError::Superseded);
            }
            Some(_) | None => {}
        }
        if !transport::is_valid_signature(identity, &delegation.to_sign(), signature) {
            return Err(DelegationError::Signature);
        }
        let verified = VerifiedDelegation {
            key: delegation.key.clone(),
            signed_until: delegation.until,
            until: Instant::now() + remaining,
        };
        self.store(delegation.node, verified)
    }

    /// Stores a delegation, unless a newer one arrived while its signature was being verified.
    fn store(&self, node: NodeId, verified: VerifiedDelegation) -> Result<(), DelegationError> {
        let mut others = lock(&self.others);
        if others.get(&node).is_some_and(|known| known.signed_until > verified.signed_until) {
            return Err(DelegationError::Superseded);
        }
        others.insert(node, verified);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Delegation;

    const LINEAGE: Lineage = Lineage([7; 16]);
    const NOW: Time = Time(1_000_000_000);

    fn after(span: Duration) -> Time {
        Time(NOW.0 + u64::try_from(span.as_millis()).unwrap())
    }

    fn signed(identity: &MemoryKey, delegation: Delegation) -> SignedDelegation {
        let signature = identity.sign(&delegation.to_sign()).unwrap();
        SignedDelegation { delegation, signature }
    }

    #[test]
    fn an_older_delegation_that_is_verified_last_does_not_return() {
        let verified = |key: &[u8], signed_until| VerifiedDelegation {
            key: key.to_vec(),
            signed_until,
            until: Instant::now() + DELEGATION_TTL,
        };
        let delegates = DelegateKeys::default();
        delegates.store(NodeId(2), verified(b"newer", Time(2))).unwrap();
        let late = delegates.store(NodeId(2), verified(b"older", Time(1)));
        assert_eq!(late, Err(DelegationError::Superseded));
        assert_eq!([b"older", b"newer"].map(|key| delegates.node(key)), [None, Some(NodeId(2))]);
    }

    #[tokio::test(start_paused = true)]
    async fn delegate_key_authenticates_one_member_until_it_expires() {
        let [identity, untrusted_key, key, newer] =
            [(); 4].map(|()| MemoryKey::generate().unwrap());
        let good = Delegation {
            lineage: LINEAGE,
            node: NodeId(2),
            key: key.spki().to_vec(),
            until: after(DELEGATION_TTL),
        };
        let delegates = DelegateKeys::default();
        let accept = |signed| delegates.accept(&signed, identity.spki(), LINEAGE, NOW);
        for (expected, invalid) in [
            (
                DelegationError::Lineage,
                signed(&identity, Delegation { lineage: Lineage([8; 16]), ..good.clone() }),
            ),
            (DelegationError::Time, signed(&identity, Delegation { until: NOW, ..good.clone() })),
            (
                DelegationError::Time,
                signed(&identity, Delegation { until: after(2 * DELEGATION_TTL), ..good.clone() }),
            ),
            (DelegationError::Signature, signed(&untrusted_key, good.clone())),
            (
                DelegationError::Signature,
                SignedDelegation {
                    delegation: Delegation { node: NodeId(3), ..good.clone() },
                    ..signed(&identity, good.clone())
                },
            ),
        ] {
            assert_eq!(accept(invalid), Err(expected));
            assert_eq!(delegates.node(key.spki()), None, "{expected}");
        }

        accept(signed(&identity, good.clone())).unwrap();
        assert_eq!(delegates.node(key.spki()), Some(NodeId(2)));
        assert_eq!(delegates.node(newer.spki()), None);
        // Simulate a restart of the member, after which it presents a new in-memory fallback key.
        let later = after(DELEGATION_TTL + Duration::from_mins(1));
        let next = Delegation { key: newer.spki().to_vec(), until: later, ..good.clone() };
        accept(signed(&identity, next)).unwrap();
        assert_eq!(accept(signed(&identity, good)), Err(DelegationError::Superseded));
        assert_eq!(delegates.node(key.spki()), None, "the previous delegate key must be rejected");
        tokio::time::advance(DELEGATION_TTL).await;
        assert_eq!(delegates.node(newer.spki()), Some(NodeId(2)));
        tokio::time::advance(Duration::from_mins(1)).await;
        assert_eq!(delegates.node(newer.spki()), None);
    }
}
