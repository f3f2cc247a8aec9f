//! The folder that holds scheduled backups.
//!
//! A backup gets its final file name only once it is complete and durable, so a crash never leaves
//! a partial backup. An old backup is deleted only after a newer one is in place. Unrelated files
//! are left alone.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use model_types::{Lineage, NodeId, Time};
use pipeline::Environment;
use raft_store::backup::{FileReader, FileWriter, Files, publish};

use crate::protocol::VerifiedBackup;

pub(crate) struct BackupFolder<'a> {
    pub(crate) files: &'a dyn Files,
    pub(crate) path: &'a Path,
    pub(crate) lineage: Lineage,
}

impl BackupFolder<'_> {
    /// Writes a backup to a temporary file, verifies it by reading it back, renames it, and deletes
    /// all but the newest `keep` backups.
    pub(crate) fn add(
        &self,
        environment: &Environment,
        index: u64,
        node: NodeId,
        keep: usize,
        fill: impl FnOnce(&mut ChecksumWriter) -> io::Result<()>,
    ) -> io::Result<VerifiedBackup> {
        let temp_path = self.path.join(format!(".strongroom-{node}.tmp"));
        let bytes = self.write(&temp_path, fill).inspect_err(|_| {
            let _ = self.files.remove(&temp_path);
        })?;
        let backup = VerifiedBackup { at: environment.now(), index, bytes };
        publish(self.files, &temp_path, &self.path.join(name(self.lineage, &backup)))?;
        let mut all = self.list_backups()?;
        all.sort();
        let too_many = all.len().saturating_sub(keep.max(1));
        for (_, path) in all.drain(..too_many) {
            self.files.remove(&path)?;
        }
        Ok(backup)
    }

    pub(super) fn write(
        &self,
        temp_path: &Path,
        fill: impl FnOnce(&mut ChecksumWriter) -> io::Result<()>,
    ) -> io::Result<u64> {
        let file = FileWriter::create(self.files, temp_path)?;
        let mut target = ChecksumWriter { file, checksum: 0, bytes: 0 };
        fill(&mut target)?;
        let ChecksumWriter { file, checksum, bytes } = target;
        file.finish()?;
        if self.read_back(temp_path)? != (checksum, bytes) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the data read back differs from the data written",
            ));
        }
        Ok(bytes)
    }

    fn read_back(&self, path: &Path) -> io::Result<(u32, u64)> {
        let mut file = FileReader::new(self.files.open(path)?)?;
        let mut checksum = 0;
        let mut bytes = 0;
        loop {
            let chunk = file.read_chunk()?;
            if chunk.is_empty() {
                return Ok((checksum, bytes));
            }
            checksum = crc32c::crc32c_append(checksum, &chunk);
            bytes += chunk.len() as u64;
        }
    }

    /// Lists the completed backups, in no particular order.
    pub(crate) fn list_backups(&self) -> io::Result<Vec<(VerifiedBackup, PathBuf)>> {
        let mut backups = Vec::new();
        for name in self.files.list(self.path)? {
            if let Some((at, index)) = parse(self.lineage, &name) {
                let path = self.path.join(name);
                let bytes = self.files.open(&path)?.size()?;
                backups.push((VerifiedBackup { at, index, bytes }, path));
            }
        }
        Ok(backups)
    }
}

/// A file writer that hashes and counts the bytes of a backup for read-back verification.
pub(crate) struct ChecksumWriter {
    file: FileWriter,
    checksum: u32,
    bytes: u64,
}

impl Write for ChecksumWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all(bytes)?;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Returns a backup's file name, `strongroom-<lineage>-<time>-<index>.age`, which sorts
/// chronologically. `<lineage>` is the start of the ID that the cluster keeps across restores.
pub(super) fn name(lineage: Lineage, backup: &VerifiedBackup) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(backup.at.0);
    let time = humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':'], "");
    format!("{}{time}-{:020}.age", prefix(lineage), backup.index)
}

fn prefix(lineage: Lineage) -> String {
    format!("strongroom-{}-", &lineage.to_string()[..8])
}

