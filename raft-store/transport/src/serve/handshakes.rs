//! Limits concurrent TLS handshakes, separately for members' addresses and all other sources.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use connection_limiter::{Lobby, Place};
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::local::Local;

/// How often the members' host names are resolved to IP addresses.
const RESOLVE: Duration = Duration::from_secs(10);

pub(super) struct Arrivals {
    member_hosts: watch::Sender<BTreeSet<IpAddr>>,
    from_members: Lobby,
    from_elsewhere: Lobby,
}

pub(super) struct Arrival {
    place: Place,
    is_from_member: bool,
}

impl Arrivals {
    pub(super) fn new(max: usize) -> Self {
        let member_hosts = watch::Sender::default();
        Self { member_hosts, from_members: Lobby::new(max), from_elsewhere: Lobby::new(max) }
    }

    pub(super) async fn enter(&self, from: IpAddr) -> Arrival {
        let is_from_member = self.member_hosts.borrow().contains(&from.to_canonical());
        let lobby = if is_from_member { &self.from_members } else { &self.from_elsewhere };
        Arrival { place: lobby.enter(from.into()).await, is_from_member }
    }

    /// Periodically resolves the members' IP addresses. Never returns.
    pub(super) async fn follow(&self, local: &Local) {
        loop {
            let addresses = local.roster.addresses();
            let hosts = join_all(addresses.iter().map(|it| local.transport.resolve(it))).await;
            self.member_hosts
                .send_replace(hosts.iter().flatten().map(IpAddr::to_canonical).collect());
            sleep(RESOLVE).await;
        }
    }
}

impl Arrival {
    /// Runs the TLS handshake, or returns `None` if a newer connection evicts this one.
    ///
    /// The server signs before it authenticates the client, using the HSM that also unwraps keys.
    /// To protect the HSM, unknown addresses share one signature at a time.
    pub(super) async fn shake_hands<T>(self, handshake: impl Future<Output = T>) -> Option<T> {
        let handshake = async {
            if self.is_from_member { handshake.await } else { self.place.in_turns(handshake).await }
        };
        tokio::select! {
            biased;
            () = self.place.evicted() => None,
            done = handshake => Some(done),
        }
    }
}
