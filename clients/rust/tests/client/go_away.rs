//! Tests requests that race with the graceful shutdown of their HTTP/2 connection.

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{Error, MockNode, MockReply, client};

const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

/// Waits for the first request, then sends GOAWAY and closes the connection without a response.
pub(super) async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, last_stream: u8) {
    let mut preface = [0; 24];
    let mut header = [0; 9];
    stream.read_exact(&mut preface).await.unwrap();
    stream.write_all(&[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0]).await.unwrap();
    while header[3] != HEADERS {
        stream.read_exact(&mut header).await.unwrap();
        let mut payload = vec![0; u16::from_be_bytes([header[1], header[2]]).into()];
        stream.read_exact(&mut payload).await.unwrap();
    }
    stream.write_all(&[0, 0, 8, GOAWAY, 0, 0, 0, 0, 0]).await.unwrap();
    stream.write_all(&[0, 0, 0, last_stream, 0, 0, 0, 0]).await.unwrap();
    stream.shutdown().await.unwrap();
    // Unread bytes would make the kernel reset the connection.
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test]
async fn only_a_request_that_go_away_excludes_counts_as_not_sent() {
    // The request uses HTTP/2 stream 1. A GOAWAY whose last stream id is 0 therefore guarantees
    // that it was not processed, and one with id 1 does not.
    for (last_stream, expected) in [(0, false), (1, true)] {
        let node = MockNode::start(&[MockReply::GoAway(last_stream)]).await;
        let error = client(&[&node], &[]).pinned(0).health().await.unwrap_err();
        let is_expected =
            matches!(error, Error::Unreachable { maybe_done, .. } if maybe_done == expected);
        assert!(is_expected, "last stream {last_stream}: {error}");
    }
}
