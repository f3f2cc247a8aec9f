//! A common interface for file, syslog, webhook and OTLP sinks.

use std::io;
use std::pin::Pin;

use bytes::Bytes;
use crypto::SecretBytes;
use crypto::tag::TagKey;
use values::SyslogFraming;

use crate::batch::SinkBatch;
use crate::error::SendError;
use crate::file::LogFile;
use crate::remote::RemoteEndpoint;
use crate::url::{Url, success_body};
use crate::{otlp, syslog};

type SendFuture<'a> = Pin<Box<dyn Future<Output = Result<u64, SendError>> + Send + 'a>>;

/// The maximum number of characters to show from a receiver's error message.
const MESSAGE_MAX: usize = 200;

/// Delivers batches of audit records to one sink.
#[derive(Debug)]
pub enum SinkClient {
    File(LogFile),
    Syslog(RemoteEndpoint, SyslogFraming),
    Webhook(Url),
    Otlp(Url),
}

/// The credentials that authenticate requests to an HTTP sink.
#[derive(Debug, Default)]
pub struct SinkSecrets {
    /// The key with which a webhook's body is signed.
    pub hmac_key: Option<SecretBytes>,
    /// The name and value of a header, such as `Authorization`.
    pub header: Option<(String, SecretBytes)>,
}

impl SinkClient {
    /// Delivers the batch. Returns the number of records that the receiver reports as dropped.
    pub fn send<'a>(&'a self, batch: SinkBatch, secrets: &'a SinkSecrets) -> SendFuture<'a> {
        Box::pin(async move {
            match self {
                Self::File(file) => {
                    let file = file.clone();
                    tokio::task::spawn_blocking(move || file.append(&batch))
                        .await
                        .map_err(io::Error::other)??;
                }
                Self::Syslog(remote, framing) => syslog::send(remote, *framing, &batch).await?,
                Self::Webhook(url) => call_webhook(url, &batch, secrets).await?,
                Self::Otlp(url) => return export_logs(url, &batch, secrets).await,
            }
            Ok(0)
        })
    }
}

async fn call_webhook(
    url: &Url,
    batch: &SinkBatch,
    secrets: &SinkSecrets,
) -> Result<(), SendError> {
    let body = batch.lines();
    let leaves = batch.leaves();
    let mut head = url
        .post_builder(&url.path, values::JSON_LINES)
        .header("x-strongroom-origin", &batch.origin)
        .header("x-strongroom-leaves", format!("{}-{}", leaves.start, leaves.end - 1));
    if let Some(secret) = &secrets.hmac_key {
        let mac = hex::encode(TagKey::new(secret).mac(body.as_bytes()));
        head = head.header("x-strongroom-signature", format!("sha256={mac}"));
    }
    post(url, head, body, batch, secrets).await.map(drop)
}

async fn export_logs(
    url: &Url,
    batch: &SinkBatch,
    secrets: &SinkSecrets,
) -> Result<u64, SendError> {
    let head =
        url.post_builder(if url.path == "/" { otlp::PATH } else { &url.path }, "application/json");
    let response = post(url, head, otlp::request(batch), batch, secrets).await?;
    Ok(otlp::rejected_count(&response, "rejectedLogRecords"))
}

async fn post(
    url: &Url,
    mut head: http::request::Builder,
    body: String,
    batch: &SinkBatch,
    secrets: &SinkSecrets,
) -> Result<Bytes, SendError> {
    if let Some((name, value)) = &secrets.header {
        head = value.expose(|value| head.header(name, value));
    }
    let response = url.post(head, body).await?;
    let status = response.status().as_u16();
    // These HTTP statuses mean that resending the audit records is unlikely to help. 413 (too
    // large) counts only for a single record, because a larger batch can be split and retried.
    // Other errors are retried even where OTLP forbids it, so that no audit record is dropped.
    if matches!(status, 400 | 409 | 422) || (status == 413 && batch.records.len() == 1) {
        let message = error_message(response.body(), url, secrets);
        return Err(SendError::BatchRejected { status, leaves: batch.leaves(), message });
    }
    success_body(response)
}

/// Reduces a receiver's error body to one short, printable line. Auditors can read it, so any
/// echoed credential is redacted.
fn error_message(body: &[u8], url: &Url, secrets: &SinkSecrets) -> String {
    // OTLP error responses are JSON objects with a `message` field.
    let json: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let mut text = json["message"]
        .as_str()
        .map_or_else(|| String::from_utf8_lossy(body).into_owned(), str::to_owned);
    if let Some((_, value)) = &secrets.header {
        value.expose(|value| {
            if let Some(credential) = String::from_utf8_lossy(value).split_whitespace().last() {
                text = text.replace(credential, "[redacted]");
            }
        });
    }
    for part in url.secret_parts() {
        text = text.replace(&part, "***");
    }
    let words: Vec<_> =
        text.split(|it: char| !it.is_ascii_graphic()).filter(|it| !it.is_empty()).collect();
    if words.is_empty() {
        "(nothing)".to_owned()
    } else {
        format!("{:.MESSAGE_MAX$}", words.join(" "))
    }
}

#[test]
fn an_echoed_url_is_redacted_in_any_encoding() {
    let hosts = crate::AllowedHosts::default();
    let url =
        Url::parse("https://127.0.0.1/bot1:Alpha/T01?sig=Beta%2Fgamma%3D", None, &hosts).unwrap();
    let echo = b"no /bot1%3AAlpha/T01?sig=Beta/gamma= or Beta%2Fgamma%3D";
    let message = error_message(echo, &url, &SinkSecrets::default());
    assert_eq!(message, "no /***%3A***/***?***=***/***= or ***%2F***%3D");
}
