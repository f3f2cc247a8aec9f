//! `report verify`: checks a report offline. Only the operators' keys that the user supplies are trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use merkle_log::proof::are_included;
use merkle_log::{Checkpoint, Leaf, Outcome, leaf_hash};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use trust::Operators;
use wire::{AuditEntry, AuditSigners, Bytes64, ReportFiles, Time};

use crate::admin::operators_pem;
use crate::audit_log::{cosigners, hashes};
use crate::display::output::facts;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub(super) struct Verify {
    /// The directory with report.html and report.json
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    directory: PathBuf,
    /// The operators' public keys, as `cluster operators` prints them. Get them from the operators, not from
    /// the sender of the report
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    operators: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReportFile<'a> {
    #[serde(borrow)]
    report: &'a RawValue,
    proof: Proof,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Proof {
    record: AuditEntry,
    checkpoint: String,
    hashes: Vec<Bytes64>,
    signers: AuditSigners,
}

/// The parts of a report that are checked against more than its hash.
#[derive(Deserialize)]
struct Content {
    created_at: Time,
    records: BTreeMap<String, Vec<AuditEntry>>,
}

#[derive(Debug, Serialize)]
struct VerifiedReport {
    origin: String,
    created_at: Time,
    /// The audit record with the report's hashes.
    leaf: u64,
    quoted_records: usize,
    signed_by: Vec<String>,
    /// The trusted public keys, in hexadecimal.
    operators: Vec<String>,
}

impl Verify {
    pub(super) fn run(&self, global: &GlobalOptions) -> Result<(), CliError> {
        let operators = files::read_text(&self.operators).map_err(CliError::unreadable)?;
        let operators = operators_pem::read(&operators).ok_or_else(|| {
            CliError::in_file(&self.operators, "it must hold the output of `cluster operators`, or one line from `cluster operators public` for each operator and a line such as `threshold: 2`")
        })?;
        if self.directory.is_file() {
            return Err(CliError::in_file(
                &self.directory,
                "give the directory that holds both files of the report",
            ));
        }
        let (json, html) = (
            read(&self.directory.join(ReportFiles::JSON_NAME))?,
            read(&self.directory.join(ReportFiles::HTML_NAME))?,
        );
        global.show(&verify(&json, &html, &operators)?, |it| {
            facts([
                ("verified", format!("report.json and report.html of {}", it.created_at)),
                ("origin", it.origin.clone()),
                ("hashes in audit record", it.leaf.to_string()),
                ("quoted records in the log", it.quoted_records.to_string()),
                ("signed by", it.signed_by.join(", ")),
                ("trusted operators", it.operators.join("\n")),
            ])
        })
    }
}

/// A report can be much larger than the files that `files::read_text` accepts.
fn read(file: &Path) -> Result<String, CliError> {
    let text = fs::read_to_string(file).map_err(|error| CliError::in_file(file, error))?;
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
}

fn verify(json: &str, html: &str, operators: &Operators) -> Result<VerifiedReport, CliError> {
    let malformed = |error: serde_json::Error| {
        CliError::local(format_args!("report.json is not as `report` wrote it: {error}"))
    };
    let ReportFile { report, proof } = serde_json::from_str(json).map_err(malformed)?;
    let checkpoint = Checkpoint::parse(&proof.checkpoint)
        .ok_or_else(|| CliError::local("the report's checkpoint is malformed"))?;
    let signed_by = cosigners(
        (&checkpoint.origin, &proof.checkpoint),
        &proof.signers,
        operators,
        BTreeSet::new(),
    )?;

    let record = decode(&proof.record)?;
    if record.action != "record_report" || record.stamp.outcome != Outcome::Done {
        return Err(CliError::local(format_args!(
            "audit record {} does not record a report",
            proof.record.leaf
        )));
    }
    for (name, detail, bytes) in [
        (ReportFiles::JSON_NAME, "json_sha256", &minify(report.get())[..]),
        (ReportFiles::HTML_NAME, "html_sha256", html.as_bytes()),
    ] {
        if record.detail(detail) != Some(&hex::encode(crypto::sha256(bytes))) {
            return Err(CliError::local(format_args!(
                "{name} was changed: its hash is not the one in audit record {}",
                proof.record.leaf
            )));
        }
    }

    let content: Content = serde_json::from_str(report.get()).map_err(malformed)?;
    let mut leaves = BTreeMap::new();
    for entry in content.records.values().flatten().chain([&proof.record]) {
        decode(entry)?;
        let hash = leaf_hash(&entry.bytes.0);
        if leaves.insert(entry.leaf, hash).is_some_and(|other| other != hash) {
            return Err(CliError::local(format_args!(
                "the report has two versions of audit record {}",
                entry.leaf
            )));
        }
    }
    if !hashes(&proof.hashes)
        .is_some_and(|hashes| are_included(&leaves, checkpoint.tree(), &hashes))
    {
        return Err(CliError::local(
            "the report's audit records are not in the log that the members signed",
        ));
    }
    Ok(VerifiedReport {
        origin: checkpoint.origin,
        created_at: content.created_at,
        leaf: proof.record.leaf,
        quoted_records: leaves.len() - 1,
        signed_by,
        operators: operators.keys.iter().map(hex::encode).collect(),
    })
}

/// Decodes the bytes that the log hashes, and checks that the readable fields say the same.
fn decode(entry: &AuditEntry) -> Result<Leaf, CliError> {
    let is_same =
        |leaf: &Leaf| AuditEntry::of(entry.leaf, &entry.bytes.0, leaf.clone(), false) == *entry;
    Leaf::parse(&entry.bytes.0).ok().filter(is_same).ok_or_else(|| {
        CliError::local(format_args!(
            "audit record {} was changed: its fields contradict its bytes",
            entry.leaf
        ))
    })
}

/// Removes the white space outside strings from valid JSON, so that indenting a report does not change its hash.
fn minify(json: &str) -> Vec<u8> {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let keep = |byte: &u8| {
        is_in_string ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_in_string || !byte.is_ascii_whitespace()
    };
    json.bytes().filter(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minifying_keeps_strings_whole() {
        let value = serde_json::json!({"a b": ["\\", " \" ", "\\\" \n é", ""], "c": {"d": 1}});
        assert_eq!(
            minify(&serde_json::to_string_pretty(&value).unwrap()),
            value.to_string().as_bytes()
        );
    }
}
