//! The four kinds of sinks as one.

use std::io;
use std::pin::Pin;

use crypto::SecretBytes;
use crypto::tag::TagKey;
use http::header::AUTHORIZATION;

use crate::batch::Batch;
use crate::error::Undelivered;
use crate::file::LogFile;
use crate::post::{Url, accepted};
use crate::remote::Remote;
use crate::{otlp, syslog};

type Sending<'a> = Pin<Box<dyn Future<Output = Result<u64, Undelivered>> + Send + 'a>>;

#[derive(Debug)]
pub enum Outlet {
    File(LogFile),
    Syslog(Remote),
    Webhook(Url),
    Otlp(Url),
}

impl Outlet {
    /// Returns when the receiver has the batch, with the number of records that it says it has dropped.
    pub fn send<'a>(&'a self, batch: Batch, secret: Option<&'a SecretBytes>) -> Sending<'a> {
        Box::pin(async move {
            match self {
                Self::File(file) => {
                    let file = file.clone();
                    tokio::task::spawn_blocking(move || file.append(&batch))
                        .await
                        .map_err(io::Error::other)??;
                }
                Self::Syslog(remote) => syslog::send(remote, &batch).await?,
                Self::Webhook(url) => call_webhook(url, &batch, secret).await?,
                Self::Otlp(url) => return export_logs(url, &batch, secret).await,
            }
            Ok(0)
        })
    }
}

async fn call_webhook(
    url: &Url,
    batch: &Batch,
    secret: Option<&SecretBytes>,
) -> Result<(), Undelivered> {
    let (body, leaves) = (batch.lines(), batch.leaves());
    let mut head = url
        .request(&url.path, wire::JSON_LINES)
        .header("x-strongroom-origin", &batch.origin)
        .header("x-strongroom-leaves", format!("{}-{}", leaves.start, leaves.end - 1));
    if let Some(secret) = secret {
        let mac = hex::encode(TagKey::new(secret).mac(body.as_bytes()));
        head = head.header("x-strongroom-signature", format!("sha256={mac}"));
    }
    accepted(url.post(head, body).await?).map(drop)
}

async fn export_logs(
    url: &Url,
    batch: &Batch,
    authorization: Option<&SecretBytes>,
) -> Result<u64, Undelivered> {
    let mut head =
        url.request(if url.path == "/" { otlp::PATH } else { &url.path }, "application/json");
    if let Some(authorization) = authorization {
        head = authorization.expose(|value| head.header(AUTHORIZATION, value));
    }
    Ok(otlp::rejected(&accepted(url.post(head, otlp::request(batch)).await?)?))
}
