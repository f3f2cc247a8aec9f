//! Tests that the in-memory transport accepts the same peers as TLS, and uses it to check write
//! batching.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::fixture::{CLIENT, SERVER, ScriptedService, TEST_TIMEOUT, wait_until};
use crate::testing::{FixedRoster, MemoryNetwork, SoftwareIdentity};
use crate::{
    CallError, CancellationToken, Channel, Identity, NotSent, Options, PeerCaller, Peers, Roster,
};

const ADDRESS: &str = "server";

/// Serves calls at `ADDRESS` until the test ends.
fn serve(network: &MemoryNetwork, server: Peers) -> Arc<ScriptedService> {
    let calls = AtomicUsize::new(0);
    let gate = Semaphore::new(0);
    let service = Arc::new(ScriptedService { calls, gate, uploads: mpsc::unbounded_channel().0 });
    let listener = network.listen(ADDRESS);
    let served = service.clone();
    tokio::spawn(async move { server.serve(listener, served, CancellationToken::new()).await });
    service
}

#[tokio::test]
async fn in_memory_transport_checks_membership() {
    let [client, server, non_member] = [(); 3].map(|()| SoftwareIdentity::generate());
    let roster = FixedRoster::new([(CLIENT, &client), (SERVER, &server)]);
    let network = MemoryNetwork::default();
    let node = |identity: &SoftwareIdentity, roster: &FixedRoster| {
        let roster: Arc<dyn Roster> = Arc::new(roster.clone());
        network.peers(Arc::new(identity.clone()), roster, Options::default()).unwrap()
    };
    serve(&network, node(&server, &roster));

    let deadline = Instant::now() + TEST_TIMEOUT;
    let identify = async |peers: &Peers, address: &str| {
        peers.call(SERVER, address, Channel::Raft, "who".into(), deadline).await
    };
    assert_eq!(identify(&node(&client, &roster), ADDRESS).await.unwrap(), "Member(1)");
    let nowhere = identify(&node(&client, &roster), "nowhere").await;
    assert!(matches!(nowhere, Err(CallError::NotSent(NotSent::Connect { .. }))), "{nowhere:?}");

    let impostor = FixedRoster::new([(SERVER, &non_member)]);
    let wrong = identify(&node(&client, &impostor), ADDRESS).await;
    assert!(matches!(wrong, Err(CallError::NotSent(NotSent::WrongKey(_)))), "{wrong:?}");

    let unknown = node(&non_member, &roster);
    let rejected = identify(&unknown, ADDRESS).await;
    assert!(matches!(rejected, Err(CallError::NotSent(NotSent::NotAdmitted(_)))), "{rejected:?}");
    let connection = unknown.connect_for_join(ADDRESS, deadline).await.unwrap();
    assert_eq!(connection.server_spki, server.spki());
    let caller = connection.call("who".into(), deadline).await.unwrap();
    assert_eq!(caller, format!("{:?}", PeerCaller::NonMember { spki: non_member.spki().to_vec() }));
}

/// Uses one worker thread to mimic a busy node, where no idle worker can steal tasks.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn requests_and_responses_are_batched() {
    const CALLS: usize = 48;
    let [client, server] = [(); 2].map(|()| SoftwareIdentity::generate());
    let roster = Arc::new(FixedRoster::new([(CLIENT, &client), (SERVER, &server)]));
    let network = MemoryNetwork::default();
    let [client, server] = [client, server]
        .map(|it| network.peers(Arc::new(it), roster.clone(), Options::default()).unwrap());
    let service = serve(&network, server);
    let call = move |request: &'static str| {
        let client = client.clone();
        let deadline = Instant::now() + TEST_TIMEOUT;
        async move { client.call(SERVER, ADDRESS, Channel::Forward, request.into(), deadline).await }
    };
    call("who").await.unwrap();

    let on_the_worker = tokio::spawn(async move {
        let before = network.writes();
        let calls: JoinSet<_> = (0..CALLS).map(|_| call("wait")).collect();
        wait_until(|| service.calls.load(Ordering::SeqCst) > CALLS).await;
        let after_requests = network.writes();
        service.gate.add_permits(CALLS);
        assert!(calls.join_all().await.iter().all(Result::is_ok));
        [after_requests - before, network.writes() - after_requests]
    });
    let writes = on_the_worker.await.unwrap();
    assert!(writes.iter().all(|writes| (1..CALLS / 4).contains(writes)), "{writes:?}");
}
