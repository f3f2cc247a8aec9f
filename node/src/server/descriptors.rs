//! Divides the process's file descriptors among its listeners, so that incoming connections cannot
//! starve storage, the HSM or peer connections.

use connection_limiter::ACCEPTED_FD_MIN;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use thiserror::Error;

const MIN_DESCRIPTORS: usize = 256;
const RECOMMENDED_DESCRIPTORS: usize = 1024;
/// The file descriptor limit to request if there is no hard limit. It is enough for every
/// listener's maximum number of connections.
const AMPLE_DESCRIPTORS: u64 = 1 << 16;

/// The maximum number of open connections for each listener.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct DescriptorBudget {
    limit: usize,
    pub(super) api: usize,
    pub(super) metrics: usize,
    /// The maximum number of concurrent handshakes on the peer port. Connections from known
    /// members' IP addresses and those from all other addresses each get this many.
    handshakes: usize,
    unauthenticated: usize,
}

#[derive(Debug, Error)]
#[error(
    "the process may open {limit} files, fewer than {required}: raise the hard limit (`ulimit -Hn`, `LimitNOFILE`) \
     to 16384 or more"
)]
pub(crate) struct TooFewDescriptors {
    limit: usize,
    required: usize,
}

impl DescriptorBudget {
    /// Raises the soft descriptor limit to the hard limit, and divides it among the listeners.
    pub(super) fn claim() -> Result<Self, TooFewDescriptors> {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let target = maximum.or(current.map(|current| current.max(AMPLE_DESCRIPTORS)));
        let raised = setrlimit(Resource::Nofile, Rlimit { current: target, maximum });
        let limit = if raised.is_ok() { target } else { current };
        Self::from_limit(limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX))
    }

    fn from_limit(limit: usize) -> Result<Self, TooFewDescriptors> {
        if limit < MIN_DESCRIPTORS {
            return Err(TooFewDescriptors { limit, required: MIN_DESCRIPTORS });
        }
        let shared = limit - reserve(limit);
        let full = transport::Options::default();
        let api = gateway::listener::ServeOptions::default();
        let handshakes = (shared / 12).min(full.handshakes_max);
        let unauthenticated = (shared / 20).min(full.non_members_max);
        let metrics = (shared / 20).min(64);
        // Leave an eighth of the descriptors unassigned, because a connection that is dropped to
        // make room for a new one holds its descriptor a moment longer.
        let remaining = shared - shared / 8 - 2 * handshakes - unauthenticated - metrics;
        Ok(Self {
            limit,
            api: remaining.min(api.connections_max),
            metrics,
            handshakes,
            unauthenticated,
        })
    }

    pub(super) fn check_recommended(&self) -> Result<(), TooFewDescriptors> {
        if self.limit < RECOMMENDED_DESCRIPTORS {
            Err(TooFewDescriptors { limit: self.limit, required: RECOMMENDED_DESCRIPTORS })
        } else {
            Ok(())
        }
    }

    pub(super) fn peers(&self) -> transport::Options {
        transport::Options {
            handshakes_max: self.handshakes,
            non_members_max: self.unauthenticated,
            ..transport::Options::default()
        }
    }
}

/// Returns how many file descriptors to set aside for uses other than incoming connections, such as
/// storage and the HSM.
fn reserve(limit: usize) -> usize {
    (limit / 2).min(ACCEPTED_FD_MIN.into())
}

#[cfg(test)]
mod tests {
    use connection_limiter::ConnectionLimiter;

    use super::*;

    #[test]
    fn all_listeners_together_leave_the_reserve() {
        for limit in (MIN_DESCRIPTORS..20_000).chain([usize::MAX]) {
            let DescriptorBudget { api, metrics, handshakes, unauthenticated, .. } =
                DescriptorBudget::from_limit(limit).unwrap();
            let open = [api, metrics, handshakes, handshakes, unauthenticated]
                .map(ConnectionLimiter::descriptors);
            assert!(open.iter().sum::<usize>() <= limit - reserve(limit), "{limit}: {open:?}");
        }
        assert_eq!(
            [256, 1024, 16_384].map(|limit| DescriptorBudget::from_limit(limit).unwrap().api),
            [80, 323, 10_000]
        );
        assert!(
            DescriptorBudget::from_limit(255)
                .unwrap_err()
                .to_string()
                .contains("255 files, fewer than 256")
        );
    }
}
