//! The state of a re-encryption run, and its handling of API errors.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use client::{Error, RewrapMemo};
use indicatif::ProgressBar;
use wire::{Bytes64, Code};

use super::classifier::{CiphertextClassifier, CiphertextStatus, OldVersion};
use super::cluster::{BatchResults, KeyApi};
use super::options::Reencrypt;
use super::report::{ItemError, ReencryptReport};
use crate::CliError;

pub(super) struct ReencryptJob<'a> {
    pub(super) options: &'a Reencrypt,
    pub(super) cluster: &'a dyn KeyApi,
    pub(super) interrupted: &'a AtomicBool,
    pub(super) classifier: CiphertextClassifier,
    /// Keeps rows that share a wrapped data key sharing it.
    pub(super) memo: RewrapMemo,
    /// Encrypted files queued for the next batch request.
    pub(super) queue: Vec<QueuedFile>,
    /// For each `--pointer`, whether it has matched a value in any line. `None` until a line is
    /// read.
    pub(super) pointer_matched: Option<Vec<bool>>,
    /// The fatal API error that stopped the run, if any.
    pub(super) fatal_error: Option<Error>,
    pub(super) report: ReencryptReport,
    pub(super) bar: ProgressBar,
}

pub(super) struct QueuedFile {
    pub(super) path: PathBuf,
    /// The file's device and inode numbers.
    pub(super) identity: (u64, u64),
    pub(super) wrapped: Vec<u8>,
    pub(super) old: OldVersion,
}

impl ReencryptJob<'_> {
    pub(super) fn is_stopped(&self) -> bool {
        self.fatal_error.is_some() || self.interrupted.load(Ordering::Relaxed)
    }

    /// Returns the key version that a ciphertext is encrypted under, if it needs re-encryption.
    /// Otherwise counts it in the report as up to date or as belonging to another key. `is_exposed`
    /// means that the ciphertext holds a data key that may be compromised, and forces re-encryption
    /// even if it already uses the key's primary version.
    pub(super) fn outdated_version(
        &mut self,
        ciphertext: &[u8],
        is_exposed: bool,
    ) -> Result<Option<OldVersion>, ItemError> {
        if self.fatal_error.is_some() {
            return Err(ItemError::Stopped);
        }
        match self.classifier.classify(self.cluster, ciphertext, is_exposed) {
            Ok(CiphertextStatus::OldVersion(old)) => return Ok(Some(old)),
            Ok(CiphertextStatus::Current) => self.report.current += 1,
            Ok(CiphertextStatus::OtherKey) => self.report.other_keys += 1,
            Ok(CiphertextStatus::Foreign) => {
                return Err(ItemError::local(
                    "the ciphertext does not belong to a key in this cluster and namespace",
                ));
            }
            Err(error) => {
                self.fatal_error = Some(error);
                return Err(ItemError::Stopped);
            }
        }
        Ok(None)
    }

    /// Sends one batch. If the cluster rejects the batch, the run continues with other keys. An
    /// error that would affect every later request stops the run.
    pub(super) fn send_batch<T>(
        &mut self,
        items: usize,
        send: impl FnOnce(&dyn KeyApi) -> Result<BatchResults<T>, Error>,
    ) -> Vec<Result<T, ItemError>> {
        let reason = match (!self.is_stopped()).then(|| send(self.cluster)) {
            None => ItemError::Stopped,
            Some(Ok(results)) => {
                let to_item_error =
                    |problem: wire::Problem| ItemError::Rejected(problem.to_string());
                return results.into_iter().map(|result| result.map_err(to_item_error)).collect();
            }
            Some(Err(Error::Problem(problem)))
                if problem.status < 500
                    && ![Code::Unauthenticated, Code::RateLimited].contains(&problem.code) =>
            {
                ItemError::Rejected(problem.to_string())
            }
            Some(Err(error)) => {
                self.fatal_error = Some(error);
                ItemError::Stopped
            }
        };
        (0..items).map(|_| Err(reason.clone())).collect()
    }

    pub(super) fn aad(&self) -> Bytes64 {
        self.options.aad.clone().into_bytes().into()
    }

    pub(super) fn context(&self) -> Bytes64 {
        self.options.context.clone().into_bytes().into()
    }

    pub(super) fn to_aad(&self) -> Option<Bytes64> {
        self.options.to_aad.clone().map(|aad| aad.into_bytes().into())
    }

    pub(super) fn show_progress(&self, path: &Path) {
        let path = path.to_string_lossy();
        self.bar.set_message(format!(
            "file {}: {}",
            self.report.files,
            crate::display::printable::line(&path)
        ));
    }

    pub(super) fn outcome(&mut self) -> Result<(), CliError> {
        if let Some(error) = self.fatal_error.take() {
            return Err(error.into());
        }
        if !self.report.complete {
            return Err(CliError::local("interrupted: run the same command again to resume"));
        }
        self.report.outcome()?;
        // Fail if a `--pointer` (the JSON path of a ciphertext field) matched nothing in any line,
        // so that a typo is not mistaken for a completed re-encryption.
        let mut pointed = self.options.pointers.iter().zip(self.pointer_matched.iter().flatten());
        match pointed.find(|(_, has_value)| !**has_value) {
            Some((pointer, _)) => {
                Err(CliError::local(format_args!("no line has a value at {pointer}")))
            }
            None => Ok(()),
        }
    }
}
