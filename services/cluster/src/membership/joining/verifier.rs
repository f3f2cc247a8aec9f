//! Verifies signatures from untrusted peers on a blocking thread, so that they cannot delay Raft
//! heartbeats. Verifications run one at a time, and at most once a second per peer.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::lock::lock;
use crate::protocol::JoinAnswer;

const INTERVAL: Duration = Duration::from_secs(1);

/// The kind of data to verify. Each kind has its own rate limit, because an introduction sends both
/// back to back.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) enum Brought {
    Operators,
    Members,
}

#[derive(Debug, Default)]
pub(crate) struct Verifier {
    /// The time of each peer key's last request. Evading the limit with a new key costs a TLS
    /// handshake.
    recent: Mutex<HashMap<(Vec<u8>, Brought), Instant>>,
    turn: tokio::sync::Mutex<()>,
}

impl Verifier {
    pub(super) async fn verify(
        &self,
        spki: &[u8],
        brought: Brought,
        verify: impl FnOnce() -> JoinAnswer + Send + 'static,
    ) -> JoinAnswer {
        let later = || JoinAnswer::Unavailable("signatures are verified once a second".into());
        if !self.is_due(spki, brought) {
            return later();
        }
        let Ok(_turn) = timeout(INTERVAL, self.turn.lock()).await else { return later() };
        let verified = tokio::task::spawn_blocking(|| panics::contain(verify)).await;
        verified
            .ok()
            .and_then(Result::ok)
            .unwrap_or_else(|| JoinAnswer::Unavailable("it could not be verified".into()))
    }

    fn is_due(&self, spki: &[u8], brought: Brought) -> bool {
        let mut recent = lock(&self.recent);
        recent.retain(|_, at| at.elapsed() < INTERVAL);
        let before = recent.len();
        recent.entry((spki.to_vec(), brought)).or_insert_with(Instant::now);
        recent.len() > before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_key_is_heard_once_a_second() {
        let verifier = Verifier::default();
        assert!(
            verifier.is_due(b"a", Brought::Operators) && verifier.is_due(b"a", Brought::Members)
        );
        tokio::time::advance(INTERVAL / 2).await;
        assert!(
            !verifier.is_due(b"a", Brought::Members) && verifier.is_due(b"b", Brought::Members)
        );
        tokio::time::advance(INTERVAL / 2).await;
        assert!(verifier.is_due(b"a", Brought::Members));
    }
}
