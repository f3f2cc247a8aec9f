//! Finds the files to re-encrypt: those given as arguments, and recognized files inside
//! directories.

use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};

use client::formats::file::MAGIC;

use super::replacement;
use super::report::ItemError;
use super::state::ReencryptJob;

/// File extensions that are treated as JSON lines when walking a directory.
const EXTENSIONS: [&str; 2] = ["jsonl", "ndjson"];

/// Opens a regular file, and also returns whether `strongroom encrypt` wrote it.
pub(super) fn open(path: &Path) -> io::Result<(File, bool)> {
    let mut file = File::open(path)?;
    let mut beginning = Vec::new();
    (&file).take(MAGIC.len() as u64).read_to_end(&mut beginning)?;
    file.rewind()?;
    Ok((file, beginning == MAGIC))
}

impl ReencryptJob<'_> {
    /// Processes a file or directory tree. Follows `root` if it is a symlink, but no symlinks
    /// inside it.
    pub(super) fn walk(&mut self, root: &Path) {
        let has_pointers = !self.options.pointers.is_empty();
        if !root.is_dir() {
            if !self.is_stopped() && !self.process_file(root, has_pointers) {
                let reason =
                    "the file was not written by `strongroom encrypt`; JSON lines need --pointer";
                self.report.fail(root, None, ItemError::local(reason));
            }
            return;
        }
        let mut directories = vec![root.to_path_buf()];
        while let Some(directory) = directories.pop() {
            let entries = entries(&directory).unwrap_or_else(|error| {
                self.report.fail(&directory, None, ItemError::local(error));
                Vec::new()
            });
            for (path, kind) in entries {
                if self.is_stopped() {
                    return;
                }
                if kind.is_dir() {
                    directories.push(path);
                    continue;
                }
                let is_candidate =
                    kind.is_file() && !path.file_name().is_some_and(replacement::is_temporary);
                let has_lines = has_json_lines_extension(&path);
                if !(is_candidate && self.process_file(&path, has_lines && has_pointers)) {
                    self.report.skipped_files += 1;
                    self.report.skipped_for_pointer += u64::from(is_candidate && has_lines);
                }
            }
        }
    }

    /// Processes one file. Returns `false` if it is neither an encrypted file nor JSON lines.
    fn process_file(&mut self, path: &Path, has_lines: bool) -> bool {
        let result = match open(path) {
            Ok((_, false)) if !has_lines => return false,
            Ok((file, is_envelope)) => {
                self.report.files += 1;
                self.show_progress(path);
                if is_envelope {
                    self.queue_envelope(path, file)
                } else {
                    self.process_lines(path, file)
                }
            }
            Err(error) => Err(ItemError::local(error)),
        };
        if let Err(reason) = result {
            self.report.fail(path, None, reason);
        }
        true
    }
}

fn has_json_lines_extension(path: &Path) -> bool {
    path.extension().is_some_and(|its| EXTENSIONS.iter().any(|it| its.eq_ignore_ascii_case(it)))
}

/// Reads the whole directory up front, because replacing files during iteration could list one
/// twice.
fn entries(directory: &Path) -> io::Result<Vec<(PathBuf, fs::FileType)>> {
    let entry =
        |entry: io::Result<fs::DirEntry>| entry.and_then(|it| Ok((it.path(), it.file_type()?)));
    let mut entries = fs::read_dir(directory)?.map(entry).collect::<io::Result<Vec<_>>>()?;
    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(entries)
}
