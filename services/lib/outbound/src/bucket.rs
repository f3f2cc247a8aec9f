//! A client for an S3-compatible bucket. It writes, reads and lists objects, and cannot delete them.

mod client;
pub(crate) mod config;
mod environment;
pub(crate) mod error;
pub(crate) mod listing;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http::header::ETAG;

use self::client::{Call, Client};
use self::config::BucketConfig;
use self::error::BucketError;
use self::listing::{Listing, parse_page};
use crate::aws::xml;
use crate::http_client::Limits;

const READ_BYTES_MAX: usize = 16 << 20;
/// A page has up to 1,000 keys of 1,024 bytes, which encoding can make three times as long.
const LIST_LIMITS: Limits = Limits { silence: Duration::from_secs(20), response_bytes: 4 << 20 };
/// A server may need minutes to join the parts of an upload.
const COMPLETE_TIMEOUT: Duration = Duration::from_mins(5);

/// The objects below one prefix of a bucket. All names are relative to that prefix.
///
/// Clones share their connections, each of which runs on the Tokio runtime that opened it. A write
/// that fails may still have taken effect.
#[derive(Clone, Debug)]
pub struct Bucket {
    name: String,
    prefix: String,
    client: Arc<Client>,
}

impl Bucket {
    /// Does no I/O, so that a missing file fails the requests and not the start of a node.
    pub fn new(config: BucketConfig) -> Self {
        let name = config.bucket.0.clone();
        let prefix = config.prefix.0.clone();
        Self { name, prefix, client: Client::new(config).into() }
    }

    /// Stores an object, which appears whole or not at all.
    pub async fn put(&self, name: &str, body: Bytes) -> Result<(), BucketError> {
        self.store(&Call { body, ..self.call("PutObject", Method::PUT, name) }).await.map(drop)
    }

    /// Reads exactly `range`, which must have 1 byte to 16 MiB and lie within the object.
    pub async fn get(&self, name: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        let Ok(length @ 1..=READ_BYTES_MAX) =
            usize::try_from(range.end.saturating_sub(range.start))
        else {
            return Err(BucketError::InvalidRange);
        };
        let mut call = Call {
            range: Some(range),
            is_part_of_transfer: true,
            ..self.call("GetObject", Method::GET, name)
        };
        call.limits.response_bytes += length;
        Ok(self.client.send(&call).await?.into_body())
    }

    /// Lists a subfolder, or the prefix itself if `folder` is empty. With `start_after`, it lists
    /// only the names that sort after that one. A folder that does not exist is empty.
    pub async fn list(
        &self,
        folder: &str,
        start_after: Option<&str>,
    ) -> Result<Listing, BucketError> {
        let separator = if folder.is_empty() { "" } else { "/" };
        let prefix = format!("{}{folder}{separator}", self.prefix);
        let mut position = start_after.map(|name| ("start-after", format!("{prefix}{name}")));
        let mut seen_tokens = BTreeSet::new();
        let mut listing = Listing::default();
        loop {
            let mut query = vec![("list-type", "2"), ("delimiter", "/"), ("prefix", &*prefix)];
            // Another program's key may have characters that XML cannot represent.
            query.push(("encoding-type", "url"));
            query.extend(position.as_ref().map(|(name, value)| (*name, &**value)));
            let call = Call {
                operation: "ListObjectsV2",
                query: &query,
                limits: LIST_LIMITS,
                ..Call::default()
            };
            let response = self.client.send(&call).await?;
            let page = parse_page(response.body(), &prefix)
                .ok_or_else(|| self.client.invalid_response(&call, "list of objects"))?;
            listing.files.extend(page.entries.files);
            listing.folders.extend(page.entries.folders);
            let Some(token) = page.next else { break };
            if !seen_tokens.insert(token.clone()) {
                return Err(self.client.invalid_response(&call, "continuation token"));
            }
            position = Some(("continuation-token", token));
        }
        Ok(listing.sorted_after(start_after))
    }

    /// Starts a multipart upload, and returns its ID.
    pub async fn begin_upload(&self, name: &str) -> Result<String, BucketError> {
        let call = Call {
            query: &[("uploads", "")],
            ..self.call("CreateMultipartUpload", Method::POST, name)
        };
        let response = self.client.send(&call).await?;
        xml::parse(response.body())
            .and_then(|document| xml::text(document.root_element(), "UploadId").map(str::to_owned))
            .ok_or_else(|| self.client.invalid_response(&call, "upload ID"))
    }

    /// Uploads a part, and returns its entity tag. Parts are numbered from 1 to 10,000, and all but
    /// the last must have at least 5 MiB.
    pub async fn upload_part(
        &self,
        name: &str,
        upload: &str,
        number: u32,
        body: Bytes,
    ) -> Result<String, BucketError> {
        let number = number.to_string();
        let query = &[("partNumber", &*number), ("uploadId", upload)];
        let call = self.call("UploadPart", Method::PUT, name);
        self.store(&Call { query, body, is_part_of_transfer: true, ..call }).await
    }

    /// Joins the parts, which makes the object appear. `etags` starts with that of part 1.
    pub async fn complete_upload(
        &self,
        name: &str,
        upload: &str,
        etags: &[String],
    ) -> Result<(), BucketError> {
        let call = Call {
            query: &[("uploadId", upload)],
            body: list_of_parts(etags).into(),
            limits: Limits { silence: COMPLETE_TIMEOUT, ..Limits::default() },
            ..self.call("CompleteMultipartUpload", Method::POST, name)
        };
        let response = self.client.send(&call).await?;
        xml::parse(response.body())
            .and_then(|document| xml::find(&document, "CompleteMultipartUploadResult").map(drop))
            .ok_or_else(|| self.client.invalid_response(&call, "result"))
    }

    /// Discards the parts of an unfinished upload.
    pub async fn abort_upload(&self, name: &str, upload: &str) -> Result<(), BucketError> {
        let call = self.call("AbortMultipartUpload", Method::DELETE, name);
        self.client.send(&Call { query: &[("uploadId", upload)], ..call }).await.map(drop)
    }

    fn call(&self, operation: &'static str, method: Method, name: &str) -> Call<'static> {
        Call { operation, method, key: Some(format!("{}{name}", self.prefix)), ..Call::default() }
    }

    /// Requires an entity tag, because a web server at a wrong endpoint may accept any request.
    async fn store(&self, call: &Call<'_>) -> Result<String, BucketError> {
        let response = self.client.send(call).await?;
        let etag = response.headers().get(ETAG).and_then(|etag| etag.to_str().ok());
        etag.map(str::to_owned).ok_or_else(|| self.client.invalid_response(call, "ETag header"))
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("s3://{}/{}", self.name, self.prefix).trim_end_matches('/'))
    }
}

fn list_of_parts(etags: &[String]) -> String {
    let parts = etags.iter().map(|etag| xml::escape(etag)).zip(1..).map(|(etag, number)| {
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    });
    format!(
        "<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{}</CompleteMultipartUpload>",
        parts.collect::<Vec<_>>().concat()
    )
}
