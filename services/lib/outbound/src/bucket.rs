//! A client for an S3-compatible bucket. It creates, reads and lists objects, and cannot delete them.

mod client;
pub(crate) mod config;
pub(crate) mod encryption;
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
use http::header::{CONTENT_RANGE, ETAG};
use http::{Method, Response};
use tokio::time::{Instant, timeout_at};

use self::client::{Call, Client};
use self::config::BucketConfig;
use self::encryption::ServerSideEncryption;
use self::error::BucketError;
use self::listing::{Listing, parse_page};
use crate::aws::xml;
use crate::http_client::Limits;

const READ_BYTES_MAX: usize = 16 << 20;
/// A page has up to 1,000 keys of 1,024 bytes, which encoding can make three times as long.
const LIST_LIMITS: Limits = Limits { silence: Duration::from_secs(20), response_bytes: 4 << 20 };
/// The limits of a whole listing, which allow for about two million entries.
const LIST_PAGES_MAX: usize = 2_000;
const LIST_MEMORY_BYTES_MAX: usize = 256 << 20;
const LIST_TIMEOUT: Duration = Duration::from_mins(10);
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
    encryption: Option<ServerSideEncryption>,
    client: Arc<Client>,
}

/// A part of an object, and what the server said about the whole object when it sent the part.
#[derive(Debug)]
pub struct ObjectRange {
    pub bytes: Bytes,
    pub etag: Option<String>,
    pub object_bytes: Option<u64>,
}

impl Bucket {
    /// Does no I/O, so that a missing file fails the requests and not the start of a node.
    pub fn new(config: BucketConfig) -> Self {
        let name = config.bucket.0.clone();
        let prefix = config.prefix.0.clone();
        let encryption = config.encryption.clone();
        Self { name, prefix, encryption, client: Client::new(config).into() }
    }

    /// Stores an object, which appears whole or not at all. If the name is taken, a server that
    /// supports conditional writes [rejects it](BucketError::may_be_duplicate).
    pub async fn put(&self, name: &str, body: Bytes) -> Result<(), BucketError> {
        let headers = self.encryption_headers();
        let call = Call { headers, body, ..self.call("PutObject", Method::PUT, name) };
        self.etag(&call, &self.client.create(&call).await?).map(drop)
    }

    /// Returns an object's size, or `None` if it does not exist. Needs only the permission to list.
    pub async fn size(&self, name: &str) -> Result<Option<u64>, BucketError> {
        let key = format!("{}{name}", self.prefix);
        let (folder, file) = key.split_at(key.rfind('/').map_or(0, |slash| slash + 1));
        let listing = self.list_keys(folder, &key, None).await?;
        Ok(listing.files.into_iter().find(|(name, _)| name == file).map(|(_, bytes)| bytes))
    }

    /// Reads exactly `range`, which must have 1 byte to 16 MiB and lie within the object.
    pub async fn get(&self, name: &str, range: Range<u64>) -> Result<ObjectRange, BucketError> {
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
        let (head, bytes) = self.client.send(&call).await?.into_parts();
        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let object_bytes =
            header(CONTENT_RANGE).and_then(|range| range.rsplit_once('/')?.1.parse().ok());
        Ok(ObjectRange { bytes, etag: header(ETAG).map(str::to_owned), object_bytes })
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
        let after = start_after.map(|name| format!("{prefix}{name}"));
        Ok(self.list_keys(&prefix, &prefix, after).await?.sorted_after(start_after))
    }

    /// Lists the keys that start with `prefix`, and returns their names relative to `folder`.
    async fn list_keys(
        &self,
        folder: &str,
        prefix: &str,
        start_after: Option<String>,
    ) -> Result<Listing, BucketError> {
        let too_long = |limit| BucketError::ListingTooLong {
            folder: format!("s3://{}/{folder}", self.name),
            limit,
        };
        let deadline = Instant::now() + LIST_TIMEOUT;
        let mut position = start_after.map(|key| ("start-after", key));
        let mut seen_tokens = BTreeSet::new();
        let mut listing = Listing::default();
        let mut memory_bytes = 0;
        for _ in 0..LIST_PAGES_MAX {
            let mut query = vec![("list-type", "2"), ("delimiter", "/"), ("prefix", prefix)];
            // Another program's key may have characters that XML cannot represent.
            query.push(("encoding-type", "url"));
            query.extend(position.as_ref().map(|(name, value)| (*name, &**value)));
            let call = Call {
                operation: "ListObjectsV2",
                query: &query,
                limits: LIST_LIMITS,
                ..Call::default()
            };
            let response = timeout_at(deadline, self.client.send(&call))
                .await
                .map_err(|_| too_long(format!("{} minutes", LIST_TIMEOUT.as_secs() / 60)))??;
            let page = parse_page(response.body(), folder)
                .ok_or_else(|| self.client.invalid_response(&call, "list of objects"))?;
            memory_bytes += page.memory_bytes();
            if memory_bytes > LIST_MEMORY_BYTES_MAX {
                return Err(too_long(format!("{} MiB", LIST_MEMORY_BYTES_MAX >> 20)));
            }
            listing.files.extend(page.entries.files);
            listing.folders.extend(page.entries.folders);
            let Some(token) = page.next else { return Ok(listing) };
            if !seen_tokens.insert(token.clone()) {
                return Err(self.client.invalid_response(&call, "continuation token"));
            }
            position = Some(("continuation-token", token));
        }
        Err(too_long(format!("{LIST_PAGES_MAX} pages")))
    }

    /// Starts a multipart upload, and returns its ID.
    pub async fn begin_upload(&self, name: &str) -> Result<String, BucketError> {
        let call = Call {
            query: &[("uploads", "")],
            headers: self.encryption_headers(),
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
        let call = Call { query, body, is_part_of_transfer: true, ..call };
        self.etag(&call, &self.client.send(&call).await?)
    }

    /// Joins the parts, which makes the object appear, unless it exists. `etags` starts with that of part 1.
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
            is_part_of_transfer: true,
            ..self.call("CompleteMultipartUpload", Method::POST, name)
        };
        let response = self.client.create(&call).await?;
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

    fn encryption_headers(&self) -> Vec<(&'static str, &str)> {
        self.encryption.as_ref().map_or_default(ServerSideEncryption::headers)
    }

    /// Requires an entity tag, because a web server at a wrong endpoint may accept any request.
    fn etag(&self, call: &Call<'_>, response: &Response<Bytes>) -> Result<String, BucketError> {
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
