//! The summary of a re-encryption run. Its size does not grow with the number of ciphertexts.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use serde::{Serialize, Serializer};

use super::classifier::OldVersion;
use crate::CliError;
use crate::display::output::{count, facts, or_dash, rows};
use crate::display::page::Page;

/// The maximum number of failures listed individually in the report.
const MAX_LISTED_FAILURES: usize = 20;

#[derive(Debug, Default, Serialize)]
pub(super) struct ReencryptReport {
    dry_run: bool,
    /// Whether every path was processed. If not, more old ciphertexts may remain than were counted.
    pub(super) complete: bool,
    /// The number of encrypted files and JSON lines files examined.
    pub(super) files: u64,
    pub(super) rewritten_files: u64,
    pub(super) skipped_files: u64,
    /// The number of JSON lines files skipped because `--pointer` was not given.
    pub(super) skipped_for_pointer: u64,
    pub(super) reencrypted: u64,
    pub(super) current: u64,
    pub(super) other_keys: u64,
    #[serde(serialize_with = "by_version")]
    left: BTreeMap<OldVersion, u64>,
    failed: u64,
    /// Details of the first `MAX_LISTED_FAILURES` failures.
    failures: Vec<FailureDetail>,
    #[serde(skip)]
    was_refused: bool,
}

#[derive(Debug, Serialize)]
struct FailureDetail {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u64>,
    why: String,
}

/// The reason why a file or ciphertext was not re-encrypted.
#[derive(Clone, Debug)]
pub(super) enum ItemError {
    /// The cluster rejected the request.
    Rejected(String),
    Local(String),
    /// The whole run is stopping early. The cause is reported once, not per item.
    Stopped,
}

impl ItemError {
    pub(super) fn local(reason: impl Display) -> Self {
        Self::Local(reason.to_string())
    }
}

impl ReencryptReport {
    pub(super) fn new(dry_run: bool) -> Self {
        Self { dry_run, ..Self::default() }
    }

    pub(super) fn add_remaining(&mut self, old: OldVersion, ciphertexts: u64) {
        *self.left.entry(old).or_default() += ciphertexts;
    }

    pub(super) fn fail(&mut self, path: &Path, line: Option<u64>, reason: ItemError) {
        self.was_refused |= matches!(reason, ItemError::Rejected(_));
        let (ItemError::Rejected(reason) | ItemError::Local(reason)) = reason else { return };
        self.failed += 1;
        if self.failures.len() < MAX_LISTED_FAILURES {
            self.failures.push(FailureDetail {
                path: path.display().to_string(),
                line,
                why: reason,
            });
        }
    }

    pub(super) fn outcome(&self) -> Result<(), CliError> {
        let message =
            || format!("{}: do not retire old versions yet", count(self.failed, "failure"));
        match self.failed {
            0 => Ok(()),
            _ if self.was_refused => Err(CliError::Rejected(message())),
            _ => Err(CliError::Local(message())),
        }
    }

    pub(super) fn page(&self) -> Page {
        let numbers = [
            ("files", self.files),
            ("rewritten files", self.rewritten_files),
            ("skipped files", self.skipped_files),
            ("re-encrypted", self.reencrypted),
            ("current before", self.current),
            ("under other keys", self.other_keys),
            ("left", self.left.values().sum()),
            ("failed", self.failed),
        ];
        let numbers = numbers.map(|(name, number)| match name {
            "left" if !self.complete => (name, format!("{number} or more")),
            _ => (name, number.to_string()),
        });
        let flags = [(self.dry_run, ("dry run", "true")), (!self.complete, ("complete", "false"))];
        let flags = flags.into_iter().filter(|(holds, _)| *holds);
        let mut page =
            facts(flags.map(|(_, (name, value))| (name, value.to_owned())).chain(numbers));
        if !self.left.is_empty() {
            let row = |(old, left): (&OldVersion, &u64)| {
                [old.key.to_string(), old.version.to_string(), left.to_string()]
            };
            page = page.and(rows(["KEY", "VERSION", "LEFT"], self.left.iter().map(row)));
        }
        if !self.failures.is_empty() {
            let row = |it: &FailureDetail| [it.path.clone(), or_dash(it.line), it.why.clone()];
            page = page.and(rows(["PATH", "LINE", "FAILURE"], self.failures.iter().map(row)));
        }
        page
    }
}

fn by_version<S: Serializer>(
    left: &BTreeMap<OldVersion, u64>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct RemainingCount<'a> {
        key: &'a str,
        version: u32,
        ciphertexts: u64,
    }
    serializer.collect_seq(left.iter().map(|(old, left)| RemainingCount {
        key: &old.key,
        version: old.version,
        ciphertexts: *left,
    }))
}
