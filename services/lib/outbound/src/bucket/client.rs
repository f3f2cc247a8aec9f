//! Signs and sends a request to S3, and repeats it after a transient failure.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use crypto::digest::sha256;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, IF_NONE_MATCH, RANGE};
use http::{Method, Request, Response, StatusCode};
use md5::{Digest, Md5};
use tokio::time::{Instant, sleep};

use super::config::BucketConfig;
use super::error::BucketError;
use crate::aws::credentials::{Credentials, CredentialsProvider};
use crate::aws::endpoints::is_aws;
use crate::aws::error::{Rejection, RequestError};
use crate::aws::signature::{Signer, canonical_target};
use crate::aws::{Region, now, xml};
use crate::endpoint::Endpoint;
use crate::error::SendError;
use crate::http_client::{HttpClient, Limits};

const RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(150), Duration::from_millis(600)];
/// How long after its start a request may be repeated, unless it is part of a long transfer.
const RETRY_PERIOD: Duration = Duration::from_secs(4);
/// Hashing a larger body would delay the other tasks of an async thread.
const INLINE_HASH_BYTES_MAX: usize = 64 << 10;

/// One call of the S3 API. It must be safe to repeat.
#[derive(Clone, Default)]
pub(super) struct Call<'a> {
    /// The name in S3's API reference, for error messages.
    pub(super) operation: &'static str,
    pub(super) method: Method,
    /// The object's key, or `None` for the bucket itself.
    pub(super) key: Option<String>,
    pub(super) query: &'a [(&'a str, &'a str)],
    pub(super) headers: Vec<(&'static str, &'a str)>,
    /// Whether the server must refuse to replace an object. [`Client::create`] sets it.
    pub(super) is_conditional: bool,
    pub(super) range: Option<Range<u64>>,
    pub(super) body: Bytes,
    pub(super) limits: Limits,
    /// Whether a failure would waste a long transfer, so that even a timeout is worth a retry.
    pub(super) is_part_of_transfer: bool,
}

#[derive(Debug)]
pub(super) struct Client {
    endpoint: Endpoint,
    http: HttpClient,
    bucket_path: String,
    region: Region,
    credentials: CredentialsProvider,
    /// Whether the last write succeeded only without `If-None-Match`.
    rejects_conditions: AtomicBool,
}

struct Checksums {
    md5: String,
    sha256: [u8; 32],
}

impl Client {
    pub(super) fn new(config: BucketConfig) -> Self {
        let (endpoint, bucket_path) = config.address();
        let BucketConfig { region, ca_file, credentials, proxy, auth_proxy, .. } = config;
        let credentials =
            CredentialsProvider::new(credentials, &region, ca_file.clone(), auth_proxy);
        let http = HttpClient::new(endpoint.clone(), ca_file, proxy);
        Self { endpoint, http, bucket_path, region, credentials, rejects_conditions: false.into() }
    }

    /// Sends a call that makes an object appear, on the condition that it does not exist yet. A
    /// server that rejects the condition gets the call without it.
    pub(super) async fn create(&self, call: &Call<'_>) -> Result<Response<Bytes>, BucketError> {
        if !self.rejects_conditions.load(Ordering::Relaxed) {
            let result = self.send(&Call { is_conditional: true, ..call.clone() }).await;
            // Servers differ in their code for an unsupported header. AWS supports this one.
            let rejection = result.as_ref().err().and_then(BucketError::rejection);
            let may_be_unsupported =
                rejection.is_some_and(|error| matches!(error.status, 400 | 501));
            if !may_be_unsupported || is_aws(&self.endpoint) {
                return result;
            }
        }
        let result = self.send(call).await;
        // After a failure, try the condition again, because a policy may have begun to demand it.
        self.rejects_conditions.store(result.is_ok(), Ordering::Relaxed);
        result
    }

