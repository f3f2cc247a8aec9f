//! `report verify`: checks a report or a destruction certificate offline.
//! Only the operators' keys that the user supplies are trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use merkle_log::proof::are_included;
use merkle_log::{Checkpoint, Leaf, Outcome, leaf_hash};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use trust::Operators;
use wire::{AuditEntry, AuditSigners, Bytes64, Time};

use super::target::{CERTIFICATE_NAMES, FileNames, REPORT_NAMES};
use crate::admin::operators_pem;
use crate::audit_log::{cosigners, hashes};
use crate::display::output::facts;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub(super) struct Verify {
    /// The directory with report.html and report.json, or with erasure.html and erasure.json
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
    files: FileNames,
    origin: String,
    created_at: Time,
    /// The audit record with the report's hashes.
    leaf: u64,
    quoted_records: usize,
    signed_by: Vec<String>,
    /// The trusted public keys, in hexadecimal.
    operators: Vec<String>,
    /// Set if the directory has a destruction certificate besides a report.
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<Box<Self>>,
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
        let has_any =
            |names: FileNames| names.iter().any(|name| self.directory.join(name).exists());
        let verified = match (has_any(REPORT_NAMES), has_any(CERTIFICATE_NAMES)) {
            (_, false) => verify(&self.directory, REPORT_NAMES, &operators)?,
            (false, true) => verify(&self.directory, CERTIFICATE_NAMES, &operators)?,
            (true, true) => {
                let mut report = verify(&self.directory, REPORT_NAMES, &operators)?;
                report.certificate =
                    Some(Box::new(verify(&self.directory, CERTIFICATE_NAMES, &operators)?));
                report
            }
        };
        let describe = |verified: &VerifiedReport| {
            facts([
                (
                    "verified",
                    format!("{} of {}", verified.files.join(" and "), verified.created_at),
                ),
                ("origin", verified.origin.clone()),
                ("hashes in audit record", verified.leaf.to_string()),
                ("quoted records in the log", verified.quoted_records.to_string()),
                ("signed by", verified.signed_by.join(", ")),
                ("trusted operators", verified.operators.join("\n")),
            ])
        };
        global.show(&verified, |verified| match &verified.certificate {
            Some(certificate) => describe(verified).and(describe(certificate)),
            None => describe(verified),
        })
    }
}

/// `files::read_text` would reject some genuine reports: they can be much larger than its limit, and
/// they quote policies verbatim, including any NUL.
fn read(file: &Path) -> Result<String, CliError> {
    let text = fs::read_to_string(file).map_err(|error| CliError::in_file(file, error))?;
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
}

fn verify(
    directory: &Path,
    files: FileNames,
    operators: &Operators,
) -> Result<VerifiedReport, CliError> {
    let [json_name, html_name] = files;
    let command = if files == REPORT_NAMES { "report" } else { "key erasure" };
    let json = read(&directory.join(json_name))?;
    let html = read(&directory.join(html_name))?;
    let malformed = |error: serde_json::Error| {
        CliError::local(format_args!("{json_name} is not as `{command}` wrote it: {error}"))
    };
    let ReportFile { report, proof } =
        serde_json::from_slice(json.as_bytes()).map_err(malformed)?;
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
        (json_name, "json_sha256", &minify(report.get())[..]),
        (html_name, "html_sha256", html.as_bytes()),
    ] {
        if record.detail(detail) != Some(&hex::encode(crypto::sha256(bytes))) {
            return Err(CliError::local(format_args!(
                "{name} was changed: its hash is not the one in audit record {}",
                proof.record.leaf
            )));
        }
    }

    let content: Content = serde_json::from_slice(report.get().as_bytes()).map_err(malformed)?;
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
        files,
        certificate: None,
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
    let mut is_in_string = false;
    let mut is_escaped = false;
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
