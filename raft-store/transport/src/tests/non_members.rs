//! Tests the limits on the server resources that non-members can consume.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use super::fixture::{PATIENCE, SERVER, pair};
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::{
    BoxFuture, Bytes, Caller, CancellationToken, Identity, Incoming, Lane, Options, Peers, Refusal,
    Service, SignError,
};

fn alone(identity: Arc<dyn Identity>) -> Peers {
    Peers::new(identity, Arc::new(FixedRoster::default()), Options::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_keep_no_member_out() {
    let options =
        Options { handshakes_max: 4, handshake_timeout: PATIENCE * 2, ..Options::default() };
    let pair = pair(options).await;
    let idle = join_all((0..50).map(|_| TcpStream::connect(&pair.server.address))).await;
    let deadline = Instant::now() + PATIENCE;
    pair.client
        .call(SERVER, &pair.server.address, Lane::Raft, "who".into(), deadline)
        .await
        .unwrap();
    drop(idle);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_stays_for_a_while_however_much_it_says() {
    let stranger_time_max = Duration::from_millis(300);
    let pair = pair(Options { stranger_time_max, ..Options::default() }).await;
    let (stranger, began) = (alone(Arc::new(SoftwareIdentity::generate())), Instant::now());
    let server = stranger.introduce(&pair.server.address, began + PATIENCE).await.unwrap();
    while server.call("who".into(), began + PATIENCE).await.is_ok() {}
    assert!((stranger_time_max..PATIENCE).contains(&began.elapsed()), "{:?}", began.elapsed());
}

/// Simulates a slow HSM, and records the peak number of concurrent signatures.
struct Slow {
    key: SoftwareIdentity,
    now: AtomicUsize,
    most: AtomicUsize,
}

impl Identity for Slow {
    fn spki(&self) -> &[u8] {
        self.key.spki()
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.most.fetch_max(self.now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        std::thread::sleep(Duration::from_millis(20));
        self.now.fetch_sub(1, Ordering::SeqCst);
        self.key.sign(message)
    }
}

impl Service for Slow {
    fn call(&self, _: Caller, _: Lane, _: Bytes) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async { Err(Refusal::Busy) })
    }

    fn receive(&self, _: u64, _: Bytes, _: Incoming) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async { Err(Refusal::Busy) })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_get_one_signature_at_a_time() {
    let slot = Arc::new(Slow { key: SoftwareIdentity::generate(), now: 0.into(), most: 0.into() });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (server, service) = (alone(slot.clone()), slot.clone());
    tokio::spawn(async move { server.serve(listener, service, CancellationToken::new()).await });
    let (stranger, deadline) =
        (alone(Arc::new(SoftwareIdentity::generate())), Instant::now() + PATIENCE);
    for introduced in join_all((0..12).map(|_| stranger.introduce(&address, deadline))).await {
        introduced.unwrap();
    }
    assert_eq!(slot.most.load(Ordering::SeqCst), 1);
}
