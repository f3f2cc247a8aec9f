//! The summary of a re-encryption run. Its size does not grow with the number of ciphertexts.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use serde::{Serialize, Serializer};

use super::classifier::Old;
use crate::Failure;
use crate::display::output::{count, facts, or_dash, rows};
use crate::display::page::Page;

/// The maximum number of failures listed individually in the report.
const NAMED_MAX: usize = 20;

#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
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
    left: BTreeMap<Old, u64>,
    failed: u64,
    /// Details of the first `NAMED_MAX` failures.
    failures: Vec<Failed>,
    #[serde(skip)]
    was_refused: bool,
}

#[derive(Debug, Serialize)]
struct Failed {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u64>,
    why: String,
}

/// The reason why a file or ciphertext was not re-encrypted.
#[derive(Clone, Debug)]
pub(super) enum Why {
    /// The cluster rejected the request.
    Refused(String),
    Local(String),
    /// The whole run is stopping early. The cause is reported once, not per item.
    Stopped,
}

impl Why {
    pub(super) fn local(why: impl Display) -> Self {
        Self::Local(why.to_string())
    }
}

impl Report {
    pub(super) fn new(dry_run: bool) -> Self {
        Self { dry_run, ..Self::default() }
    }

    pub(super) fn leave(&mut self, old: Old, ciphertexts: u64) {
        *self.left.entry(old).or_default() += ciphertexts;
    }

    pub(super) fn fail(&mut self, path: &Path, line: Option<u64>, why: Why) {
        self.was_refused |= matches!(why, Why::Refused(_));
        let (Why::Refused(why) | Why::Local(why)) = why else { return };
        self.failed += 1;
        if self.failures.len() < NAMED_MAX {
            self.failures.push(Failed { path: path.display().to_string(), line, why });
        }
    }

    pub(super) fn outcome(&self) -> Result<(), Failure> {
        let said = || format!("{}: do not retire old versions yet", count(self.failed, "failure"));
        match self.failed {
            0 => Ok(()),
            _ if self.was_refused => Err(Failure::Unfit(said())),
            _ => Err(Failure::Local(said())),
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
        let remarks =
            [(self.dry_run, ("dry run", "true")), (!self.complete, ("complete", "false"))];
        let remarks = remarks.into_iter().filter(|(holds, _)| *holds);
        let mut page =
            facts(remarks.map(|(_, (name, value))| (name, value.to_owned())).chain(numbers));
        if !self.left.is_empty() {
            let row = |(old, left): (&Old, &u64)| {
                [old.key.to_string(), old.version.to_string(), left.to_string()]
            };
            page = page.and(rows(["KEY", "VERSION", "LEFT"], self.left.iter().map(row)));
        }
        if !self.failures.is_empty() {
            let row = |it: &Failed| [it.path.clone(), or_dash(it.line), it.why.clone()];
            page = page.and(rows(["PATH", "LINE", "FAILURE"], self.failures.iter().map(row)));
        }
        page
    }
}

fn by_version<S: Serializer>(left: &BTreeMap<Old, u64>, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Left<'a> {
        key: &'a str,
        version: u32,
        ciphertexts: u64,
    }
    serializer.collect_seq(left.iter().map(|(old, left)| Left {
        key: &old.key,
        version: old.version,
        ciphertexts: *left,
    }))
}
