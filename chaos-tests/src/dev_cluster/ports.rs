//! Loopback ports that no other test uses, even while the node that listens on them is down.
//!
//! A test reserves a block of ports by listening on the last one. The kernel makes that exclusive between
//! processes and ends it with the process. All blocks lie below the range of ephemeral ports.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::proxy::Route;

const CLUSTER_PORTS: Range<u16> = 11_000..26_000;
/// The number of ports reserved for one test cluster: ten for each of up to nine nodes, and as many
/// again for the fault-injecting proxy, rounded up.
const CLUSTER_BLOCK: u16 = 200;
const SINGLE_PORTS: Range<u16> = 27_000..32_000;

/// The ports of one cluster, reserved until this value is dropped.
#[derive(Debug)]
pub(crate) struct Ports {
    pub(crate) base: u16,
    _reservation: TcpListener,
}

impl Ports {
    /// Reserves a block of ports for one test cluster.
    ///
    /// The harness caches one bootstrapped cluster per port block. Trying low blocks first makes
    /// cache hits likely. Successive calls get different blocks, so that two clusters in one test
    /// do not start from the same cached files.
    pub(crate) fn reserve() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let (base, reservation) = reserve(CLUSTER_PORTS, CLUSTER_BLOCK, &NEXT);
        Self { base, _reservation: reservation }
    }

    /// The base port of the proxy between the nodes.
    pub(crate) fn proxy_base(&self) -> u16 {
        self.base + CLUSTER_BLOCK / 2
    }

    pub(crate) fn proxy_routes(&self, nodes: usize) -> Vec<Route> {
        (0..u16::try_from(nodes).expect("at most nine nodes"))
            .map(|node| Route {
                advertised: local(self.proxy_base() + 10 * node + 1),
                listening: local(self.base + 10 * node + 1),
            })
            .collect()
    }
}

/// An address for a server that the test starts later. It stays reserved until this process ends.
pub fn reserve_address() -> SocketAddr {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    static RESERVATIONS: Mutex<Vec<TcpListener>> = Mutex::new(Vec::new());
    let (port, reservation) = reserve(SINGLE_PORTS, 2, &NEXT);
    RESERVATIONS.lock().unwrap_or_else(PoisonError::into_inner).push(reservation);
    local(port)
}

/// Returns the first port of the next free block, and the listener that reserves the block.
fn reserve(range: Range<u16>, size: u16, next: &AtomicU16) -> (u16, TcpListener) {
    let blocks = (range.end - range.start) / size;
    let try_next_block = |_| {
        let first = range.start + next.fetch_add(1, Ordering::Relaxed) % blocks * size;
        let last = first + size - 1;
        let reservation = TcpListener::bind(local(last)).ok()?;
        let is_free = (first..last).all(|port| TcpListener::bind(local(port)).is_ok());
        is_free.then_some((first, reservation))
    };
    let block = (0..blocks).find_map(try_next_block);
    block.unwrap_or_else(|| panic!("no block of {size} ports is free in {range:?}"))
}

fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
