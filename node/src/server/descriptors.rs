//! Divides the process's file descriptors among its listeners, so that incoming connections cannot
//! starve storage, the HSM or peer connections.

use connection_limiter::FIRST_ACCEPTED;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use thiserror::Error;

const LEAST: usize = 256;
const ADVISED: usize = 1024;
/// The descriptor limit to request if there is no hard limit. It covers every listener's full
/// budget.
const PLENTY: u64 = 1 << 16;

/// The maximum number of open connections for each listener.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Budget {
    limit: usize,
    pub(super) api: usize,
    pub(super) metrics: usize,
    /// The limit on peer handshakes. It applies twice: once for members' addresses, and once for
    /// all others.
    handshakes: usize,
    strangers: usize,
}

#[derive(Debug, Error)]
#[error(
    "the process may open {limit} files, fewer than {wanted}: raise the hard limit (`ulimit -Hn`, `LimitNOFILE`) \
     to 16384 or more"
)]
pub(crate) struct TooFew {
    limit: usize,
    wanted: usize,
}

impl Budget {
    /// Raises the soft descriptor limit to the hard limit, and divides it among the listeners.
    pub(super) fn claim() -> Result<Self, TooFew> {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let wanted = maximum.or(current.map(|current| current.max(PLENTY)));
        let raised = setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum });
        let limit = if raised.is_ok() { wanted } else { current };
        Self::of(limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX))
    }

    fn of(limit: usize) -> Result<Self, TooFew> {
        if limit < LEAST {
            return Err(TooFew { limit, wanted: LEAST });
        }
        let shared = limit - reserve(limit);
        let (full, api) =
            (transport::Options::default(), gateway::listener::ServeOptions::default());
        let handshakes = (shared / 12).min(full.handshakes_max);
        let strangers = (shared / 20).min(full.strangers_max);
        let metrics = (shared / 20).min(64);
        // Keep an eighth spare, because evicted connections take a moment to close.
        let left = shared - shared / 8 - 2 * handshakes - strangers - metrics;
        Ok(Self { limit, api: left.min(api.connections_max), metrics, handshakes, strangers })
    }

    pub(super) fn is_advised(&self) -> Result<(), TooFew> {
        if self.limit < ADVISED {
            Err(TooFew { limit: self.limit, wanted: ADVISED })
        } else {
            Ok(())
        }
    }

    pub(super) fn peers(&self) -> transport::Options {
        transport::Options {
            handshakes_max: self.handshakes,
            strangers_max: self.strangers,
            ..transport::Options::default()
        }
    }
}

/// Returns the number of descriptors that are withheld from listeners.
fn reserve(limit: usize) -> usize {
    (limit / 2).min(FIRST_ACCEPTED.into())
}

#[cfg(test)]
mod tests {
    use connection_limiter::Lobby;

    use super::*;

    #[test]
    fn all_listeners_together_leave_the_reserve() {
        for limit in (LEAST..20_000).chain([usize::MAX]) {
            let Budget { api, metrics, handshakes, strangers, .. } = Budget::of(limit).unwrap();
            let open = [api, metrics, handshakes, handshakes, strangers].map(Lobby::descriptors);
            assert!(open.iter().sum::<usize>() <= limit - reserve(limit), "{limit}: {open:?}");
        }
        assert_eq!(
            [256, 1024, 16_384].map(|limit| Budget::of(limit).unwrap().api),
            [80, 323, 10_000]
        );
        assert!(Budget::of(255).unwrap_err().to_string().contains("255 files, fewer than 256"));
    }
}
