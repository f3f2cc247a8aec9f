//! File helpers on top of [`wal::Files`]. Small files are replaced atomically: write a temporary
//! file, sync it, rename it and sync the directory. Large files are read and written sequentially.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use wal::{DataFile, Files};

/// The buffer size for sequential reads and writes.
pub(crate) const BUFFER_BYTES: usize = 256 << 10;

/// Syncs the finished file at `from`, renames it to `to`, and syncs the directory.
pub fn publish(files: &dyn Files, from: &Path, to: &Path) -> io::Result<()> {
    files.open(from)?.sync_data()?;
    files.rename(from, to)?;
    to.parent().map_or(Ok(()), |dir| files.sync_dir(dir))
}

pub(crate) fn write_durably(files: &dyn Files, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    files.create(&temporary)?.write_all_at(bytes, 0)?;
    publish(files, &temporary, path)
}

pub(crate) fn read(files: &dyn Files, path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    FileReader::new(files.open(path)?)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Like `create_dir_all`, but also syncs the parent directory so that the new directory survives a
/// crash.
pub(crate) fn make_dir(files: &dyn Files, dir: &Path) -> io::Result<()> {
    files.create_dir_all(dir)?;
    dir.parent().map_or(Ok(()), |parent| files.sync_dir(parent))
}

/// Removes a file that may not exist.
pub(crate) fn remove_if_exists(files: &dyn Files, path: &Path) -> io::Result<()> {
    match files.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A large file is truncated in steps of this size before it is deleted.
const TRUNCATE_STEP_BYTES: u64 = 8 << 20;
/// The pause between truncation steps when deleting a large file, which lets the Raft log sync.
const TRUNCATE_PAUSE: Duration = Duration::from_millis(2);

/// Deletes a file by truncating it in steps. The file must not be open elsewhere. Freeing hundreds
/// of MiB at once would block all other writes on a journalling file system for about 100 ms.
pub(crate) fn remove_gradually(files: &dyn Files, path: &Path) -> io::Result<()> {
    let file = files.open(path)?;
    let mut rest = file.size()?;
    while rest > TRUNCATE_STEP_BYTES {
        rest -= TRUNCATE_STEP_BYTES;
        file.shrink_to(rest)?;
        std::thread::sleep(TRUNCATE_PAUSE);
    }
    drop(file);
    files.remove(path)
}

/// Runs slow disk I/O on the blocking pool, so that it does not stall Raft's two runtime threads.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

/// Creates an I/O error that reports corrupt data.
pub(crate) fn corruption_error(description: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, description)
}

/// Returns the current Unix time in seconds.
pub(crate) fn unix_seconds() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs())
}

/// Reads a file sequentially, up to the length it had when it was opened.
#[derive(Debug)]
pub struct FileReader {
    file: Arc<dyn DataFile>,
    position: u64,
    end: u64,
}

impl FileReader {
    pub fn new(file: Arc<dyn DataFile>) -> io::Result<Self> {
        let end = file.size()?;
        Ok(Self { file, position: 0, end })
    }

    pub(crate) fn buffered(files: &dyn Files, path: &Path) -> io::Result<BufReader<Self>> {
        Ok(BufReader::with_capacity(BUFFER_BYTES, Self::new(files.open(path)?)?))
    }

    pub(crate) fn file(&self) -> Arc<dyn DataFile> {
        Arc::clone(&self.file)
    }

    /// Moves the read position to `offset`.
    pub(crate) fn skip_to(&mut self, offset: u64) {
        self.position = offset.min(self.end);
    }

    /// Reads the next chunk of up to 256 KiB. Returns an empty vector at the end of the file.
    pub fn read_chunk(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; BUFFER_BYTES];
        let count = self.read(&mut bytes)?;
        bytes.truncate(count);
        Ok(bytes)
    }
}

impl Read for FileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count =
            usize::try_from(self.end - self.position).map_or(buffer.len(), |n| n.min(buffer.len()));
        self.file.read_exact_at(&mut buffer[..count], self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// A buffered, sequential writer for a new file.
#[derive(Debug)]
pub struct FileWriter(BufWriter<Appender>);

#[derive(Debug)]
struct Appender {
    file: Arc<dyn DataFile>,
    position: u64,
    synced: u64,
}

/// A large file is synced after every this many bytes, because one big fsync at the end would stall
/// the Raft log's fsyncs.
const UNSYNCED_MAX: u64 = 1 << 20;

impl FileWriter {
    pub fn create(files: &dyn Files, path: &Path) -> io::Result<Self> {
        let appender = Appender { file: files.create(path)?, position: 0, synced: 0 };
        Ok(Self(BufWriter::with_capacity(BUFFER_BYTES, appender)))
    }

    /// Flushes and syncs the file's contents, but not its directory entry.
    pub fn finish(self) -> io::Result<()> {
        self.0.into_inner().map_err(io::IntoInnerError::into_error)?.file.sync_data()
    }
}

impl Write for FileWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Write for Appender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        if self.position - self.synced >= UNSYNCED_MAX {
            self.file.sync_data()?;
            self.synced = self.position;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
