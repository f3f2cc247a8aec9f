//! Writes files to a folder. A file gets its final name only once it is complete and durable, so a
//! crash never leaves a partial backup.

use std::io::{self, Write};
use std::path::Path;

use raft_store::backup::{FileReader, FileWriter, Files, RealFiles, publish};

use super::Fill;

/// Lists a folder in which files may be appearing in the order of their names.
pub(super) fn list(path: &Path) -> io::Result<Vec<String>> {
    // One pass can miss a new file and still see its successor, which would look like a gap.
    let last = RealFiles.list(path)?.into_iter().max();
    let mut names = RealFiles.list(path)?;
    names.retain(|name| Some(name) <= last.as_ref());
    Ok(names)
}

pub(super) fn create_subfolder(files: &dyn Files, folder: &Path, name: &str) -> io::Result<()> {
    // Fail if the folder itself is missing, because it may be unmounted.
    files.list(folder)?;
    files.create_dir_all(&folder.join(name))?;
    files.sync_dir(folder)
}

/// Deletes a file or a whole subfolder, unless another node has just done so.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match if path.is_dir() { RealFiles.remove_dir_all(path) } else { RealFiles.remove(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Writes a temporary file, verifies it by reading it back, and renames it to `path`.
pub(super) fn write(
    files: &dyn Files,
    path: &Path,
    writer: &str,
    fill: Fill<'_>,
) -> io::Result<u64> {
    let temporary = path.with_file_name(format!(".strongroom-{writer}.tmp"));
    let written = write_verified(files, &temporary, fill);
    let published = written.and_then(|bytes| publish(files, &temporary, path).map(|()| bytes));
    published.inspect_err(|_| drop(files.remove(&temporary)))
}

fn write_verified(files: &dyn Files, path: &Path, fill: Fill<'_>) -> io::Result<u64> {
    let mut written = ChecksumWriter::new(FileWriter::create(files, path)?);
    fill(&mut written)?;
    written.target.finish()?;
    let mut read = ChecksumWriter::new(io::sink());
    io::copy(&mut FileReader::new(files.open(path)?)?, &mut read)?;
    if (read.checksum, read.bytes) != (written.checksum, written.bytes) {
        let message = "the data read back differs from the data written";
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(written.bytes)
}

/// Hashes and counts the bytes that pass through it.
struct ChecksumWriter<W> {
    target: W,
    checksum: u32,
    bytes: u64,
}

impl<W> ChecksumWriter<W> {
    fn new(target: W) -> Self {
        Self { target, checksum: 0, bytes: 0 }
    }
}

impl<W: Write> Write for ChecksumWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.target.write_all(bytes)?;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use wal::fault::{FaultFiles, Random, Unsynced};

    use super::*;

    const FOLDER: &str = "/backups";
    const PATHS: [&str; 4] = ["first.age", "chain/1", "chain/2", "second.age"];

    fn content(seed: u64) -> Vec<u8> {
        let mut random = Random(seed);
        (0..300_000 + seed).map(|_| u8::try_from(random.below(256)).expect("a byte")).collect()
    }

    /// Writes the files until one fails, and returns how many were acknowledged.
    fn write_all(files: &FaultFiles, contents: &[Vec<u8>]) -> usize {
        let add = |path: &str, content: &[u8]| {
            if path == "chain/1" {
                create_subfolder(files, Path::new(FOLDER), "chain")?;
            }
            let fill: Fill<'_> = Box::new(|target| target.write_all(content));
            write(files, &Path::new(FOLDER).join(path), "1", fill)
        };
        PATHS.iter().zip(contents).take_while(|(path, content)| add(path, content).is_ok()).count()
    }

    /// Asserts that the acknowledged files exist, and that every file that exists is complete.
    fn verify(files: &FaultFiles, contents: &[Vec<u8>], acknowledged: usize, context: &str) {
        for (number, path) in PATHS.iter().enumerate() {
            let Ok(file) = files.open(&Path::new(FOLDER).join(path)) else {
                assert!(number >= acknowledged, "{path} is missing: {context}");
                continue;
            };
            let mut bytes = Vec::new();
            FileReader::new(file).unwrap().read_to_end(&mut bytes).expect("read the backup");
            assert!(bytes == contents[number], "{path} is incomplete: {context}");
        }
    }

    fn empty() -> FaultFiles {
        let files = FaultFiles::new();
        files.create_dir_all(Path::new(FOLDER)).expect("create the folder");
        files.sync_dir(Path::new("/")).expect("sync the root directory");
        files
    }

    #[test]
    fn published_backups_are_complete_after_any_crash() {
        let contents: Vec<_> = (1..=4).map(content).collect();
        let files = empty();
        let before = files.operations();
        assert_eq!(write_all(&files, &contents), PATHS.len());
        let after = files.operations();
        assert!(after - before > 20, "too few crash points: operations {before} to {after}");
        for crash in before..after {
            let torn = [Unsynced::Torn(crash), Unsynced::Torn(!crash)];
            for unsynced in [Unsynced::Lost, Unsynced::Kept].into_iter().chain(torn) {
                let files = empty();
                files.crash_at(crash);
                let acknowledged = write_all(&files, &contents);
                assert!(acknowledged < PATHS.len());
                let files = files.after_crash(unsynced);
                let context = format!("crash at {crash}, {unsynced:?}");
                verify(&files, &contents, acknowledged, &context);
                // A temporary file left by the crash must not block the next backup.
                assert_eq!(write_all(&files, &contents[..2]), 2, "{context}");
                verify(&files, &contents, 2, &context);
            }
        }
    }
}
