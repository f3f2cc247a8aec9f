//! The load balancer of a Service: each connection goes to one pod and stays there.
//!
//! Like kube-proxy, but for connections instead of packets: readiness decides where new connections
//! go, and does not end existing ones.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use crate::random::Random;

/// The pod addresses behind one Service port.
#[derive(Clone, Debug, Default)]
pub(super) struct Targets(Arc<Mutex<Vec<SocketAddr>>>);

impl Targets {
    pub(super) fn set(&self, targets: Vec<SocketAddr>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = targets;
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let targets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        targets.iter().any(|target| target.ip() == address)
    }

    fn any(&self, random: &mut Random) -> Option<SocketAddr> {
        let targets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (!targets.is_empty()).then(|| targets[random.index(targets.len())])
    }
}

/// Forwards each incoming connection to one of the pods in `targets`. If there is none, the
/// connection is accepted and closed at once, whereas a real Kubernetes Service would refuse it.
pub(super) async fn balance(listener: std::net::TcpListener, targets: Targets) {
    listener.set_nonblocking(true).expect("non-blocking mode is set");
    let listener = TcpListener::from_std(listener).expect("a listener");
    let mut random = Random::new(getrandom::u64().expect("randomness"));
    loop {
        let Ok((mut caller, _)) = listener.accept().await else { continue };
        let Some(target) = targets.any(&mut random) else { continue };
        tokio::spawn(async move {
            let Ok(mut pod) = TcpStream::connect(target).await else { return };
            let _ = (caller.set_nodelay(true), pod.set_nodelay(true));
            let _ = copy_bidirectional(&mut caller, &mut pod).await;
        });
    }
}