fn parse(lineage: Lineage, name: &str) -> Option<(Time, u64)> {
    let rest = name.strip_prefix(&prefix(lineage))?.strip_suffix(".age")?;
    let (time, index) = rest.split_once('-')?;
    let part = |range| time.get(range);
    let year = part(0..4)?;
    let month = part(4..6)?;
    let day = part(6..8)?;
    let hour = part(9..11)?;
    let minute = part(11..13)?;
    let second = part(13..15)?;
    let time = humantime::parse_rfc3339(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}Z"));
    let since = time.ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some((Time(u64::try_from(since.as_millis()).ok()?), index.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use wal::fault::{FaultFiles, Random, Unsynced};

    use super::*;

    const LINEAGE: Lineage = Lineage([0xab; 16]);
    const KEEP: usize = 2;
    const BACKUP_COUNT: u64 = 4;

    #[test]
    fn file_name_encodes_lineage_time_and_index() {
        let backup = VerifiedBackup { at: Time(1_700_000_000_000), index: 42, bytes: 0 };
        let name = name(LINEAGE, &backup);
        assert_eq!(name, "strongroom-abababab-20231114T221320Z-00000000000000000042.age");
        assert_eq!(parse(LINEAGE, &name), Some((backup.at, 42)));
        assert_eq!(parse(Lineage([1; 16]), &name), None);
        for other in ["x.age", "strongroom-abababab-.age", "strongroom-abababab-1-2.age"] {
            assert_eq!(parse(LINEAGE, other), None, "{other}");
        }
    }

    fn content(index: u64) -> Vec<u8> {
        let mut random = Random(index);
        (0..300_000 + index).map(|_| u8::try_from(random.below(256)).expect("a byte")).collect()
    }

    fn folder(files: &FaultFiles) -> BackupFolder<'_> {
        BackupFolder { files, path: Path::new("/backups"), lineage: LINEAGE }
    }

    fn add(files: &FaultFiles, index: u64, content: &[u8]) -> io::Result<VerifiedBackup> {
        let environment = Environment::system();
        folder(files).add(&environment, index, NodeId(1), KEEP, |target| target.write_all(content))
    }

    /// Writes backups until one fails, and returns the index of the last successful one.
    fn write_backups(files: &FaultFiles, contents: &[Vec<u8>]) -> u64 {
        let backup = (1..).zip(contents).map_while(|(index, content)| {
            add(files, index, content).ok().map(|backup| backup.index)
        });
        backup.last().unwrap_or(0)
    }

    /// Asserts that every backup in the folder is complete, and returns their indexes.
    fn verify_backups(files: &FaultFiles, contents: &[Vec<u8>]) -> Vec<u64> {
        let mut indexes = Vec::new();
        for (backup, path) in folder(files).list_backups().expect("list the backups") {
            let mut bytes = Vec::new();
            let file = files.open(&path).expect("open the backup");
            FileReader::new(file).unwrap().read_to_end(&mut bytes).expect("read the backup");
            let written =
                &contents[usize::try_from(backup.index).expect("the index fits in usize") - 1];
            assert!(bytes == *written, "{} is incomplete", path.display());
            indexes.push(backup.index);
        }
        indexes.sort_unstable();
        indexes
    }

    fn empty() -> FaultFiles {
        let files = FaultFiles::new();
        files.create_dir_all(Path::new("/backups")).expect("create the folder");
        files.sync_dir(Path::new("/")).expect("sync the root directory");
        files
    }

    #[test]
    fn published_backups_are_complete_after_any_crash() {
        let contents: Vec<_> = (1..=BACKUP_COUNT).map(content).collect();
        let files = empty();
        let before = files.operations();
        assert_eq!(write_backups(&files, &contents), BACKUP_COUNT);
        assert_eq!(
            verify_backups(&files, &contents),
            [BACKUP_COUNT - 1, BACKUP_COUNT],
            "older backups must be deleted"
        );
        let after = files.operations();
        assert!(after - before > 20, "too few crash points: operations {before} to {after}");
        for crash in before..after {
            let torn = [Unsynced::Torn(crash), Unsynced::Torn(!crash)];
            for unsynced in [Unsynced::Lost, Unsynced::Kept].into_iter().chain(torn) {
                let files = empty();
                files.crash_at(crash);
                let acknowledged = write_backups(&files, &contents);
                assert!(acknowledged < BACKUP_COUNT);
                let files = files.after_crash(unsynced);
                let indexes = verify_backups(&files, &contents);
                let context =
                    format!("crash at {crash}, {unsynced:?}: {indexes:?} of {acknowledged}");
                assert!(indexes.contains(&acknowledged) || acknowledged == 0, "{context}");
                assert!(indexes.len() as u64 >= acknowledged.min(KEEP as u64), "{context}");
                // A temporary file left by the crash must not block the next backup.
                add(&files, BACKUP_COUNT, &contents[3]).expect("the next backup must succeed");
                assert!(verify_backups(&files, &contents).contains(&BACKUP_COUNT), "{context}");
            }
        }
    }
}
