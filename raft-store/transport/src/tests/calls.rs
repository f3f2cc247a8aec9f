//! Tests that call errors correctly report whether a request was sent, and that calls are
//! multiplexed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{FutureExt, stream};
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::fixture::{
    CHUNK, SERVER, SharedIdentity as _, TEST_TIMEOUT, TestServer, UPLOAD_TIMEOUTS, pair, promptly,
    stalled_server,
};
use crate::tls::TlsTransport;
use crate::{CallError, Channel, NotSent, Options, PeerRejection, ResponseLost, Roster};

#[tokio::test(flavor = "multi_thread")]
async fn client_detects_a_killed_server_and_reconnects() {
    let mut pair = pair(Options::default()).await;
    let running: Vec<_> = (0..8).map(|_| pair.start(Channel::Raft, "hang")).collect();
    pair.server.wait_for_calls(8).await;
    pair.server.kill();
    for running in running {
        let outcome = promptly(running).await.unwrap();
        assert!(matches!(outcome, Err(CallError::Unknown(_))), "{outcome:?}");
    }
    let dead = pair.call(Channel::Raft, "hello").await;
    assert!(
        matches!(dead, Err(CallError::NotSent(NotSent::Connect { is_refused: true, .. }))),
        "{dead:?}"
    );

    let address = pair.server.address.clone();
    let identity = &pair.identities[1];
    let options = Options::default();
    pair.server = TestServer::start_at(&address, identity, &pair.roster, options).await;
    let reconnected = async {
        while let Err(error) = pair.call(Channel::Raft, "hello").await {
            assert!(matches!(error, CallError::NotSent(_)), "{error:?}");
            sleep(Duration::from_millis(5)).await;
        }
    };
    promptly(reconnected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_distinguish_unsent_from_sent_requests() {
    let mut pair = pair(Options::default()).await;
    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = TlsTransport::new(pair.identities[1].shared(), &roster).unwrap();
    let short = Duration::from_millis(300);

    // If the server stalls during or just after the TLS handshake, the request is reported as not
    // sent.
    let hole = TcpListener::bind("127.0.0.1:0").await.unwrap();
    pair.server.address = hole.local_addr().unwrap().to_string();
    let outcome = pair.call_within(short, Channel::Raft, "hello").await;
    assert!(matches!(outcome, Err(CallError::NotSent(NotSent::Deadline))), "{outcome:?}");
    let (address, _silent) = stalled_server(tls.server(Channel::Raft), false).await;
    pair.server.address = address;
    let outcome = pair.call_within(short, Channel::Raft, "hello").await;
    assert!(matches!(outcome, Err(CallError::NotSent(NotSent::Deadline))), "{outcome:?}");

    // The server reads nothing. The first request fills the socket buffers, so the second is never
    // sent.
    let (address, _server_task) = stalled_server(tls.server(Channel::Raft), true).await;
    pair.server.address = address;
    pair.call_within(Duration::from_secs(3), Channel::Raft, "hello").map(drop).await;
    let large = vec![0; 15 << 20];
    let (first, second) = tokio::join!(pair.call_within(2 * short, Channel::Raft, large), async {
        sleep(short / 2).await;
        pair.call_within(short, Channel::Raft, "hello").await
    });
    assert!(matches!(first, Err(CallError::Unknown(ResponseLost::Deadline))), "{first:?}");
    assert!(matches!(second, Err(CallError::NotSent(NotSent::Deadline))), "{second:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_peer_times_out() {
    let options = Options {
        ping_interval: Duration::from_millis(50),
        idle_timeout: Duration::from_millis(400),
        ..Options::default()
    };
    let mut pair = pair(options).await;
    // Pings keep an idle connection open for longer than `idle_timeout`.
    let quiet = pair.start(Channel::Raft, "wait");
    sleep(Duration::from_millis(900)).await;
    pair.server.service.gate.add_permits(1);
    assert_eq!(promptly(quiet).await.unwrap().unwrap(), "wait");

    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = TlsTransport::new(pair.identities[1].shared(), &roster).unwrap();
    let (address, _server_task) = stalled_server(tls.server(Channel::Raft), true).await;
    pair.server.address = address;
    let outcome = promptly(pair.call(Channel::Raft, "hello")).await;
    assert!(matches!(outcome, Err(CallError::Unknown(ResponseLost::Connection(_)))), "{outcome:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_callers_share_a_connection() {
    let pair = pair(Options::default()).await;
    let callers = (0..64_usize).map(|caller| {
        let pair = &pair;
        async move {
            for round in 0..50 {
                // Vary the sizes, so that some requests are too large to be coalesced into one
                // write.
                let request = format!("{caller}/{round}").repeat(1 + caller % 3 * 1000);
                let response = pair.call(Channel::Raft, request.clone()).await.unwrap();
                assert!(response == request, "caller {caller} got the wrong response");
            }
        }
    });
    promptly(join_all(callers)).await;
    assert_eq!(pair.server.calls(), 64 * 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_may_be_as_large_as_the_limit() {
    let pair = pair(Options::default()).await;
    let large: Bytes =
        (0..16_u32 << 20).map(|n| (n >> 8).to_le_bytes()[0]).collect::<Vec<_>>().into();
    let calls = [large.clone(), "small".into(), large.clone(), Bytes::new()];
    let responses =
        join_all(calls.iter().map(|call| pair.call(Channel::Forward, call.clone()))).await;
    for (call, response) in calls.iter().zip(responses) {
        assert!(response.unwrap() == *call, "of {} bytes", call.len());
    }
    let larger = pair.call(Channel::Forward, vec![0; (16 << 20) + 1]).await;
    assert!(matches!(larger, Err(CallError::NotSent(NotSent::TooLarge { .. }))), "{larger:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn handler_panic_fails_only_its_own_call() {
    let pair = pair(Options::default()).await;
    let running = pair.start(Channel::Raft, "wait");
    let outcome = pair.call(Channel::Raft, "panic").await;
    assert!(matches!(outcome, Err(CallError::Unknown(ResponseLost::PeerFailed))), "{outcome:?}");
    pair.server.service.gate.add_permits(1);
    assert_eq!(promptly(running).await.unwrap().unwrap(), "wait");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_beyond_the_limit_wait_or_are_not_sent() {
    let pair = pair(Options { calls_max: 2, ..Options::default() }).await;
    let running = [pair.start(Channel::Raft, "wait"), pair.start(Channel::Raft, "wait")];
    pair.server.wait_for_calls(2).await;
    let third = pair.call_within(Duration::from_millis(50), Channel::Raft, "hello").await;
    assert!(matches!(third, Err(CallError::NotSent(NotSent::Deadline))), "{third:?}");
    pair.server.service.gate.add_permits(1);
    assert_eq!(promptly(pair.call(Channel::Raft, "hello")).await.unwrap(), "hello");
    pair.server.service.gate.add_permits(1);
    for running in running {
        promptly(running).await.unwrap().unwrap();
    }

    // A call that timed out on the client keeps running on the server, and counts against its
    // concurrency limit.
    for _ in 0..2 {
        let timed_out = pair.call_within(Duration::from_millis(200), Channel::Raft, "hang").await;
        assert!(
            matches!(timed_out, Err(CallError::Unknown(ResponseLost::Deadline))),
            "{timed_out:?}"
        );
    }
    let busy = pair.call(Channel::Raft, "hello").await;
    assert!(matches!(busy, Err(CallError::Rejected(PeerRejection::Busy))), "{busy:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_finishes_running_calls_and_rejects_new_ones() {
    let mut pair = pair(Options { drain_timeout: TEST_TIMEOUT, ..Options::default() }).await;
    let running = pair.start(Channel::Raft, "wait");
    pair.server.wait_for_calls(1).await;
    pair.server.stop.cancel();
    let rejected = async {
        loop {
            match pair.call(Channel::Raft, "hello").await {
                Err(CallError::NotSent(NotSent::Connect { .. })) => break,
                // Retry: the server is still closing its listener, or its shutdown frame has not
                // arrived yet.
                Ok(_) | Err(CallError::NotSent(_)) => sleep(Duration::from_millis(2)).await,
                other => panic!("{other:?}"),
            }
        }
    };
    promptly(rejected).await;
    pair.server.service.gate.add_permits(1);
    assert_eq!(promptly(running).await.unwrap().unwrap(), "wait");
    promptly(&mut pair.server.serving).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn channels_do_not_block_each_other() {
    let pair = pair(Options { calls_max: 1, ..Options::default() }).await;
    let forward = pair.start(Channel::Forward, "hang");
    pair.server.wait_for_calls(1).await;
    let chunks = stream::repeat_with(|| Ok(Bytes::from_static(&CHUNK)));
    let upload = pair.client.send(SERVER, &pair.server.address, "".into(), chunks, UPLOAD_TIMEOUTS);
    tokio::select! {
        outcome = upload => panic!("the unread upload must not finish: {outcome:?}"),
        () = async {
            for _ in 0..100 {
                promptly(pair.call(Channel::Raft, "hello")).await.unwrap();
            }
        } => {}
    }
    assert!(!forward.is_finished());
}
