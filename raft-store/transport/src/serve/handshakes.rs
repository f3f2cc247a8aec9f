//! Limits concurrent TLS handshakes, separately for members' addresses and all other sources.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use connection_limiter::{ConnectionLimiter, ConnectionPermit};
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::local::LocalEndpoint;

/// How often the members' host names are resolved to IP addresses.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct HandshakeLimiter {
    member_hosts: watch::Sender<BTreeSet<IpAddr>>,
    from_members: ConnectionLimiter,
    from_elsewhere: ConnectionLimiter,
}

pub(super) struct PendingHandshake {
    permit: ConnectionPermit,
    is_from_member: bool,
}

impl HandshakeLimiter {
    pub(super) fn new(max: usize) -> Self {
        let member_hosts = watch::Sender::default();
        Self {
            member_hosts,
            from_members: ConnectionLimiter::new(max),
            from_elsewhere: ConnectionLimiter::new(max),
        }
    }

    pub(super) async fn admit(&self, from: IpAddr) -> PendingHandshake {
        let is_from_member = self.member_hosts.borrow().contains(&from.to_canonical());
        let limiter = if is_from_member { &self.from_members } else { &self.from_elsewhere };
        PendingHandshake { permit: limiter.admit(from.into()).await, is_from_member }
    }

    /// Periodically resolves the members' IP addresses. Never returns.
    pub(super) async fn refresh_member_hosts(&self, local: &LocalEndpoint) {
        loop {
            let addresses = local.roster.addresses();
            let hosts = join_all(addresses.iter().map(|it| local.transport.resolve(it))).await;
            self.member_hosts
                .send_replace(hosts.iter().flatten().map(IpAddr::to_canonical).collect());
            sleep(RESOLVE_INTERVAL).await;
        }
    }
}

impl PendingHandshake {
    /// Runs the TLS handshake, or returns `None` if a newer connection evicts this one.
    ///
    /// Each handshake costs an HSM signature before the client is authenticated. To keep a flood
    /// from starving key unwrapping in the same HSM, only one such signature runs at a time for all
    /// non-member addresses.
    pub(super) async fn run<T>(self, handshake: impl Future<Output = T>) -> Option<T> {
        let handshake = async {
            if self.is_from_member {
                handshake.await
            } else {
                self.permit.run_serialized(handshake).await
            }
        };
        tokio::select! {
            biased;
            () = self.permit.evicted() => None,
            done = handshake => Some(done),
        }
    }
}
