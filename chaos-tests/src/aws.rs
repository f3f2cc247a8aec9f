//! Signs requests for the AWS KMS API. It shares no code with the server's verification.

use std::path::Path;
use std::time::SystemTime;

use aws_lc_rs::{digest, hmac};
use client::{Client, Request, Response};
use serde_json::Value;

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";

/// An access key, and the region that it signs for.
#[derive(Clone, Debug)]
pub struct Credentials {
    pub id: String,
    pub secret: String,
    pub region: String,
}

impl Credentials {
    /// Reads the `aws.env` beside a development cluster's CA file, if there is one.
    pub fn beside(ca: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(ca.with_file_name("aws.env")).ok()?;
        let value = |name: &str| {
            let start = format!("export AWS_{name}=");
            text.lines().find_map(|line| line.strip_prefix(&start).map(str::to_owned))
        };
        Some(Self {
            id: value("ACCESS_KEY_ID")?,
            secret: value("SECRET_ACCESS_KEY")?,
            region: value("REGION")?,
        })
    }

    /// The headers that authenticate `body` at `host` for the next five minutes.
    pub fn headers(&self, host: &str, operation: &str, body: &[u8]) -> [(&'static str, String); 3] {
        const SIGNED: &str = "host;x-amz-date;x-amz-target";
        let seconds = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs();
        let time = wire::Time(seconds * 1000).to_string().replace(['-', ':'], "");
        let (time, target) = (format!("{}Z", &time[..15]), format!("TrentService.{operation}"));
        let sha256 = |bytes: &[u8]| hex::encode(digest::digest(&digest::SHA256, bytes));
        let canonical = format!(
            "POST\n/\n\nhost:{host}\nx-amz-date:{time}\nx-amz-target:{target}\n\n{SIGNED}\n{}",
            sha256(body)
        );
        let scope = format!("{}/{}/kms/aws4_request", &time[..8], self.region);
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", sha256(canonical.as_bytes()));
        let sign = |key: Vec<u8>, part: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        };
        let signature = hex::encode(
            scope
                .split('/')
                .chain([&*text])
                .fold(format!("AWS4{}", self.secret).into_bytes(), sign),
        );
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={SIGNED}, Signature={signature}",
            self.id
        );
        [("authorization", authorization), ("x-amz-date", time), ("x-amz-target", target)]
    }
}

/// A caller of one node's AWS listener, which does not retry.
#[derive(Clone, Debug)]
pub struct AwsCaller {
    client: Client,
    host: String,
    pub credentials: Credentials,
}

impl AwsCaller {
    pub fn new(endpoint: &str, ca: &Path, attempt: std::time::Duration) -> Option<Self> {
        let client =
            Client::builder([endpoint]).ca_file(ca).ok()?.attempt_timeout(attempt).build().ok()?;
        let host = endpoint.strip_prefix("https://")?.to_owned();
        Some(Self { client: client.pinned(0), host, credentials: Credentials::beside(ca)? })
    }

    /// Returns a caller that adds this header to its requests, without signing it.
    pub fn with_header(self, name: &str, value: &str) -> Option<Self> {
        Some(Self { client: self.client.with_header(name, value).ok()?, ..self })
    }

    pub async fn send(&self, operation: &str, body: &Value) -> Result<Response, client::Error> {
        let body = body.to_string();
        let headers = self.credentials.headers(&self.host, operation, body.as_bytes());
        let request = headers.into_iter().fold(
            Request::usage("/").raw(CONTENT_TYPE, body),
            |request, (name, value)| {
                request.header(
                    name.parse().expect("a header name"),
                    value.parse().expect("a header value"),
                )
            },
        );
        self.client.send(request).await
    }
}
