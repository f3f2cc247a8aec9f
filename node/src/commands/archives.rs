//! `restore --audit`: restores the audit log from archive files, one per log segment.
//!
//! Each archive is verified against the segment's hash in the backup. An archive that lacks the
//! segment's newest records cannot match that hash, so its records go to a separate file instead of
//! the restored log.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use backup_service::AuditArchive;
use backup_store::{Destination, Entry, decrypt};
use crypto::backup::Identities;
use model::{AuditHead, Records, view};
use raft_store::LeafBatch;
use raft_store::archive::ArchiveReader;

use super::backup_source;
use super::shared::text;
use crate::logging::print_stderr;

const UNVERIFIED_FILE: &str = "audit-unverified.jsonl";

pub(super) struct AuditArchives {
    /// The lowest audit leaf index in any verified archive.
    pub(super) oldest: u64,
    source: Destination,
    /// The audit log's archive files, one per log segment, keyed by the index of the segment's
    /// first record.
    files: BTreeMap<u64, Entry>,
    /// The audit archives that cannot be verified, because they lack records that existed when the
    /// backup was taken. Each value is a key of the `files` map.
    outdated: Vec<u64>,
    identities: Identities,
    head: AuditHead,
}

impl AuditArchives {
    /// Verifies all audit archives before the restore writes anything. Returns `None` if there is
    /// nothing to import.
    pub(super) fn verify(
        folder: Option<&Path>,
        identities: Identities,
        records: &impl Records,
    ) -> Result<Option<Self>, String> {
        let Some((log, head)) =
            view::audit_log(records).map_err(text)?.zip(view::audit_head(records).map_err(text)?)
        else {
            return Ok(None);
        };
        let size = head.tree.size();
        let level = head.segment_level;
        let Some(requested_folder) = folder else {
            print_stderr(format_args!(
                "without --audit, the audit log continues without its {size} earlier leaves"
            ));
            return Ok(None);
        };
        let source = backup_source::destination(requested_folder)?;
        let list =
            |folder: &str| source.list(folder, None).map_err(|error| format!("{source}: {error}"));
        let subfolder = AuditArchive::folder(log.cluster);
        let mut entries = list("")?;
        let has_subfolder = entries.iter().any(|entry| entry.path == subfolder);
        if has_subfolder {
            entries = list(&subfolder)?;
        }
        let parse = |entry: Entry| Some((AuditArchive::parse(entry.name())?, entry));
        let mut archives: Vec<_> = entries.into_iter().filter_map(parse).collect();
        let is_right_folder = has_subfolder || !archives.is_empty();
        archives
            .retain(|(archive, _)| (log.minimum >> level << level..size).contains(&archive.first));
        // An audit log segment may have both a partial and a complete archive file. Sorting puts
        // the complete one last, so that it wins when the files are collected into a map.
        archives.sort();
        let files = archives.into_iter().map(|(archive, entry)| (archive.first, entry)).collect();
        let mut result =
            Self { oldest: size, source, files, outdated: Vec::new(), identities, head };
        for (number, (first, file)) in (1..).zip(&result.files) {
            print_stderr(format_args!("verifying archive {number} of {}", result.files.len()));
            let mut batches = result.open(*first, records)?.peekable();
            if batches.peek().is_none() {
                result.outdated.push(*first);
            }
            for batch in batches {
                let to_error = |reason| {
                    format!(
                        "{}: {reason}. Move it away to restore without it",
                        result.source.locate(&file.path)
                    )
                };
                result.oldest = result.oldest.min(batch.map_err(to_error)?.first);
            }
        }
        if result.files.is_empty() && !is_right_folder {
            return Err(format!(
                "{}: it has no archive of cluster {}: name the folder of the scheduled backups, or omit --audit",
                result.source, log.cluster
            ));
        }
        let pruned = if log.minimum > 0 {
            format!("; those before {} were pruned before this backup", log.minimum)
        } else {
            String::new()
        };
        print_stderr(format_args!(
            "the restored audit log begins at leaf {}{pruned}",
            result.oldest.max(log.minimum)
        ));
        Ok(Some(result))
    }

    /// Returns a warning if the archive is older than the restored state.
    pub(super) fn warning(&self) -> Option<String> {
        self.outdated.first().map(|first| {
            format!(
                "the audit archive is older than the restored state, so the audit log lacks records \
                 from leaf {first} up to the restore. Those that were archived are in {UNVERIFIED_FILE} in the data directory"
            )
        })
    }

    /// Handles audit archives that are too incomplete to be verified against the backup: writes
    /// their records to a separate file in `directory`, and warns about the missing records.
    pub(super) fn save_unverified(
        &self,
        directory: &Path,
        records: &impl Records,
    ) -> Result<(), String> {
        if self.outdated.is_empty() {
            return Ok(());
        }
        let path = directory.join(UNVERIFIED_FILE);
        let write_error = |error| format!("{}: {error}", path.display());
        let file =
            fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&path);
        let mut file = file.map_err(write_error)?;
        for first in &self.outdated {
            let archive = self.source.locate(&self.files[first].path);
            let damaged_error =
                |reason| format!("{archive}: {reason}. Move it away to restore without it");
            let batches =
                self.open(*first, records)?.unverified().map_err(text).map_err(damaged_error)?;
            for (index, encoded) in batches.iter().flat_map(LeafBatch::leaves) {
                let leaf = merkle_log::Leaf::parse(encoded).map_err(text).map_err(damaged_error)?;
                let entry = wire::AuditEntry::of(index, encoded, leaf, false);
                let line = serde_json::to_string(&entry).map_err(text)? + "\n";
                file.write_all(line.as_bytes()).map_err(write_error)?;
            }
            let end = batches.last().map_or(*first, LeafBatch::end);
            let last = (first + (1 << self.head.segment_level)).min(self.head.tree.size()) - 1;
            print_stderr(format_args!(
                "warning: {archive} is older than the backup: leaves {end} to {last} are missing. Without \
                 them its records cannot be verified, so they are saved in {} instead of the audit log",
                path.display()
            ));
        }
        file.sync_all().map_err(write_error)
    }

    /// Reads the archived audit records. Any that have become unreadable since verification are
    /// skipped, leaving a gap that is reported.
    pub(super) fn batches(&self, records: &impl Records) -> impl Iterator<Item = LeafBatch> {
        self.files
            .keys()
            .rev()
            .flat_map(move |first| self.open(*first, records))
            .flat_map(|it| it.map_while(Result::ok))
    }

    fn open<R: Records>(
        &self,
        first: u64,
        records: &R,
    ) -> Result<ArchiveReader<impl Read + use<R>>, String> {
        let file = &self.files[&first];
        let path = self.source.locate(&file.path);
        let opened = self.source.open(file).map_err(|error| format!("{path}: {error}"))?;
        let decrypted = decrypt(&path, opened, &self.identities).map_err(text)?;
        ArchiveReader::new(decrypted, first, &self.head, records)
            .map_err(|reason| format!("{path}: {reason}"))
    }
}
