//! The file system abstraction used by the log and the replica. [`RealFiles`] uses the real disk,
//! and [`crate::fault`] injects faults for tests.

use std::fmt::Debug;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use crate::exhaustion::retry_while_exhausted;

/// The file system operations that the log and the replica need.
pub trait Files: Debug + Send + Sync {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// The names in a directory, in no particular order.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Opens a file for reading and writing. `NotFound` if it does not exist.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DataFile>>;
    /// Creates an empty file, replacing any file of that name.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DataFile>>;
    fn rename(&self, source: &Path, target: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory with its content. `NotFound` if it does not exist.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Syncs a directory, making its file creations, renames and removals durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
}

/// An open file with positional reads and writes.
pub trait DataFile: Debug + Send + Sync {
    fn size(&self) -> io::Result<u64>;
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Makes written bytes durable. After an error their state is unknown.
    fn sync_data(&self) -> io::Result<()>;
    /// Truncates the file to `length` to free disk space. Implementations may do nothing.
    fn shrink_to(&self, length: u64) -> io::Result<()> {
        let _ = length;
        Ok(())
    }
}

/// The operating system's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealFiles;

impl Files for RealFiles {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut builder = fs::DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.recursive(true).create(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        retry_while_exhausted(|| fs::read_dir(dir))?
            .map(|found| Ok(found?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        Ok(Arc::new(retry_while_exhausted(|| {
            fs::OpenOptions::new().read(true).write(true).open(path)
        })?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DataFile>> {
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true);
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        Ok(Arc::new(retry_while_exhausted(|| options.open(path))?))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        fs::rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        retry_while_exhausted(|| fs::remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        // The parent of a relative path of one component is "", which cannot be opened.
        let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        retry_while_exhausted(|| fs::File::open(dir))?.sync_all()
    }
}

impl DataFile for fs::File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        fs::File::sync_data(self)
    }

    fn shrink_to(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }
}
