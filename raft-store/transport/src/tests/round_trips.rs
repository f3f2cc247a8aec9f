//! A benchmark of round trips per second on one connection. It is ignored by default.

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::fixture::{SERVER, TEST_TIMEOUT, pair};
use crate::{Channel, Options};

/// Run with `cargo test -p transport --release -- --ignored --nocapture round_trips`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn round_trips_on_one_connection() {
    const ROUNDS: u32 = 2000;
    let pair = pair(Options::default()).await;
    for (callers, bytes) in [(1, 256), (64, 256), (64, 4096)] {
        let request = Bytes::from(vec![1; bytes]);
        pair.call(Channel::Raft, request.clone()).await.unwrap();
        let start = Instant::now();
        let calling = (0..callers).map(|_| {
            let client = pair.client.clone();
            let address = pair.server.address.clone();
            let request = request.clone();
            tokio::spawn(async move {
                for _ in 0..ROUNDS {
                    let deadline = Instant::now() + TEST_TIMEOUT;
                    let call =
                        client.call(SERVER, &address, Channel::Raft, request.clone(), deadline);
                    call.await.unwrap();
                }
            })
        });
        join_all(calling).await;
        let each = start.elapsed().div_f64(f64::from(callers * ROUNDS));
        println!(
            "{callers} callers of {bytes} bytes: {:.0} round trips/s",
            1.0 / each.as_secs_f64()
        );
    }
}
