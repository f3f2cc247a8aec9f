//! Files of `strongroom encrypt`.
//!
//! The key of the chunks is bound to the whole header (docs/file-format.md), so a new header needs new chunks.
//! A file therefore gets a new data key as well. Its plaintext goes from one thread to another, and to no disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crypto::SecretBytes;
use crypto::stream::{self, StreamError, StreamHeader};
use wire::{Decrypt, Encrypt};

use super::Campaign;
use super::replacement::{self, Replacement};
use super::report::Why;
use super::routes::Old;
use crate::ciphertext::batches;

/// Files of one batch. Few, because the data keys of a batch that is interrupted were made in vain.
const WAITING_MAX: usize = 64;
const DATA_KEY_BYTES: usize = 32;

pub(super) struct Envelope {
    path: PathBuf,
    /// Its device and inode.
    identity: (u64, u64),
    wrapped: Vec<u8>,
    old: Old,
}

/// The data key of a file, and its next one.
struct DataKeys {
    old: SecretBytes,
    new: SecretBytes,
}

impl Campaign<'_> {
    pub(super) fn take_envelope(&mut self, path: &Path, mut file: File) -> Result<(), Why> {
        let about = file.metadata().map_err(Why::local)?;
        let identity = (about.dev(), about.ino());
        if self.waiting.iter().any(|waiting| waiting.identity == identity) {
            return Ok(());
        }
        let wrapped = StreamHeader::read(&mut file).map_err(Why::local)?.wrapped_key().to_vec();
        match self.judge(&wrapped)? {
            None => {}
            Some(old) if self.options.dry_run => self.report.leave(old, 1),
            Some(old) => {
                self.waiting.push(Envelope { path: path.to_path_buf(), identity, wrapped, old })
            }
        }
        if self.waiting.len() == WAITING_MAX {
            self.rewrite_waiting();
        }
        Ok(())
    }

    pub(super) fn rewrite_waiting(&mut self) {
        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.sort_by(|one, other| one.old.key.cmp(&other.old.key));
        let aad_length =
            self.options.aad.len().max(self.options.to_aad.as_ref().map_or(0, String::len));
        for of_one_key in waiting.chunk_by(|one, other| one.old.key == other.old.key) {
            for batch in batches(of_one_key, |it| (it.wrapped.len() + aad_length) * 4 / 3) {
                let opened = self.open_data_keys(batch);
                self.rewrite_opened(opened);
            }
        }
    }

    fn open_data_keys<'e>(&mut self, batch: &'e [Envelope]) -> Vec<(&'e Envelope, DataKeys)> {
        let item = |envelope: &Envelope| Decrypt {
            ciphertext: envelope.wrapped.clone().into(),
            aad: self.aad(),
            accept_compromised: self.options.accept_compromised,
            ..Decrypt::default()
        };
        let items = batch.iter().map(item).collect();
        let results = self.ask(batch.len(), |cluster| cluster.decrypt(&batch[0].old.key, items));
        let mut opened = Vec::new();
        for (envelope, result) in batch.iter().zip(results) {
            let keys = result.and_then(|old| {
                let old = SecretBytes::from_zeroizing(old.plaintext.into_zeroizing());
                Ok(DataKeys { old, new: SecretBytes::random(DATA_KEY_BYTES).map_err(Why::local)? })
            });
            match keys {
                Ok(keys) => opened.push((envelope, keys)),
                Err(why) => self.give_up(envelope, why),
            }
        }
        opened
    }

    /// The new data keys are made here and encrypted by the cluster, because `data-key` takes no batch.
    fn rewrite_opened(&mut self, opened: Vec<(&Envelope, DataKeys)>) {
        let Some((first, _)) = opened.first() else { return };
        let key = self.options.to_key.as_deref().unwrap_or(&first.old.key);
        let item = |(_, keys): &(&Envelope, DataKeys)| Encrypt {
            plaintext: keys.new.expose(<[u8]>::to_vec).into(),
            aad: self.to_aad().unwrap_or_else(|| self.aad()),
            scheme: None,
            version: None,
        };
        let items = opened.iter().map(item).collect();
        let results = self.ask(opened.len(), |cluster| cluster.encrypt(key, items));
        for ((envelope, keys), wrapped) in opened.into_iter().zip(results) {
            self.tell_progress(&envelope.path);
            let rewritten = wrapped.and_then(|wrapped| {
                self.rewrite(envelope, &keys, &wrapped.ciphertext.0).map_err(|error| {
                    if self.interrupted.load(Ordering::Relaxed) {
                        Why::Stopped
                    } else {
                        Why::local(error)
                    }
                })
            });
            match rewritten {
                Ok(()) => {
                    self.report.reencrypted += 1;
                    self.report.rewritten_files += 1;
                }
                Err(why) => self.give_up(envelope, why),
            }
        }
    }

    fn rewrite(
        &self,
        envelope: &Envelope,
        keys: &DataKeys,
        wrapped: &[u8],
    ) -> Result<(), StreamError> {
        let file = File::open(&envelope.path)?;
        let before = file.metadata()?;
        let mut source =
            Interruptible { source: self.bar.wrap_read(file), interrupted: self.interrupted };
        let header = StreamHeader::read(&mut source)?;
        if header.wrapped_key() != envelope.wrapped {
            return Err(replacement::changed().into());
        }
        let mut replacement = Replacement::begin(&envelope.path, before)?;
        let (mut plaintext, mut into_pipe) = io::pipe()?;
        thread::scope(|scope| {
            let decrypting = thread::Builder::new()
                .name("decrypt".to_owned())
                .spawn_scoped(scope, move || {
                    stream::decrypt(&header, &keys.old, &mut source, &mut into_pipe, |_| ())
                })?;
            let encrypted = stream::encrypt(
                &keys.new,
                wrapped,
                &mut plaintext,
                &mut replacement.writer,
                |_| (),
            );
            // After a failed write nobody reads on, and the other thread must not wait for that.
            drop(plaintext);
            // A file that does not open looks like a shorter one from here: only both results say that it is whole.
            let decrypted =
                decrypting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            encrypted.and(decrypted)
        })?;
        Ok(replacement.finish()?)
    }

    fn give_up(&mut self, envelope: &Envelope, why: Why) {
        self.report.leave(envelope.old.clone(), 1);
        self.report.fail(&envelope.path, None, why);
    }
}

struct Interruptible<'a, R> {
    source: R,
    interrupted: &'a AtomicBool,
}

impl<R: io::Read> io::Read for Interruptible<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.interrupted.load(Ordering::Relaxed) {
            // Not of the kind `Interrupted`, which readers repeat.
            return Err(io::Error::other("interrupted"));
        }
        self.source.read(buffer)
    }
}
