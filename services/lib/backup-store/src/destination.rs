//! One interface to a folder or a bucket. In both, a file appears whole or not at all.

mod bucket;
mod duplicate;
mod folder;
mod folder_reader;
mod worker;

use std::fmt;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use crypto::backup::Recipient;
use model::BackupTarget;
use outbound::BucketConfig;
use raft_store::backup::RealFiles;
use tokio::runtime::Handle;

use self::bucket::BlockingBucket;
pub use self::folder_reader::open_file;
pub use self::worker::with_timeout;

/// The largest file that is read. It is three times the largest that a node can upload.
const FILE_BYTES_MAX: u64 = 256 << 30;

/// Writes the contents of a new file.
pub type Fill<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + 'a>;

/// Where backups are stored. Paths are relative to it, and have at most one `/`.
#[derive(Clone, Debug)]
pub struct Destination(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Folder(PathBuf),
    Bucket(BlockingBucket),
}

/// A file or subfolder in a destination.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Entry {
    pub path: String,
    /// The size from a bucket's listing. A folder's listing has no sizes.
    pub(crate) listed_bytes: u64,
}

impl Entry {
    /// The last part of the path.
    pub fn name(&self) -> &str {
        self.path.rsplit_once('/').map_or(&self.path, |(_, name)| name)
    }
}

impl Destination {
    /// The folder is never created, because a missing mount would send backups to the wrong disk.
    pub fn folder(path: PathBuf) -> Self {
        Self(Kind::Folder(path))
    }

    /// Requests run on `runtime`, and fail once it shuts down.
    pub fn bucket(config: BucketConfig, runtime: Handle) -> Self {
        let endpoint = config.endpoint.as_ref().map(ToString::to_string);
        Self(Kind::Bucket(BlockingBucket {
            bucket: outbound::Bucket::new(config),
            endpoint,
            runtime,
        }))
    }

    /// Describes the backups that a node stores here for `recipients`.
    pub fn target(&self, recipients: &[Recipient]) -> BackupTarget {
        BackupTarget {
            destination: self.to_string(),
            endpoint: match &self.0 {
                Kind::Folder(_) => None,
                Kind::Bucket(bucket) => bucket.endpoint.clone(),
            },
            recipients: recipients.iter().map(Recipient::short).collect(),
        }
    }

    /// Returns `None` for a bucket.
    pub fn as_folder(&self) -> Option<&Path> {
        match &self.0 {
            Kind::Folder(path) => Some(path),
            Kind::Bucket(_) => None,
        }
    }

    /// Lists the names after `start_after` in ascending order. An empty `subfolder` is the top level.
    pub fn list(&self, subfolder: &str, start_after: Option<&str>) -> io::Result<Vec<Entry>> {
        let mut names = match &self.0 {
            Kind::Folder(path) => folder_reader::list(&path.join(subfolder))?
                .into_iter()
                .map(|name| (name, 0))
                .collect(),
            Kind::Bucket(bucket) => bucket.list(subfolder, start_after)?,
        };
        names.retain(|(name, _)| !name.starts_with('.') && Some(name.as_str()) > start_after);
        names.sort();
        let separator = if subfolder.is_empty() { "" } else { "/" };
        let entry = |(name, listed_bytes)| Entry {
            path: format!("{subfolder}{separator}{name}"),
            listed_bytes,
        };
        Ok(names.into_iter().map(entry).collect())
    }

    /// Returns a file's size in bytes. Fails with `InvalidData` if it is not a regular file.
    pub fn size(&self, file: &Entry) -> io::Result<u64> {
        match &self.0 {
            Kind::Folder(path) => folder_reader::size(&path.join(&file.path)),
            Kind::Bucket(_) => Ok(file.listed_bytes),
        }
    }

    /// Opens a file for sequential reading.
    pub fn open(&self, file: &Entry) -> io::Result<Box<dyn Read>> {
        // This also keeps a thread from waiting for a pipe's writer.
        check_size(self.size(file)?)?;
        Ok(match &self.0 {
            Kind::Folder(path) => open_file(&path.join(&file.path))?.0,
            Kind::Bucket(bucket) => Box::new(bucket.download(file.clone())),
        })
    }

    /// Prepares a subfolder for [`Self::write`]. It may already exist.
    pub fn create_subfolder(&self, name: &str) -> io::Result<()> {
        self.as_folder().map_or(Ok(()), |path| folder::create_subfolder(&RealFiles, path, name))
    }

    /// Stores a file durably, and returns its size. `writer` names the temporary file, so it must
    /// differ between all nodes and clusters that use the destination.
    ///
    /// An existing file is never replaced, so a path must always stand for the same plaintext. If
    /// that file's size fits this plaintext, the write succeeds and returns the existing size.
    pub fn write(&self, path: &str, writer: &str, fill: Fill<'_>) -> io::Result<u64> {
        match &self.0 {
            Kind::Folder(folder) => folder::write(&RealFiles, &folder.join(path), writer, fill),
            Kind::Bucket(bucket) => bucket.upload(path, fill),
        }
    }

    /// Deletes a file or subfolder from a folder. Does nothing in a bucket, so that a node's
    /// credential needs no permission to delete.
    pub fn discard(&self, path: &str) -> io::Result<()> {
        self.as_folder().map_or(Ok(()), |folder| folder::remove(&folder.join(path)))
    }

    /// Returns a file's full path or URL, for messages.
    pub fn locate(&self, path: &str) -> String {
        format!("{}/{path}", self.to_string().trim_end_matches('/'))
    }
}

fn check_size(bytes: u64) -> io::Result<()> {
    if bytes <= FILE_BYTES_MAX {
        return Ok(());
    }
    let message = format!("it has {bytes} bytes, but a backup must have at most {FILE_BYTES_MAX}");
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Folder(path) => path.display().fmt(f),
            Kind::Bucket(bucket) => bucket.bucket.fmt(f),
        }
    }
}
