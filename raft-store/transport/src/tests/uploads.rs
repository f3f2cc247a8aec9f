//! Tests upload backpressure, and that an interrupted upload never looks complete to the receiver.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::fixture::{CHUNK, CLIENT, PACE, SERVER, at_once, pair};
use crate::{CallError, Lost, Options, Refusal, UploadCut};

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_goes_as_fast_as_it_is_read() {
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
        let (client, address) = (pair.client.clone(), pair.server.address.clone());
        tokio::spawn(async move { client.send(SERVER, &address, "".into(), chunks, PACE).await })
    };
    // Wait until the upload stalls because the socket buffers are full.
    let still = async {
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
    assert!(at_once(still).await < CHUNKS, "all of it left, though nobody read");

    pair.server.service.gate.add_permits(CHUNKS * 3);
    assert_eq!(at_once(upload).await.unwrap().unwrap(), (CHUNKS * CHUNK.len()).to_string());
    assert_eq!(pair.server.uploads.recv().await.unwrap().unwrap(), CHUNKS * CHUNK.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_that_breaks_off_never_looks_whole() {
    let mut pair = pair(Options::default()).await;
    pair.server.service.gate.add_permits(1000);
    let address = pair.server.address.clone();
    let first = || Ok(Bytes::from_static(b"first"));

    let vanishing = stream::iter([first()]).chain(stream::pending());
    let send = pair.client.send(SERVER, &address, "".into(), vanishing, PACE);
    timeout(Duration::from_millis(500), send).await.expect_err("it never ends");
    let seen = at_once(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(seen, Err(UploadCut::Vanished(_))), "{seen:?}");

    let failing = stream::iter([first(), Err(io::Error::other("disk"))]);
    let sent = pair.client.send(SERVER, &address, "".into(), failing, PACE).await;
    assert!(matches!(sent, Err(CallError::Unknown(Lost::Source(_)))), "{sent:?}");
    let seen = at_once(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(seen, Err(UploadCut::Vanished(_))), "{seen:?}");

    let endless = stream::repeat_with(|| Ok(Bytes::from_static(&CHUNK)));
    let sent = pair.client.send(SERVER, &address, "refuse".into(), endless, PACE);
    let sent = at_once(sent).await;
    assert!(matches!(sent, Err(CallError::Refused(Refusal::Invalid(_)))), "{sent:?}");

    let stuck = stream::iter([first()]).chain(stream::pending());
    let (sent, ()) =
        tokio::join!(pair.client.send(SERVER, &address, "".into(), stuck, PACE), async {
            sleep(Duration::from_millis(300)).await;
            pair.roster.remove(CLIENT);
            pair.server.peers.forget(CLIENT);
        });
    assert!(matches!(sent, Err(CallError::Unknown(_))), "{sent:?}");
    let seen = at_once(pair.server.uploads.recv()).await.unwrap();
    assert!(matches!(seen, Err(UploadCut::Removed)), "{seen:?}");
}
