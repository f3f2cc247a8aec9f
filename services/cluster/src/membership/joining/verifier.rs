//! Verifies signatures from untrusted peers on a blocking thread, so that they cannot delay Raft
//! heartbeats. Verifications run one at a time, and at most once a second per peer.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::lock::lock;
use crate::protocol::JoinResponse;

const INTERVAL: Duration = Duration::from_secs(1);

/// The kind of signed data that an unknown peer sends to prove its membership. Each kind has its
/// own rate limit, because a peer sends operator key changes and member records back to back.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) enum PayloadKind {
    Operators,
    Members,
}

#[derive(Debug, Default)]
pub(crate) struct ThrottledVerifier {
    /// When each peer, identified by its public key, last asked for a signature verification. A
    /// peer can evade the rate limit by using a new key, but that costs it a TLS handshake each
    /// time.
    recent: Mutex<HashMap<(Vec<u8>, PayloadKind), Instant>>,
    running: tokio::sync::Mutex<()>,
}

impl ThrottledVerifier {
    pub(super) async fn verify(
        &self,
        spki: &[u8],
        kind: PayloadKind,
        verify: impl FnOnce() -> JoinResponse + Send + 'static,
    ) -> JoinResponse {
        let later = || JoinResponse::Unavailable("too many signature checks: retry later".into());
        if !self.is_due(spki, kind) {
            return later();
        }
        let Ok(_guard) = timeout(INTERVAL, self.running.lock()).await else { return later() };
        let verified = tokio::task::spawn_blocking(|| panics::contain(verify)).await;
        verified.ok().and_then(Result::ok).unwrap_or_else(|| {
            JoinResponse::Unavailable("the signature check did not complete".into())
        })
    }

    fn is_due(&self, spki: &[u8], kind: PayloadKind) -> bool {
        let mut recent = lock(&self.recent);
        recent.retain(|_, at| at.elapsed() < INTERVAL);
        let before = recent.len();
        recent.entry((spki.to_vec(), kind)).or_insert_with(Instant::now);
        recent.len() > before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_key_is_limited_to_one_verification_per_second() {
        let verifier = ThrottledVerifier::default();
        assert!(
            verifier.is_due(b"a", PayloadKind::Operators)
                && verifier.is_due(b"a", PayloadKind::Members)
        );
        tokio::time::advance(INTERVAL / 2).await;
        assert!(
            !verifier.is_due(b"a", PayloadKind::Members)
                && verifier.is_due(b"b", PayloadKind::Members)
        );
        tokio::time::advance(INTERVAL / 2).await;
        assert!(verifier.is_due(b"a", PayloadKind::Members));
    }
}
