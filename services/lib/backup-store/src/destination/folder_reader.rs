//! Reads from a folder, with limits of time, size and number.

use std::fs::{self, File, Metadata};
use std::io::{self, Cursor, ErrorKind, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use super::worker::{self, Worker, with_timeout};
use super::{FILE_BYTES_MAX, check_size};

/// A chain normally ends at 10,000 increments, but goes on while full backups fail.
const ENTRIES_MAX: usize = 2_000_000;
const LISTING_TIME_MAX: Duration = Duration::from_mins(10);
/// How many names count as progress.
const BATCH_ENTRIES: usize = 100;
const CHUNK_BYTES: usize = 128 << 10;

/// Lists a folder in which files may be appearing in the order of their names.
pub(super) fn list(path: &Path) -> io::Result<Vec<String>> {
    // One pass can miss a new file and still see its successor, which would look like a gap.
    let last = list_once(path, ENTRIES_MAX)?.into_iter().max();
    let mut names = list_once(path, ENTRIES_MAX)?;
    names.retain(|name| Some(name) <= last.as_ref());
    Ok(names)
}

fn list_once(path: &Path, entries_max: usize) -> io::Result<Vec<String>> {
    let started_at = Instant::now();
    let mut worker = worker::start(path, |path, output| {
        let mut batch = Vec::new();
        for entry in fs::read_dir(path)? {
            batch.push(entry?.file_name().to_string_lossy().into_owned());
            if batch.len() == BATCH_ENTRIES {
                output.send(std::mem::take(&mut batch))?;
            }
        }
        output.send(batch)
    })?;
    let mut names = Vec::new();
    while let Some(batch) = worker.receive()? {
        names.extend(batch);
        if names.len() > entries_max || started_at.elapsed() > LISTING_TIME_MAX {
            return Err(io::Error::other(format!(
                "the listing of {} must end within {entries_max} entries and {}: move the files \
                 that are not backups elsewhere",
                path.display(),
                humantime::format_duration(LISTING_TIME_MAX)
            )));
        }
    }
    Ok(names)
}

/// Returns the size of a regular file. Fails with `InvalidData` for anything else.
pub(super) fn size(path: &Path) -> io::Result<u64> {
    with_timeout(path, |path| match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => Ok(metadata.len()),
        Ok(_) => Err(io::Error::new(ErrorKind::InvalidData, "it is not a regular file")),
        Err(error) if is_broken_link(path, &error) => {
            Err(io::Error::new(ErrorKind::InvalidData, "it is a link that leads to no file"))
        }
        Err(error) => Err(error),
    })
}

fn is_broken_link(path: &Path, error: &io::Error) -> bool {
    /// Linux's code for a loop of links, which has no stable `ErrorKind`.
    const ELOOP: i32 = 40;
    let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    (is_missing || error.raw_os_error() == Some(ELOOP)) && path.is_symlink()
}

/// Opens a file or a named pipe for sequential reading, and returns its size.
pub fn open_file(path: &Path) -> io::Result<(Box<dyn Read>, u64)> {
    let (file, metadata) = with_timeout(path, |path| {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        Ok((file, metadata))
    })?;
    let bytes = metadata.len();
    check_size(bytes)?;
    let worker = worker::start(path, move |_, output| send_chunks(file, &metadata, output))?;
    Ok((Box::new(Chunks { worker, current: Cursor::default() }), bytes))
}

fn send_chunks(
    mut file: File,
    metadata: &Metadata,
    output: &worker::Output<Vec<u8>>,
) -> io::Result<()> {
    let bytes_max = if metadata.is_file() { metadata.len() } else { FILE_BYTES_MAX };
    let mut total = 0;
    loop {
        let mut chunk = vec![0; CHUNK_BYTES];
        let count = match file.read(&mut chunk) {
            Ok(0) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            count => count?,
        };
        total += count as u64;
        if total > bytes_max {
            return Err(io::Error::other(format!(
                "it grew beyond {bytes_max} bytes while it was read: wait until it is complete"
            )));
        }
        chunk.truncate(count);
        output.send(chunk)?;
    }
}

struct Chunks {
    worker: Worker<Vec<u8>>,
    current: Cursor<Vec<u8>>,
}

impl Read for Chunks {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64 {
            self.current = Cursor::new(self.worker.receive()?.unwrap_or_default());
        }
        self.current.read(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_listings_and_files_that_are_too_large_or_grow_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("growing");
        let file = File::create(&path).unwrap();
        File::create(folder.path().join("other")).unwrap();
        assert_eq!(list_once(folder.path(), 2).unwrap().len(), 2);
        let error = list_once(folder.path(), 1).unwrap_err();
        assert!(error.to_string().contains("must end within 1 entries"), "{error}");

        // The thread reads at most two chunks ahead.
        let bytes = 4 * CHUNK_BYTES as u64;
        file.set_len(bytes).unwrap();
        let read = |mut reader: Box<dyn Read>| io::copy(&mut reader, &mut io::sink());
        assert_eq!(read(open_file(&path).unwrap().0).unwrap(), bytes);
        let (reader, _) = open_file(&path).unwrap();
        file.set_len(bytes + 1).unwrap();
        assert!(read(reader).unwrap_err().to_string().contains("it grew"));

        file.set_len(FILE_BYTES_MAX + 1).unwrap();
        assert_eq!(open_file(&path).map(drop).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
