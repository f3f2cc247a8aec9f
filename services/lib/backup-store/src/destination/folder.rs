//! Writes files to a folder. A file gets its final name only once it is complete and durable, so a
//! crash never leaves a partial backup. No file is ever replaced.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use raft_store::backup::{FileReader, FileWriter, Files, RealFiles};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::{Fill, duplicate};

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

/// Writes a temporary file, verifies it by reading it back, and gives it the name `path`.
pub(super) fn write(
    files: &impl ExclusiveNames,
    path: &Path,
    writer: &str,
    fill: Fill<'_>,
) -> io::Result<u64> {
    let temporary = path.with_file_name(format!(".strongroom-{writer}.tmp"));
    // A crash can leave this name as a hard link to a stored file, which writing would truncate.
    match files.remove(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let written = write_verified(files, &temporary, fill);
    let stored = written.and_then(|bytes| publish(files, &temporary, path, bytes));
    stored.inspect_err(|_| drop(files.remove(&temporary)))
}

/// Returns the size of the file that has the name `path` afterwards.
fn publish(
    files: &impl ExclusiveNames,
    temporary: &Path,
    path: &Path,
    bytes: u64,
) -> io::Result<u64> {
    files.open(temporary)?.sync_data()?;
    let stored_bytes = match files.claim_name(temporary, path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            duplicate::accept(files.open(path)?.size()?, bytes)?
        }
        claimed => claimed.map(|()| bytes)?,
    };
    // The temporary name remains after a hard link or a duplicate.
    drop(files.remove(temporary));
    path.parent().map_or(Ok(()), |folder| files.sync_dir(folder))?;
    Ok(stored_bytes)
}

/// A file system that can name a file without replacing another.
pub(super) trait ExclusiveNames: Files {
    /// Gives `file` the name `path`, or fails with `AlreadyExists`. The old name may remain.
    fn claim_name(&self, file: &Path, path: &Path) -> io::Result<()>;
}

impl ExclusiveNames for RealFiles {
    fn claim_name(&self, file: &Path, path: &Path) -> io::Result<()> {
        // NFS has no exclusive rename, SMB may have no hard links, and FUSE may have neither. Their
        // error codes for that differ, and any other cause fails the last attempt too.
        let is_final = |result: &io::Result<()>| {
            result.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::AlreadyExists)
        };
        let renamed = renameat_with(CWD, file, CWD, path, RenameFlags::NOREPLACE);
        let renamed = renamed.map_err(io::Error::from);
        if is_final(&renamed) {
            return renamed;
        }
        let linked = fs::hard_link(file, path);
        if is_final(&linked) { linked } else { rename_if_absent(self, file, path) }
    }
}

/// This is not atomic, but two writers that race for a name have the same plaintext.
fn rename_if_absent(files: &dyn Files, file: &Path, path: &Path) -> io::Result<()> {
    match files.open(path) {
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => files.rename(file, path),
        Err(error) => Err(error),
    }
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

    impl ExclusiveNames for FaultFiles {
        fn claim_name(&self, file: &Path, path: &Path) -> io::Result<()> {
            rename_if_absent(self, file, path)
        }
    }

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

    fn assert_keeps_first_file(files: &impl ExclusiveNames, folder: &Path) {
        let path = folder.join("a.age");
        let store = |content: Vec<u8>| {
            write(files, &path, "1", Box::new(move |target| target.write_all(&content)))
        };
        assert_eq!(store(vec![1; 500]).unwrap(), 500);
        assert_eq!(store(vec![2; 520]).unwrap(), 500);
        assert_eq!(store(vec![3; 900]).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        let mut stored = Vec::new();
        FileReader::new(files.open(&path).unwrap()).unwrap().read_to_end(&mut stored).unwrap();
        assert_eq!(stored, [1; 500]);
        assert_eq!(files.list(folder).unwrap(), ["a.age"]);
    }

    #[test]
    fn a_stored_file_is_never_replaced() {
        assert_keeps_first_file(&empty(), Path::new(FOLDER));
        let folder = tempfile::tempdir().unwrap();
        assert_keeps_first_file(&RealFiles, folder.path());

        let stored = folder.path().join("a.age");
        fs::hard_link(&stored, folder.path().join(".strongroom-1.tmp")).unwrap();
        let fill: Fill<'_> = Box::new(|target| target.write_all(b"next"));
        write(&RealFiles, &folder.path().join("b.age"), "1", fill).unwrap();
        assert_eq!(fs::read(stored).unwrap(), [1; 500]);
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
