//! Messages of RFC 5424, each behind its length (RFC 5425 over TLS, RFC 6587 over TCP).

use std::fmt::Write;
use std::io::ErrorKind;

use serde_json::{Map, Value};
use tokio::io::{AsyncWriteExt, copy, sink};

use crate::batch::{Batch, Record};
use crate::error::Undelivered;
use crate::remote::Remote;

const LOG_AUDIT: u8 = 13;
const WARNING: u8 = 4;
const INFORMATIONAL: u8 = 6;
/// By default rsyslog makes two messages of a longer one.
const MESSAGE_MAX: usize = 8_096;
/// The fields that can be long, the least useful first.
const SPARED: [&str; 4] = ["bytes", "rests_on", "details", "keys"];

/// Syslog has no acknowledgement. The nearest to one is that the receiver closes after it has read to the end.
pub(crate) async fn send(remote: &Remote, batch: &Batch) -> Result<(), Undelivered> {
    let frames: String = batch.records.iter().map(|record| frame(&batch.node, record)).collect();
    let say = |stream| async move {
        let (mut reader, mut writer) = tokio::io::split(stream);
        writer.write_all(frames.as_bytes()).await?;
        writer.shutdown().await?;
        match copy(&mut reader, &mut sink()).await {
            // Many close without TLS's last word.
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error.into()),
            Ok(1..) => Err(Undelivered::NoSyslog),
            Ok(0) | Err(_) => Ok(()),
        }
    };
    remote.talk(say).await
}

pub(crate) fn frame(node: &str, Record { at, action, is_warning, json, .. }: &Record) -> String {
    let priority = 8 * LOG_AUDIT + if *is_warning { WARNING } else { INFORMATIONAL };
    let head = format!("<{priority}>1 {at} {node} strongroom - {action:.32} - ");
    let mut message = ascii(json);
    for field in SPARED {
        if head.len() + message.len() > MESSAGE_MAX {
            let mut fields: Map<_, _> =
                serde_json::from_str(&message).expect("it was written as an object");
            fields.remove(field);
            fields.insert("truncated".into(), true.into());
            let mut fields = Value::from(fields);
            // Whether objects keep their order depends on what else is in the program.
            fields.sort_all_objects();
            message = ascii(&fields.to_string());
        }
    }
    format!("{} {head}{message}", head.len() + message.len())
}

/// UTF-8 would need a byte order mark, at which parsers of JSON stop.
fn ascii(json: &str) -> String {
    json.encode_utf16().fold(String::with_capacity(json.len()), |mut text, unit| {
        match u8::try_from(unit).ok().filter(u8::is_ascii) {
            Some(byte) => text.push(byte.into()),
            None => write!(text, "\\u{unit:04x}").expect("strings take everything"),
        }
        text
    })
}
