//! Tests the limits on the server resources that non-members can consume.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use super::fixture::{SERVER, TEST_TIMEOUT, pair};
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::{
    BoxFuture, Bytes, CancellationToken, Channel, Identity, Options, PeerCaller, PeerRejection,
    Peers, Service, SignError, UploadBody,
};

fn endpoint_without_members(identity: Arc<dyn Identity>) -> Peers {
    Peers::new(identity, Arc::new(FixedRoster::default()), Options::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_block_members() {
    let options =
        Options { handshakes_max: 4, handshake_timeout: TEST_TIMEOUT * 2, ..Options::default() };
    let pair = pair(options).await;
    let idle = join_all((0..50).map(|_| TcpStream::connect(&pair.server.address))).await;
    let deadline = Instant::now() + TEST_TIMEOUT;
    pair.client
        .call(SERVER, &pair.server.address, Channel::Raft, "who".into(), deadline)
        .await
        .unwrap();
    drop(idle);
}

#[tokio::test(flavor = "multi_thread")]
async fn non_member_connection_expires_even_if_active() {
    let non_member_lifetime = Duration::from_millis(300);
    let pair = pair(Options { non_member_lifetime, ..Options::default() }).await;
    let non_member = endpoint_without_members(Arc::new(SoftwareIdentity::generate()));
    let started_at = Instant::now();
    let server =
        non_member.connect_for_join(&pair.server.address, started_at + TEST_TIMEOUT).await.unwrap();
    while server.call("who".into(), started_at + TEST_TIMEOUT).await.is_ok() {}
    assert!(
        (non_member_lifetime..TEST_TIMEOUT).contains(&started_at.elapsed()),
        "{:?}",
        started_at.elapsed()
    );
}

/// Simulates a slow HSM, and records the peak number of concurrent signatures.
struct SlowHsm {
    key: SoftwareIdentity,
    active: AtomicUsize,
    peak: AtomicUsize,
}

impl Identity for SlowHsm {
    fn spki(&self) -> &[u8] {
        self.key.spki()
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.peak.fetch_max(self.active.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        std::thread::sleep(Duration::from_millis(20));
        self.active.fetch_sub(1, Ordering::SeqCst);
        self.key.sign(message)
    }
}

impl Service for SlowHsm {
    fn call(
        &self,
        _: PeerCaller,
        _: Channel,
        _: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async { Err(PeerRejection::Busy) })
    }

    fn receive(
        &self,
        _: u64,
        _: Bytes,
        _: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async { Err(PeerRejection::Busy) })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn non_members_get_one_signature_at_a_time() {
    let slot =
        Arc::new(SlowHsm { key: SoftwareIdentity::generate(), active: 0.into(), peak: 0.into() });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = endpoint_without_members(slot.clone());
    let service = slot.clone();
    tokio::spawn(async move { server.serve(listener, service, CancellationToken::new()).await });
    let non_member = endpoint_without_members(Arc::new(SoftwareIdentity::generate()));
    let deadline = Instant::now() + TEST_TIMEOUT;
    for connected in
        join_all((0..12).map(|_| non_member.connect_for_join(&address, deadline))).await
    {
        connected.unwrap();
    }
    assert_eq!(slot.peak.load(Ordering::SeqCst), 1);
}
