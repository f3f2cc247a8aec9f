//! Sends audit records as RFC 5424 syslog messages over TLS (RFC 5425) or TCP (RFC 6587).
//!
//! Syslog has no acknowledgements. A batch counts as delivered if the receiver closes the
//! connection in response to our close, because it has then read to the end.
//!
//! A load balancer without a backend also closes cleanly, but does not wait for our close. To
//! detect that, we keep the connection open for a moment and check when the other side closes.

use std::fmt::Write;
use std::io::ErrorKind;
use std::time::Duration;

use serde_json::{Map, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};
use values::SyslogFraming;

use crate::batch::{SinkBatch, SinkRecord};
use crate::error::SendError;
use crate::remote::{ATTEMPT_TIMEOUT, RemoteEndpoint, Stream};

const LOG_AUDIT: u8 = 13;
const WARNING: u8 = 4;
const INFORMATIONAL: u8 = 6;
/// The maximum size of a syslog message. By default, rsyslog splits longer messages in two.
const MESSAGE_MAX: usize = 8_096;
/// The fields to drop from an oversized message, least useful first.
const DROPPABLE_FIELDS: [&str; 4] = ["bytes", "rests_on", "details", "keys"];
/// How long to allow for the syslog receiver to close the connection. The time that connecting took
/// is added to account for network latency.
const REACTION_TIME: Duration = Duration::from_millis(250);

pub(crate) async fn send(
    remote: &RemoteEndpoint,
    framing: SyslogFraming,
    batch: &SinkBatch,
) -> Result<(), SendError> {
    let frames: String =
        batch.records.iter().map(|record| frame(&batch.node, framing, record)).collect();
    let attempt = async |hold| {
        let started = Instant::now();
        let frames = frames.as_bytes();
        remote
            .with_connection(ATTEMPT_TIMEOUT + hold, move |stream| {
                transmit(stream, frames, hold + REACTION_TIME + started.elapsed())
            })
            .await
    };
    // The other side was slow to close the connection. It is either a slow syslog receiver, or a
    // load balancer that timed out on its backend and lost the batch. To find out, resend the batch
    // and keep the connection open for twice that delay: only a load balancer closes before we do.
    // A slow receiver gets the batch twice.
    if let CloseTiming::Late(delay) = attempt(Duration::ZERO).await? {
        attempt(2 * delay).await?;
    }
    Ok(())
}

/// How quickly the receiver closed the connection after we closed our side.
enum CloseTiming {
    Prompt,
    Late(Duration),
}

async fn transmit(
    mut stream: Box<dyn Stream>,
    frames: &[u8],
    hold: Duration,
) -> Result<CloseTiming, SendError> {
    stream.write_all(frames).await?;
    stream.flush().await?;
    if let Ok(result) = timeout(hold, wait_for_close(&mut stream)).await {
        return result.and(Err(SendError::ClosedEarly));
    }
    stream.shutdown().await?;
    let closed_at = Instant::now();
    wait_for_close(&mut stream).await?;
    let delay = closed_at.elapsed();
    Ok(if delay <= hold { CloseTiming::Prompt } else { CloseTiming::Late(delay) })
}

async fn wait_for_close(stream: &mut Box<dyn Stream>) -> Result<(), SendError> {
    match stream.read_u8().await {
        Ok(_) => Err(SendError::NotSyslog),
        // An EOF without TLS `close_notify` also counts as a clean close, because many receivers
        // omit it.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn frame(
    node: &str,
    framing: SyslogFraming,
    SinkRecord { at, action, is_warning, json, .. }: &SinkRecord,
) -> String {
    let priority = 8 * LOG_AUDIT + if *is_warning { WARNING } else { INFORMATIONAL };
    let head = format!("<{priority}>1 {at} {node} strongroom - {action:.32} - ");
    let mut message = escape_non_ascii(json);
    for field in DROPPABLE_FIELDS {
        if head.len() + message.len() > MESSAGE_MAX {
            let mut fields: Map<_, _> =
                serde_json::from_str(&message).expect("an audit record is a JSON object");
            fields.remove(field);
            fields.insert("truncated".into(), true.into());
            let mut fields = Value::from(fields);
            // Sort the keys for stable output. Their order otherwise depends on which `serde_json`
            // features other crates enable.
            fields.sort_all_objects();
            message = escape_non_ascii(&fields.to_string());
        }
    }
    match framing {
        SyslogFraming::OctetCounting => format!("{} {head}{message}", head.len() + message.len()),
        SyslogFraming::Newline => format!("{head}{message}\n"),
    }
}

/// Escapes all non-ASCII characters. Syslog requires a byte order mark before UTF-8 text, which
/// JSON parsers reject.
fn escape_non_ascii(json: &str) -> String {
    json.encode_utf16().fold(String::with_capacity(json.len()), |mut text, unit| {
        match u8::try_from(unit).ok().filter(u8::is_ascii) {
            Some(byte) => text.push(byte.into()),
            None => write!(text, "\\u{unit:04x}").expect("writing to a string cannot fail"),
        }
        text
    })
}
