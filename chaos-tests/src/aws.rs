//! Signs requests for the AWS KMS API, the External Key Store (XKS) API and S3. It shares no code
//! with the server.

use std::path::Path;
use std::time::SystemTime;

use aws_lc_rs::{digest, hmac};
use client::{Client, Request, Response};
use serde_json::Value;

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";

pub type Headers = Vec<(&'static str, String)>;

/// Returns the path and the body of an XKS request from S3, with a key of the default namespace.
pub fn xks_request(key: &str, operation: &str, mut fields: Value) -> (String, Value) {
    fields["encryptionAlgorithm"] = "AES_GCM".into();
    fields["requestMetadata"] = serde_json::json!({
        "awsPrincipalArn": "arn:aws:iam::111122223333:role/reports",
        "kmsKeyArn": "arn:aws:kms:eu-west-1:111122223333:key/0b6f3c1e-5d0a-4b7e-9a41-7c2d8e9f1a35",
        "kmsOperation": if operation == "encrypt" { "GenerateDataKey" } else { "Decrypt" },
        "kmsRequestId": "6e1d2c4b-8f3a-4d59-b7c0-2a9e5f6d3b18",
        "kmsViaService": "s3.eu-west-1.amazonaws.com",
    });
    (format!("/default/kms/xks/v1/keys/{key}/{operation}"), fields)
}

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

    /// Creates an access key for the XKS API. It authenticates as `principal` if one is given, and
    /// otherwise as a new principal with the role `user`.
    pub async fn create_for_xks(
        client: &Client,
        principal: Option<String>,
    ) -> Result<Self, client::Error> {
        let body = wire::CreateAccessKey {
            name: "xks".into(),
            principal,
            kind: wire::AccessKeyKind::Xks,
            ..<_>::default()
        };
        let created = client.create_access_key(&body).await?;
        let secret = created.secret_access_key.expose().to_owned();
        Ok(Self { id: created.access_key_id, secret, region: "eu-west-1".into() })
    }

    /// The headers that authenticate a KMS request at `host` for the next five minutes.
    pub fn headers(&self, host: &str, operation: &str, body: &[u8]) -> Headers {
        let headers = vec![("x-amz-target", format!("TrentService.{operation}"))];
        self.sign("kms", &UnsignedRequest { method: "POST", host, target: "/", body }, headers)
    }

    /// Like [`Self::headers`], for an XKS request.
    pub fn xks_headers(&self, host: &str, path: &str, body: &[u8]) -> Headers {
        let request = UnsignedRequest { method: "POST", host, target: path, body };
        self.sign("kms-xks-proxy", &request, Vec::new())
    }

    /// Like [`Self::headers`], for an S3 request.
    pub(crate) fn s3_headers(
        &self,
        method: &str,
        host: &str,
        target: &str,
        body: &[u8],
    ) -> Headers {
        let headers = vec![("x-amz-content-sha256", sha256(body))];
        self.sign("s3", &UnsignedRequest { method, host, target, body }, headers)
    }

    fn sign(&self, service: &str, request: &UnsignedRequest<'_>, mut headers: Headers) -> Headers {
        let UnsignedRequest { method, host, target, body } = *request;
        let seconds = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs();
        let time = wire::Time(seconds * 1000).to_string().replace(['-', ':'], "");
        let time = format!("{}Z", &time[..15]);
        headers.push(("x-amz-date", time.clone()));
        headers.sort();
        let names: Vec<_> = headers.iter().map(|(name, _)| *name).collect();
        let lines: Vec<_> = headers.iter().map(|(name, value)| format!("{name}:{value}")).collect();
        let signed = format!("host;{}", names.join(";"));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let canonical = format!(
            "{method}\n{path}\n{query}\nhost:{host}\n{}\n\n{signed}\n{}",
            lines.join("\n"),
            sha256(body)
        );
        let scope = format!("{}/{}/{service}/aws4_request", &time[..8], self.region);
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
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={signed}, Signature={signature}",
            self.id
        );
        headers.insert(0, ("authorization", authorization));
        headers
    }
}

struct UnsignedRequest<'a> {
    method: &'a str,
    host: &'a str,
    /// The path and the query.
    target: &'a str,
    body: &'a [u8],
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest::digest(&digest::SHA256, bytes))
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
        self.send_signed(Request::usage("/").raw(CONTENT_TYPE, body), headers).await
    }

    /// Sends a request from [`xks_request`].
    pub async fn send_xks(
        &self,
        credentials: &Credentials,
        (path, body): (String, Value),
    ) -> Result<Response, client::Error> {
        let body = body.to_string();
        let headers = credentials.xks_headers(&self.host, &path, body.as_bytes());
        self.send_signed(Request::usage(path).raw("application/json", body), headers).await
    }

    async fn send_signed(
        &self,
        request: Request,
        headers: Headers,
    ) -> Result<Response, client::Error> {
        let request = headers.into_iter().fold(request, |request, (name, value)| {
            request.header(
                name.parse().expect("a header name"),
                value.parse().expect("a header value"),
            )
        });
        self.client.send(request).await
    }
}
