//! Re-encrypts ciphertexts inside JSON lines files. All other bytes are copied unchanged.
//!
//! A file is read in chunks of whole lines, and writing starts at the first chunk that changes. If
//! the run stops early, the rest of the file is copied as is, so that progress is kept.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;
use std::path::Path;

use client::batches;
use serde_json::value::RawValue;
use wire::{BATCH_MAX, Bytes64, Reencrypt};

use super::classifier::OldVersion;
use super::pointer::JsonPointer;
use super::replacement::FileReplacement;
use super::report::ItemError;
use super::state::ReencryptJob;

pub(super) const LINE_MAX: usize = 16 << 20;
/// The target size of the chunks in which a JSON lines file is processed. A chunk holds whole
/// lines, and ends earlier if it has enough ciphertexts for one batch request.
const CHUNK_BYTES: usize = 4 << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The state of re-encrypting one JSON lines file.
struct FilePass<'a> {
    path: &'a Path,
    before: Metadata,
    reader: BufReader<File>,
    /// The current line number.
    line: u64,
    /// Whether the reader is in the middle of a line that exceeds the length limit.
    is_in_long_line: bool,
    /// The file offset of the current chunk.
    offset: u64,
    writing: OutputState,
    /// The number of re-encrypted values per old key version. Added to the report once the file is
    /// replaced.
    moved: BTreeMap<OldVersion, u64>,
}

enum OutputState {
    NotStarted,
    Into(Box<FileReplacement>),
    /// Outdated ciphertexts are only counted, because this is a dry run or the file cannot be
    /// replaced.
    CountOnly,
}

#[derive(Default)]
struct LineChunk {
    bytes: Vec<u8>,
    items: Vec<OutdatedValue>,
}

/// A ciphertext that needs re-encryption.
struct OutdatedValue {
    line: u64,
    /// The byte range of the JSON string within its chunk, including the quotes.
    range: Range<usize>,
    ciphertext: Bytes64,
    aad: Bytes64,
    old: OldVersion,
}

