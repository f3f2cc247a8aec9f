//! Streams files to and from a bucket, for callers that block.

use std::io::{self, Read, Write};
use std::sync::mpsc;

use bytes::{Buf, Bytes};
use outbound::{Bucket, BucketError};
use tokio::runtime::Handle;

use super::{Entry, Fill, duplicate};

/// The size of one request. S3 allows 10,000 parts, so a file can have 78 GiB.
const PART_BYTES: usize = 8 << 20;
/// The first request of a download is smaller, because some callers read only a file's header.
const FIRST_READ_BYTES: u64 = 128 << 10;

#[derive(Clone, Debug)]
pub(super) struct BlockingBucket {
    pub(super) bucket: Bucket,
    pub(super) endpoint: Option<String>,
    pub(super) runtime: Handle,
}

impl BlockingBucket {
    /// Returns the names and sizes of the files, and the names of the subfolders.
    pub(super) fn list(&self, folder: &str, after: Option<&str>) -> io::Result<Vec<(String, u64)>> {
        let after = after.map(str::to_owned);
        let mut listing = self.call(folder, |bucket, folder| async move {
            bucket.list(&folder, after.as_deref()).await
        })?;
        listing.files.extend(listing.folders.into_iter().map(|name| (name, 0)));
        Ok(listing.files)
    }

    pub(super) fn download(&self, file: Entry) -> impl Read + use<> {
        Download { bucket: self.clone(), file, position: 0, etag: None, buffer: Bytes::new() }
    }

    pub(super) fn upload(&self, path: &str, fill: Fill<'_>) -> io::Result<u64> {
        let mut upload =
            Upload { bucket: self, path, buffer: Vec::new(), id: None, etags: Vec::new() };
        let result = fill(&mut upload).and_then(|()| upload.finish());
        if let Some(id) = upload.id {
            // If this fails too, the bucket's lifecycle rule removes the parts.
            let _ = self
                .call(path, |bucket, path| async move { bucket.abort_upload(&path, &id).await });
        }
        result
    }

    /// Runs a request as a task. `Handle::block_on` would panic if the runtime shut down meanwhile.
    fn call<T: Send + 'static, F: Future<Output = Result<T, BucketError>> + Send + 'static>(
        &self,
        path: &str,
        request: impl FnOnce(Bucket, String) -> F,
    ) -> io::Result<T> {
        let (sender, response) = mpsc::channel();
        let request = request(self.bucket.clone(), path.to_owned());
        let task: std::pin::Pin<Box<dyn Future<Output = ()> + Send>> =
            Box::pin(async move { drop(sender.send(request.await)) });
        self.runtime.spawn(task);
        let response =
            response.recv().map_err(|_| io::Error::other("the request was cancelled"))?;
        response.map_err(io::Error::other)
    }
}

struct Download {
    bucket: BlockingBucket,
    file: Entry,
    /// The offset of the first byte that has not been requested.
    position: u64,
    /// The entity tag that came with the first range.
    etag: Option<String>,
    buffer: Bytes,
}

impl Read for Download {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.buffer.is_empty() && self.position < self.file.listed_bytes {
            let start = self.position;
            let length = if start == 0 { FIRST_READ_BYTES } else { PART_BYTES as u64 };
            let end = self.file.listed_bytes.min(start + length);
            let range = self.bucket.call(&self.file.path, |bucket, path| async move {
                bucket.get(&path, start..end).await
            })?;
            if start == 0 {
                self.etag.clone_from(&range.etag);
            }
            // Parts of two objects would look like one damaged file.
            if range.etag != self.etag
                || range.object_bytes.is_some_and(|bytes| bytes != self.file.listed_bytes)
            {
                return Err(io::Error::other(
                    "the object was replaced while it was being read: check who else can write to \
                     the bucket, and try again",
                ));
            }
            self.buffer = range.bytes;
            self.position = end;
        }
        (&mut self.buffer).reader().read(target)
    }
}

struct Upload<'a> {
    bucket: &'a BlockingBucket,
    path: &'a str,
    buffer: Vec<u8>,
    /// The id of the multipart upload, from when the file outgrows one part until it is complete.
    id: Option<String>,
    etags: Vec<String>,
}

impl Upload<'_> {
    fn send_part(&mut self) -> io::Result<()> {
        let begin = |bucket: Bucket, path: String| async move { bucket.begin_upload(&path).await };
        let id = match &self.id {
            Some(id) => id.clone(),
            None => self.id.insert(self.bucket.call(self.path, begin)?).clone(),
        };
        let number = u32::try_from(self.etags.len() + 1).map_err(io::Error::other)?;
        let part = std::mem::take(&mut self.buffer).into();
        self.etags.push(self.bucket.call(self.path, |bucket, path| async move {
            bucket.upload_part(&path, &id, number, part).await
        })?);
        Ok(())
    }

    fn finish(&mut self) -> io::Result<u64> {
        let bytes = (self.etags.len() * PART_BYTES + self.buffer.len()) as u64;
        let Err(error) = self.send_rest() else { return Ok(bytes) };
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<BucketError>());
        if !cause.is_some_and(BucketError::may_be_duplicate) {
            return Err(error);
        }
        let existing =
            self.bucket.call(self.path, |bucket, path| async move { bucket.size(&path).await })?;
        duplicate::accept(existing.ok_or(error)?, bytes)
    }

    fn send_rest(&mut self) -> io::Result<()> {
        let Some(id) = self.id.clone() else {
            let body = std::mem::take(&mut self.buffer).into();
            let put = |bucket: Bucket, path: String| async move { bucket.put(&path, body).await };
            return self.bucket.call(self.path, put);
        };
        self.send_part()?;
        let etags = std::mem::take(&mut self.etags);
        self.bucket.call(self.path, |bucket, path| async move {
            bucket.complete_upload(&path, &id, &etags).await
        })?;
        self.id = None;
        Ok(())
    }
}

impl Write for Upload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // A full part is sent only when more follows, so that the last part is never empty.
        if self.buffer.len() == PART_BYTES && !bytes.is_empty() {
            self.send_part()?;
        }
        let count = bytes.len().min(PART_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
