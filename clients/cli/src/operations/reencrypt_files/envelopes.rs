//! Re-encrypts files written by `strongroom encrypt`.
//!
//! Normally only the header changes, and the data key never leaves the cluster. If the data key may
//! be compromised, the file gets a new one. Its plaintext is never written to disk.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use client::batches;
use client::formats::DataKey;
use client::formats::file::{CHUNK_BYTES, FileHeader, FileReader, FileWriter};
use crypto::SecretBytes;
use wire::{Decrypt, Encrypt, Reencrypt};

use super::replacement::{self, FileReplacement};
use super::report::ItemError;
use super::state::{QueuedFile, ReencryptJob};
use crate::operations::file::copy;

/// The maximum number of files re-encrypted per API request. It is small because, after an
/// interruption, the data keys prepared for the remaining files of the batch are wasted.
const MAX_FILES_PER_BATCH: usize = 64;

/// A file's current data key and its replacement.
struct DataKeys {
    old: DataKey,
    new: SecretBytes,
}

impl ReencryptJob<'_> {
    pub(super) fn queue_envelope(&mut self, path: &Path, mut file: File) -> Result<(), ItemError> {
        let metadata = file.metadata().map_err(ItemError::local)?;
        let identity = (metadata.dev(), metadata.ino());
        if self.queue.iter().any(|waiting| waiting.identity == identity) {
            return Ok(());
        }
        let header = FileHeader::read(&mut file).map_err(ItemError::local)?;
        let wrapped = header.wrapped_key().to_vec();
        // If the user wants new data keys, also process files whose data key was merely rewrapped
        // by an earlier run. They look up to date, but the same data key was once wrapped under an
        // older key version, which may be compromised.
        let is_exposed = self.options.makes_data_keys() && header.was_rewrapped();
        match self.outdated_version(&wrapped, is_exposed)? {
            None => {}
            Some(old) if self.options.dry_run => self.report.add_remaining(old, 1),
            Some(old) => {
                self.queue.push(QueuedFile { path: path.to_path_buf(), identity, wrapped, old });
            }
        }
        if self.queue.len() == MAX_FILES_PER_BATCH {
            self.rewrite_waiting();
        }
        Ok(())
    }

    pub(super) fn rewrite_waiting(&mut self) {
        let mut waiting = std::mem::take(&mut self.queue);
        waiting.sort_by(|one, other| one.old.key.cmp(&other.old.key));
        let aad_length =
            self.options.aad.len().max(self.options.to_aad.as_ref().map_or(0, String::len));
        for group in waiting.chunk_by(|one, other| one.old.key == other.old.key) {
            for batch in batches(group, |it| (it.wrapped.len() + aad_length) * 4 / 3) {
                if self.options.makes_data_keys() {
                    let opened = self.open_data_keys(batch);
                    self.rewrite_opened(opened);
                } else {
                    self.rewrap_headers(batch);
                }
            }
        }
    }

    fn rewrap_headers(&mut self, batch: &[QueuedFile]) {
        let item = |envelope: &QueuedFile| Reencrypt {
            ciphertext: envelope.wrapped.clone().into(),
            aad: self.aad(),
            to_key: self.options.to_key.clone(),
            to_aad: self.to_aad(),
            context: self.context(),
            ..Reencrypt::default()
        };
        let items = batch.iter().map(item).collect();
        let results =
            self.send_batch(batch.len(), |cluster| cluster.reencrypt(&batch[0].old.key, items));
        for (envelope, wrapped) in batch.iter().zip(results) {
            self.show_progress(&envelope.path);
            let moved = wrapped.map(|wrapped| self.rewrap_header(envelope, &wrapped.ciphertext.0));
            self.record_outcome(envelope, moved);
        }
    }

    /// Writes a copy of the file with a new header. An in-place update is not possible: the header
    /// grows, and the write would not be atomic.
    fn rewrap_header(&self, envelope: &QueuedFile, wrapped: &[u8]) -> io::Result<()> {
        let (header, mut source, mut replacement) = self.begin(envelope)?;
        replacement.writer.write_all(&header.rewrapped(wrapped)?)?;
        copy(
            &mut BufReader::with_capacity(CHUNK_BYTES, &mut source),
            &mut replacement.writer,
            |_| (),
        )?;
        replacement.finish()
    }

    fn open_data_keys<'e>(&mut self, batch: &'e [QueuedFile]) -> Vec<(&'e QueuedFile, DataKeys)> {
        let item = |envelope: &QueuedFile| Decrypt {
            ciphertext: envelope.wrapped.clone().into(),
            aad: self.aad(),
            accept_compromised: self.options.accept_compromised,
            context: self.context(),
            ..Decrypt::default()
        };
        let items = batch.iter().map(item).collect();
        let results =
            self.send_batch(batch.len(), |cluster| cluster.decrypt(&batch[0].old.key, items));
        let mut opened = Vec::new();
        for (envelope, result) in batch.iter().zip(results) {
            let keys = result.and_then(|old| {
                let old = DataKey::new(old.plaintext.into_zeroizing()).map_err(ItemError::local)?;
                Ok(DataKeys {
                    old,
                    new: SecretBytes::random(DataKey::BYTES).map_err(ItemError::local)?,
                })
            });
            match keys {
                Ok(keys) => opened.push((envelope, keys)),
                Err(reason) => self.record_failure(envelope, reason),
            }
        }
        opened
    }

    /// Re-encrypts files with new data keys. The keys are generated locally and encrypted by the
    /// cluster, because the `data-key` endpoint has no batch form.
    fn rewrite_opened(&mut self, opened: Vec<(&QueuedFile, DataKeys)>) {
        let Some((first, _)) = opened.first() else { return };
        let key = self.options.to_key.as_deref().unwrap_or(&first.old.key);
        let item = |(_, keys): &(&QueuedFile, DataKeys)| Encrypt {
            plaintext: keys.new.expose(<[u8]>::to_vec).into(),
            aad: self.to_aad().unwrap_or_else(|| self.aad()),
            context: self.context(),
            ..Encrypt::default()
        };
        let items = opened.iter().map(item).collect();
        let results = self.send_batch(opened.len(), |cluster| cluster.encrypt(key, items));
        for ((envelope, keys), wrapped) in opened.into_iter().zip(results) {
            self.show_progress(&envelope.path);
            let rewritten =
                wrapped.map(|wrapped| self.rewrite(envelope, &keys, &wrapped.ciphertext.0));
            self.record_outcome(envelope, rewritten);
        }
    }

    /// Adds one file's outcome to the report. The outer result is from the API call, the inner one
    /// from rewriting the file.
    fn record_outcome(
        &mut self,
        envelope: &QueuedFile,
        outcome: Result<io::Result<()>, ItemError>,
    ) {
        match outcome {
            Ok(Ok(())) => {
                self.report.reencrypted += 1;
                self.report.rewritten_files += 1;
            }
            Ok(Err(_)) if self.interrupted.load(Ordering::Relaxed) => {
                self.record_failure(envelope, ItemError::Stopped);
            }
            Ok(Err(error)) => self.record_failure(envelope, ItemError::local(error)),
            Err(reason) => self.record_failure(envelope, reason),
        }
    }

    /// Opens the file and returns its header, a reader for the rest, and the temporary file that
    /// will replace it.
    fn begin(
        &self,
        envelope: &QueuedFile,
    ) -> io::Result<(FileHeader, impl io::Read, FileReplacement)> {
        let file = File::open(&envelope.path)?;
        let before = file.metadata()?;
        let mut source =
            InterruptibleReader { source: self.bar.wrap_read(file), interrupted: self.interrupted };
        let header = FileHeader::read(&mut source)?;
        if header.wrapped_key() != envelope.wrapped {
            return Err(replacement::changed());
        }
        Ok((header, source, FileReplacement::begin(&envelope.path, before)?))
    }

    fn rewrite(&self, envelope: &QueuedFile, keys: &DataKeys, wrapped: &[u8]) -> io::Result<()> {
        let (header, source, mut replacement) = self.begin(envelope)?;
        let new_key = DataKey::new(keys.new.expose(|bytes| bytes.to_vec().into()))?;
        let mut writer = FileWriter::new(&new_key, wrapped, &mut replacement.writer)?;
        copy(&mut FileReader::new(&header, &keys.old, source), &mut writer, |_| ())?;
        writer.finish()?;
        replacement.finish()
    }

    fn record_failure(&mut self, envelope: &QueuedFile, reason: ItemError) {
        self.report.add_remaining(envelope.old.clone(), 1);
        self.report.fail(&envelope.path, None, reason);
    }
}

struct InterruptibleReader<'a, R> {
    source: R,
    interrupted: &'a AtomicBool,
}

impl<R: io::Read> io::Read for InterruptibleReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.interrupted.load(Ordering::Relaxed) {
            // Avoid `ErrorKind::Interrupted`, which callers of `read` retry.
            return Err(io::Error::other("interrupted"));
        }
        self.source.read(buffer)
    }
}
