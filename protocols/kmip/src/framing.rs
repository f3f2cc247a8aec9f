//! Reads one message from a connection, within limits on its size and on the time that it takes.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, timeout_at};
use ttlv::tag;
use ttlv::{HEADER_BYTES, Item, parse_header};
use zeroize::Zeroizing;

use crate::failure::{Failure, Reason};
use crate::version::Version;

/// The size limit of a request, in bytes.
pub(crate) const MESSAGE_MAX: usize = 1 << 20;
/// The size limit for a client whose certificate this node does not know.
pub(crate) const UNAUTHENTICATED_MESSAGE_MAX: usize = 16 << 10;

/// The time from a message's first byte to its last.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the version of a message that is already rejected.
const VERSION_TIMEOUT: Duration = Duration::from_millis(250);
/// Where the Protocol Version is in a message: after the headers of two structures.
const VERSION_BYTES: std::ops::Range<usize> = 16..56;

/// A message that cannot be served. The connection must be closed, because the start of the next
/// message is unknown.
#[derive(Debug, PartialEq)]
pub(crate) enum Unreadable {
    /// The client does not speak KMIP, so it would not understand a response.
    Foreign,
    Invalid(Option<Version>, Failure),
}

/// Reads a message of at most `bytes_max` bytes, whose first byte has just arrived.
pub(crate) async fn read_message(
    stream: &mut (impl AsyncRead + Unpin),
    first: u8,
    bytes_max: usize,
) -> Result<Item, Unreadable> {
    // Every standard tag begins with this byte.
    if first != 0x42 {
        return Err(Unreadable::Foreign);
    }
    let mut bytes = Zeroizing::new(vec![first]);
    let deadline = Instant::now() + MESSAGE_TIMEOUT;
    let read = async {
        fill(stream, &mut bytes, HEADER_BYTES, deadline).await?;
        let (tag, _, length) = parse_header(*bytes.first_chunk().expect("the header was read"));
        let total = HEADER_BYTES.saturating_add(length);
        if tag != tag::REQUEST_MESSAGE || total > bytes_max {
            let _ =
                fill(stream, &mut bytes, VERSION_BYTES.end, Instant::now() + VERSION_TIMEOUT).await;
            return Err(invalid(match tag {
                tag::REQUEST_MESSAGE => {
                    format!("the message has {total} bytes, at most {bytes_max} are allowed")
                }
                _ => "the message must be a Request Message".to_owned(),
            }));
        }
        fill(stream, &mut bytes, total, deadline).await?;
        Item::decode(&bytes).map_err(|error| invalid(error.to_string()))
    };
    read.await.map_err(|failure| match version_of(&bytes) {
        None if !bytes.starts_with(&tag::REQUEST_MESSAGE.0.to_be_bytes()[1..]) => {
            Unreadable::Foreign
        }
        version => Unreadable::Invalid(version, failure),
    })
}

fn invalid(message: String) -> Failure {
    Reason::InvalidMessage.because(message)
}

/// Reads until `bytes` has `length` bytes. On an error, `bytes` keeps what has arrived.
async fn fill(
    stream: &mut (impl AsyncRead + Unpin),
    bytes: &mut Vec<u8>,
    length: usize,
    deadline: Instant,
) -> Result<(), Failure> {
    // Reserve everything before the body arrives: a reallocation would leave a copy of it.
    bytes.reserve_exact(length - bytes.len());
    while bytes.len() < length {
        let mut rest = (&mut *stream).take((length - bytes.len()) as u64);
        match timeout_at(deadline, rest.read_buf(bytes)).await {
            Ok(Ok(1..)) => {}
            Ok(Ok(0) | Err(_)) => {
                return Err(invalid("the connection ended within a message".into()));
            }
            Err(_) => {
                return Err(invalid(format!(
                    "a message must arrive within {} seconds",
                    MESSAGE_TIMEOUT.as_secs()
                )));
            }
        }
    }
    Ok(())
}

fn version_of(bytes: &[u8]) -> Option<Version> {
    Version::parse(&Item::decode(bytes.get(VERSION_BYTES)?).ok()?).ok()
}

/// The version in a message's header, even if the rest of the message is invalid.
pub(crate) fn version_in(message: &Item) -> Option<Version> {
    Version::parse(message.children().first()?.first(tag::PROTOCOL_VERSION)?).ok()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::version::V1_2;

    fn message(tag: tag::Tag, rest: Item) -> Vec<u8> {
        tag.structure([tag::REQUEST_HEADER.structure([V1_2.to_item()]), rest]).encode().to_vec()
    }

    /// Sends `bytes` on a connection that stays open, and returns the result and the time it took.
    async fn read(bytes: &[u8]) -> (Result<Item, Unreadable>, Duration) {
        let (mut client, mut server) = tokio::io::duplex(4 << 20);
        client.write_all(&bytes[1..]).await.unwrap();
        let started_at = Instant::now();
        (read_message(&mut server, bytes[0], MESSAGE_MAX).await, started_at.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn bad_messages_are_rejected_within_the_time_limit() {
        let valid = message(tag::REQUEST_MESSAGE, tag::DATA.bytes(&[0; 100]));
        let oversized = message(tag::REQUEST_MESSAGE, tag::DATA.bytes(&vec![0; MESSAGE_MAX]));
        let deep = message(
            tag::REQUEST_MESSAGE,
            (0..40).fold(tag::DATA.integer(0), |inner, _| tag::DATA.structure([inner])),
        );
        let response = message(tag::RESPONSE_MESSAGE, tag::DATA.integer(0));
        let cases: [(&[u8], _, _, _); 6] = [
            (&oversized, Some(V1_2), "at most 1048576", Duration::ZERO),
            (&oversized[..8], None, "at most 1048576", VERSION_TIMEOUT),
            (&deep, Some(V1_2), "nested", Duration::ZERO),
            (&response, Some(V1_2), "Request Message", Duration::ZERO),
            (&valid[..100], Some(V1_2), "within 5 seconds", MESSAGE_TIMEOUT),
            (&valid[..4], None, "within 5 seconds", MESSAGE_TIMEOUT),
        ];
        for (bytes, expected, text, time) in cases {
            let (Err(Unreadable::Invalid(version, failure)), elapsed) = read(bytes).await else {
                panic!("{text}")
            };
            assert_eq!((version, elapsed), (expected, time), "{text}");
            assert!(failure.message.contains(text), "{failure:?}");
        }
        assert_eq!(read(b"GET / HTTP/1.1\r\n").await, (Err(Unreadable::Foreign), Duration::ZERO));
    }

    #[tokio::test]
    async fn reading_stops_at_the_end_of_a_message() {
        let one = message(tag::REQUEST_MESSAGE, tag::DATA.integer(1));
        let two = [&one[..], &one].concat();
        let mut stream = &two[1..];
        assert_eq!(*read_message(&mut stream, two[0], MESSAGE_MAX).await.unwrap().encode(), one);
        assert_eq!(stream, one);
    }
}
