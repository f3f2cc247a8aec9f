//! Tests upload backpressure, and that an interrupted upload never looks complete to the receiver.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::fixture::{CHUNK, CLIENT, SERVER, UPLOAD_TIMEOUTS, pair, promptly};
use crate::{CallError, Options, PeerRejection, ResponseLost, UploadAborted, UploadTimeouts};

#[tokio::test(flavor = "multi_thread")]
async fn upload_applies_backpressure() {
    const CHUNKS: usize = 1000;
    let mut pair = pair(Options { frame_bytes_max: 48 << 10, ..Options::default() }).await;
    let taken = Arc::new(AtomicUsize::new(0));
    let chunks = {
        let taken = Arc::clone(&taken);
        stream::iter(0..CHUNKS).map(move |_| {
            taken.fetch_add(1, SeqCst);
            Ok(Bytes::from_static(&CHUNK))
        })
    };
    let upload = {
        let client = pair.client.clone();
        let address = pair.server.address.clone();
        tokio::spawn(async move {
            client.send(SERVER, &address, "".into(), chunks, UPLOAD_TIMEOUTS).await
        })
    };
    // Wait until the upload stalls because the socket buffers are full.
    let stalled = async {
        let mut before = 0;
        loop {
            sleep(Duration::from_millis(300)).await;
            match taken.load(SeqCst) {
                0 => {}
                now if now == before => break now,
                now => before = now,
            }
        }
    };
    assert!(promptly(stalled).await < CHUNKS, "the upload was sent without backpressure");

    pair.server.service.gate.add_permits(CHUNKS * 3);
    assert_eq!(promptly(upload).await.unwrap().unwrap(), (CHUNKS * CHUNK.len()).to_string());
    assert_eq!(pair.server.uploads.recv().await.unwrap().unwrap(), CHUNKS * CHUNK.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_upload_never_appears_complete() {
    let mut pair = pair(Options::default()).await;
    pair.server.service.gate.add_permits(1000);
    let address = pair.server.address.clone();
    let first = || Ok(Bytes::from_static(b"first"));

    let vanishing = stream::iter([first()]).chain(stream::pending());
    let send = pair.client.send(SERVER, &address, "".into(), vanishing, UPLOAD_TIMEOUTS);
    timeout(Duration::from_millis(500), send).await.expect_err("the stalled upload times out");
    let received = promptly(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(received, Err(UploadAborted::Disconnected(_))), "{received:?}");

    let failing = stream::iter([first(), Err(io::Error::other("disk"))]);
    let sent = pair.client.send(SERVER, &address, "".into(), failing, UPLOAD_TIMEOUTS).await;
    assert!(matches!(sent, Err(CallError::Unknown(ResponseLost::Source(_)))), "{sent:?}");
    let received = promptly(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(received, Err(UploadAborted::Disconnected(_))), "{received:?}");

    let endless = stream::repeat_with(|| Ok(Bytes::from_static(&CHUNK)));
    let sent = pair.client.send(SERVER, &address, "refuse".into(), endless, UPLOAD_TIMEOUTS);
    let sent = promptly(sent).await;
    assert!(matches!(sent, Err(CallError::Rejected(PeerRejection::Invalid(_)))), "{sent:?}");

    let stuck = stream::iter([first()]).chain(stream::pending());
    let (sent, ()) = tokio::join!(
        pair.client.send(SERVER, &address, "".into(), stuck, UPLOAD_TIMEOUTS),
        async {
            sleep(Duration::from_millis(300)).await;
            pair.roster.remove(CLIENT);
            pair.server.peers.disconnect(CLIENT);
        }
    );
    assert!(matches!(sent, Err(CallError::Unknown(_))), "{sent:?}");
    let received = promptly(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(received, Err(UploadAborted::Removed)), "{received:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_times_out_only_when_it_stalls() {
    const CHUNKS: usize = 30;
    let limit = Duration::from_secs(2);
    let timeouts = UploadTimeouts { chunk: limit, response: limit };
    let pair = pair(Options::default()).await;
    let address = &pair.server.address;
    pair.server.service.gate.add_permits(CHUNKS * 3);

    let slow = stream::iter(0..CHUNKS).then(|_| async {
        sleep(limit / 20).await;
        Ok(Bytes::from_static(b"x"))
    });
    let sent = pair.client.send(SERVER, address, "".into(), slow, timeouts).await;
    assert_eq!(sent.unwrap(), CHUNKS.to_string());

    // The receiver stops reading when its permits run out.
    let endless = stream::repeat_with(|| Ok(Bytes::from_static(&CHUNK)));
    let sent = pair.client.send(SERVER, address, "".into(), endless, timeouts).await;
    assert!(matches!(sent, Err(CallError::Unknown(ResponseLost::Deadline))), "{sent:?}");
}