    /// Returns the first successful response, or the last error.
    pub(super) async fn send(&self, call: &Call<'_>) -> Result<Response<Bytes>, BucketError> {
        let checksums =
            checksums(call.body.clone()).await.map_err(|cause| self.error(call, cause.into()))?;
        let started = Instant::now();
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            // Boxed, because an attempt would make the future of every caller very large.
            let error = match Box::pin(self.attempt(call, &checksums)).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let is_transient = error.request_error().is_some_and(RequestError::is_transient)
                || is_conflict(call, &error);
            let has_time = call.is_part_of_transfer || started.elapsed() < RETRY_PERIOD;
            match delays.next() {
                Some(delay) if is_transient && has_time => sleep(delay).await,
                _ => return Err(error),
            }
        }
    }

    /// The error for a successful response that lacks `part`.
    pub(super) fn invalid_response(&self, call: &Call<'_>, part: &'static str) -> BucketError {
        self.error(call, RequestError::InvalidResponse(part))
    }

    fn error(&self, call: &Call<'_>, cause: RequestError) -> BucketError {
        let endpoint = self.endpoint.to_string();
        BucketError::Request { operation: call.operation, endpoint, cause: cause.into() }
    }

    async fn attempt(
        &self,
        call: &Call<'_>,
        checksums: &Checksums,
    ) -> Result<Response<Bytes>, BucketError> {
        let credentials = self.credentials.current().await?;
        let failed = |cause: SendError| self.error(call, cause.into());
        let request = self.request(call, checksums, &credentials).map_err(failed)?;
        let response = self.http.send(request, call.limits).await.map_err(failed)?;
        if is_error(call, &response) {
            let rejection = Rejection::parse(&response, credentials.token());
            if rejection.is_session_invalid() {
                self.credentials.invalidate().await;
            }
            return Err(self.error(call, RequestError::Rejected(rejection)));
        }
        if let Some(range) = &call.range {
            check_range(range, &response).map_err(|cause| self.error(call, cause))?;
        }
        Ok(response)
    }

    fn request(
        &self,
        call: &Call<'_>,
        checksums: &Checksums,
        credentials: &Credentials,
    ) -> Result<Request<Bytes>, SendError> {
        let path = match &call.key {
            Some(key) => format!("{}/{key}", self.bucket_path),
            None if self.bucket_path.is_empty() => "/".to_owned(),
            None => self.bucket_path.clone(),
        };
        let mut builder =
            self.endpoint.request(call.method.clone(), &canonical_target(&path, call.query));
        if matches!(call.method, Method::PUT | Method::POST) {
            // S3 requires the length even of an empty body, for which hyper omits it.
            builder = builder.header(CONTENT_LENGTH, call.body.len());
        }
        if call.method == Method::PUT {
            // Object Lock requires a checksum of every object and every part.
            builder = builder.header("content-md5", &checksums.md5);
        }
        if call.is_conditional {
            builder = builder.header(IF_NONE_MATCH, "*");
        }
        for (name, value) in &call.headers {
            builder = builder.header(*name, *value);
        }
        if let Some(range) = &call.range {
            builder = builder.header(RANGE, format!("bytes={}-{}", range.start, range.end - 1));
        }
        let (mut head, body) =
            builder.body(call.body.clone()).map_err(io::Error::other)?.into_parts();
        let signer = Signer { credentials, region: &self.region, service: "s3", time: now() };
        signer.sign(&mut head, &checksums.sha256);
        Ok(Request::from_parts(head, body))
    }
}

/// Whether a `PutObject` met another request for its object. A multipart upload cannot be repeated
/// after such a conflict, because its parts must be uploaded again.
fn is_conflict(call: &Call<'_>, error: &BucketError) -> bool {
    call.method == Method::PUT
        && error.rejection().is_some_and(|error| error.code == "ConditionalRequestConflict")
}

/// S3 sends the status of a slow operation before it knows the result, so a response with status
/// 200 can contain an error.
fn is_error(call: &Call<'_>, response: &Response<Bytes>) -> bool {
    let has_error_body = || {
        xml::parse(response.body()).is_some_and(|document| xml::find(&document, "Error").is_some())
    };
    !response.status().is_success() || (call.method != Method::GET && has_error_body())
}

/// Checks that the body is exactly `range`, so that a failed transfer is not taken for a damaged file.
fn check_range(range: &Range<u64>, response: &Response<Bytes>) -> Result<(), RequestError> {
    let starts_correctly = match response.headers().get(CONTENT_RANGE) {
        Some(header) => header.as_bytes().starts_with(format!("bytes {}-", range.start).as_bytes()),
        None => range.start == 0 || response.status() == StatusCode::PARTIAL_CONTENT,
    };
    let expected = range.end - range.start;
    let received = response.body().len() as u64;
    if !starts_correctly || received > expected {
        return Err(RequestError::InvalidResponse("byte range"));
    }
    if received < expected { Err(SendError::BrokenOff.into()) } else { Ok(()) }
}

async fn checksums(body: Bytes) -> Result<Checksums, SendError> {
    let is_small = body.len() <= INLINE_HASH_BYTES_MAX;
    let compute =
        move || Checksums { md5: STANDARD.encode(Md5::digest(&body)), sha256: sha256(&body) };
    if is_small {
        return Ok(compute());
    }
    Ok(tokio::task::spawn_blocking(compute).await.map_err(io::Error::other)?)
}