impl ReencryptJob<'_> {
    pub(super) fn process_lines(&mut self, path: &Path, file: File) -> Result<(), ItemError> {
        let mut pass = FilePass {
            path,
            before: file.metadata().map_err(ItemError::local)?,
            reader: BufReader::new(file),
            line: 0,
            is_in_long_line: false,
            offset: 0,
            writing: if self.options.dry_run {
                OutputState::CountOnly
            } else {
                OutputState::NotStarted
            },
            moved: BTreeMap::new(),
        };
        let passed = self.pass(&mut pass);
        let FilePass { mut reader, writing, moved, .. } = pass;
        let replaced = passed.and_then(|()| match writing {
            OutputState::Into(mut replacement) if !moved.is_empty() => {
                io::copy(&mut reader, &mut replacement.writer)?;
                replacement.finish()
            }
            OutputState::Into(_) | OutputState::NotStarted | OutputState::CountOnly => Ok(()),
        });
        if replaced.is_ok() {
            self.report.rewritten_files += u64::from(!moved.is_empty());
            self.report.reencrypted += moved.values().sum::<u64>();
        } else {
            for (old, ciphertexts) in moved {
                self.report.add_remaining(old, ciphertexts);
            }
        }
        replaced.map_err(ItemError::local)
    }

    fn pass(&mut self, pass: &mut FilePass<'_>) -> io::Result<()> {
        files::require_utf8(pass.reader.fill_buf()?).map_err(io::Error::other)?;
        while !self.is_stopped() {
            let LineChunk { bytes, items } = self.read_chunk(pass)?;
            if bytes.is_empty() {
                break;
            }
            if !items.is_empty() && matches!(pass.writing, OutputState::NotStarted) {
                pass.writing = pass.begin().map_or_else(
                    |error| {
                        self.report.fail(pass.path, None, ItemError::local(error));
                        OutputState::CountOnly
                    },
                    OutputState::Into,
                );
            }
            match &mut pass.writing {
                OutputState::Into(replacement) => {
                    let new = self.reencrypt(pass.path, items, &mut pass.moved);
                    splice(&bytes, new, &mut replacement.writer)?;
                }
                OutputState::NotStarted | OutputState::CountOnly => {
                    for item in items {
                        self.report.add_remaining(item.old, 1);
                    }
                }
            }
            pass.offset += bytes.len() as u64;
            self.bar.inc(bytes.len() as u64);
        }
        Ok(())
    }

    fn read_chunk(&mut self, pass: &mut FilePass<'_>) -> io::Result<LineChunk> {
        let mut chunk = LineChunk::default();
        while chunk.bytes.len() < CHUNK_BYTES && chunk.items.len() < BATCH_MAX {
            let start = chunk.bytes.len();
            let length =
                (&mut pass.reader).take(LINE_MAX as u64).read_until(b'\n', &mut chunk.bytes)?;
            if length == 0 {
                break;
            }
            let is_truncated = length == LINE_MAX && !chunk.bytes.ends_with(b"\n");
            if std::mem::replace(&mut pass.is_in_long_line, is_truncated) {
                continue;
            }
            pass.line += 1;
            if is_truncated {
                let reason = format_args!("the line is longer than {} MiB", LINE_MAX >> 20);
                self.report.fail(pass.path, Some(pass.line), ItemError::local(reason));
            } else {
                self.read_line(pass, &mut chunk, start);
            }
        }
        Ok(chunk)
    }

    /// Collects the outdated ciphertexts in the chunk's last line, which begins at `start`.
    fn read_line(
        &mut self,
        &FilePass { path, line, .. }: &FilePass<'_>,
        chunk: &mut LineChunk,
        start: usize,
    ) {
        let text = &chunk.bytes[start..];
        // Accept a byte-order mark on any line, because files may have been joined with `cat`.
        let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text).trim_ascii();
        if text.is_empty() {
            return;
        }
        let document = match serde_json::from_slice(text) {
            Ok(document) => document,
            Err(error) => return self.report.fail(path, Some(line), invalid_json(&error)),
        };
        let pointers = &self.options.pointers;
        for (index, pointer) in pointers.iter().enumerate() {
            let result = pointer.find(document).map_err(|error| invalid_json(&error));
            self.pointer_matched.get_or_insert_with(|| vec![false; pointers.len()])[index] |=
                matches!(result, Ok(Some(_)));
            let item = result.and_then(|value| {
                let Some(value) = value else { return Ok(None) };
                let ciphertext = ciphertext(value, pointer)?;
                let Some(old) = self.outdated_version(&ciphertext.0, false)? else {
                    return Ok(None);
                };
                let aad = self
                    .aad_of(document)
                    .inspect_err(|_| self.report.add_remaining(old.clone(), 1))?;
                let at = value.get().as_ptr().addr() - chunk.bytes.as_ptr().addr();
                Ok(Some(OutdatedValue {
                    line,
                    range: at..at + value.get().len(),
                    ciphertext,
                    aad,
                    old,
                }))
            });
            match item {
                Ok(item) => chunk.items.extend(item),
                Err(reason) => self.report.fail(path, Some(line), reason),
            }
        }
    }

    fn aad_of(&self, document: &RawValue) -> Result<Bytes64, ItemError> {
        let Some(pointer) = &self.options.aad_pointer else { return Ok(self.aad()) };
        let value =
            pointer.find(document).map_err(|error| invalid_json(&error))?.map_or("", RawValue::get);
        let is_number = value.starts_with(|first: char| first == '-' || first.is_ascii_digit());
        let aad = if is_number { Ok(value.to_owned()) } else { serde_json::from_str(value) };
        let aad = aad.map_err(|_| {
            ItemError::local(format_args!("the value at {pointer} must be a string or a number"))
        })?;
        Ok(aad.into_bytes().into())
    }

    /// Re-encrypts `items`, and returns each new ciphertext with the byte range that it replaces.
    fn reencrypt(
        &mut self,
        path: &Path,
        mut items: Vec<OutdatedValue>,
        moved: &mut BTreeMap<OldVersion, u64>,
    ) -> Vec<(Range<usize>, Bytes64)> {
        items.sort_by(|one, other| one.old.key.cmp(&other.old.key));
        let shared_bytes =
            self.options.to_aad.as_ref().map_or(0, String::len) + self.options.context.len();
        let size = |item: &OutdatedValue| {
            (item.ciphertext.0.len() + item.aad.0.len() + shared_bytes) * 4 / 3
        };
        let groups = items.chunk_by(|one, other| one.old.key == other.old.key);
        let mut new = Vec::with_capacity(items.len());
        for batch in groups.flat_map(|items| batches(items, size)) {
            let body = |item: &OutdatedValue| Reencrypt {
                ciphertext: item.ciphertext.clone(),
                aad: item.aad.clone(),
                to_key: self.options.to_key.clone(),
                to_aad: self.to_aad(),
                accept_compromised: self.options.accept_compromised,
                context: self.context(),
                ..Reencrypt::default()
            };
            let bodies: Vec<_> = batch.iter().map(body).collect();
            let results = self.send_batch(batch.len(), |cluster| {
                cluster.reencrypt(&batch[0].old.key, bodies.clone())
            });
            for ((item, body), result) in batch.iter().zip(&bodies).zip(results) {
                match result {
                    Ok(output) => {
                        *moved.entry(item.old.clone()).or_default() += 1;
                        let ciphertext = self.memo.first_result(body, &output);
                        new.push((item.range.clone(), ciphertext));
                    }
                    Err(reason) => {
                        self.report.add_remaining(item.old.clone(), 1);
                        self.report.fail(path, Some(item.line), reason);
                    }
                }
            }
        }
        new
    }
}

impl FilePass<'_> {
    /// Creates the replacement file and copies the already processed chunks into it.
    fn begin(&self) -> io::Result<Box<FileReplacement>> {
        let mut replacement = FileReplacement::begin(self.path, self.before.clone())?;
        io::copy(&mut File::open(self.path)?.take(self.offset), &mut replacement.writer)?;
        Ok(Box::new(replacement))
    }
}

fn ciphertext(value: &RawValue, pointer: &JsonPointer) -> Result<Bytes64, ItemError> {
    let text = serde_json::from_str::<String>(value.get()).ok();
    let bytes = text.and_then(|text| Bytes64::parse(&text).ok());
    bytes.ok_or_else(|| {
        ItemError::local(format_args!("the value at {pointer} must be a base64 string"))
    })
}

/// Builds the error for a line that is not valid JSON. The parser's own message is omitted: the
/// parser sees one line at a time, so its line number would be misleading.
fn invalid_json(error: &serde_json::Error) -> ItemError {
    ItemError::local(format_args!(
        "the line is not one JSON value in UTF-8 (column {})",
        error.column()
    ))
}

fn splice(
    bytes: &[u8],
    mut new: Vec<(Range<usize>, Bytes64)>,
    target: &mut impl Write,
) -> io::Result<()> {
    new.sort_by_key(|(range, _)| range.start);
    let mut copied = 0;
    for (range, ciphertext) in new {
        target.write_all(&bytes[copied..range.start])?;
        write!(target, "\"{ciphertext}\"")?;
        copied = range.end;
    }
    target.write_all(&bytes[copied..])
}
