//! `audit verify`: verifies an audit export or the proof of one record offline, using only public keys.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use crypto::note::Verifier;
use merkle_log::Checkpoint;
use serde::Serialize;
use trust::{MemberStatement, Operators, OperatorsLink, Signature, TrustRoot};
use wire::SignedStatement;

use super::header::{ExportHeader, HEADER_FILE_NAME};
use super::proof;
use super::replay::{EarlierCheckpoint, TreeReplay};
use super::required_range::RequiredRange;
use crate::display::output::{facts, notice};
use crate::{CliError, GlobalOptions, admin::operators_pem, progress};

/// The line length limit, well above the JSON size of the largest audit record.
const LINE_MAX: u64 = 4 << 20;

#[derive(Args, Debug)]
pub struct Verify {
    /// The file or directory written by `audit export` with --jsonl or --tiles, or a
    /// proof from the console or from `audit show --proof --standalone`
    #[arg(value_hint = ValueHint::AnyPath)]
    path: PathBuf,
    /// A checkpoint that you saved earlier; the exported log must extend it
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    checkpoint: Option<PathBuf>,
    /// The trusted public key of the log; default: the key named in the file
    #[arg(long, value_name = "VKEY")]
    log_key: Option<String>,
    /// A file with the output of `cluster operators`; requires signatures from a majority of
    /// members, admitted by these operators
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    operators: Option<PathBuf>,
    /// The key of a witness that must have cosigned; repeat it for each
    #[arg(long = "witness", value_name = "VKEY", value_parser = witness)]
    witnesses: Vec<Verifier>,
    #[command(flatten)]
    extent: RequiredRange,
}

#[derive(Serialize)]
struct VerificationReport {
    origin: String,
    from: u64,
    to: u64,
    size: u64,
    /// The oldest leaf index that the cluster retains, according to the exported records.
    minimum: u64,
    /// How many of the leaves are placeholders for records that a restore could not recover.
    lost: u64,
    signed_by: Vec<String>,
}

impl VerificationReport {
    fn extent(&self) -> String {
        let Self { from, to, size, minimum, lost, .. } = self;
        let range = if to + 1 < *size || from > minimum {
            format!("leaves {from} to {to}: only a part of {size}")
        } else if *from > 0 {
            format!("leaves {from} to {to}: all of {size} that are not recorded as pruned")
        } else {
            format!("leaves {from} to {to}: all of {size}")
        };
        match lost {
            0 => range,
            _ => format!("{range}, but a restore lost the content of {lost} of them"),
        }
    }
}

impl Verify {
    pub(super) fn run(&self, global: &GlobalOptions) -> Result<(), CliError> {
        let operators = self
            .operators
            .as_deref()
            .map(|file| read(file, operators_pem::read, "operators' keys"))
            .transpose()?;
        let trust =
            Trust { log_key: self.log_key.as_deref(), operators, witnesses: &self.witnesses };
        let earlier = self
            .checkpoint
            .as_deref()
            .map(|file| read(file, EarlierCheckpoint::parse, "checkpoint"))
            .transpose()?;
        let (header, mut replay) = if self.path.is_dir() {
            tiles(&self.path, earlier)?
        } else {
            let read_error = |error| CliError::in_file(&self.path, error);
            let file = File::open(&self.path).map_err(read_error)?;
            let size = file.metadata().map_err(read_error)?.len();
            let mut file = BufReader::new(progress(size).wrap_read(file));
            if proof::is_proof(&self.path, file.fill_buf().map_err(read_error)?) {
                if earlier.is_some() || self.extent.is_set() {
                    return Err(CliError::local(
                        "--checkpoint, --whole, --from and --to apply only to an export, and this is the proof of one record",
                    ));
                }
                return proof::run(&self.path, file, &trust, global);
            }
            lines(&self.path, file, earlier)?
        };
        let checkpoint =
            Checkpoint::parse(&header.checkpoint).filter(|it| it.origin == header.origin);
        let checkpoint = checkpoint
            .ok_or_else(|| CliError::local("the export has no checkpoint of its origin"))?;
        // Check the signature first, so that a tampered checkpoint is not reported as tampered
        // leaves.
        trust.check_log_key(&header.checkpoint, &header.log_key)?;
        replay.finish(&header, &checkpoint)?;
        self.extent.check(header.from..header.end, replay.minimum..checkpoint.size)?;
        if header.end < checkpoint.size {
            // The export ends before its signed checkpoint, and members may have joined or left in
            // between. Discard the member list derived from the exported records, which may be
            // outdated.
            replay.members.clear();
        }
        let signed_by = trust.check_cosigners(
            &header.origin,
            &header.checkpoint,
            &header.signers,
            replay.members,
        )?;
        let verified = VerificationReport {
            origin: header.origin,
            from: header.from,
            to: header.end - 1,
            size: checkpoint.size,
            minimum: replay.minimum,
            lost: replay.lost,
            signed_by,
        };
        global.show(&verified, |it| {
            facts([
                ("verified", it.extent()),
                ("origin", it.origin.clone()),
                ("signed by", it.signed_by.join(", ")),
            ])
        })
    }
}

/// The keys that the user trusts.
pub(super) struct Trust<'a> {
    log_key: Option<&'a str>,
    operators: Option<Operators>,
    witnesses: &'a [Verifier],
}

impl Trust<'_> {
    /// Fails unless the trusted log key, or else the one that the file names, has signed `checkpoint`.
    pub(super) fn check_log_key(&self, checkpoint: &str, named_key: &str) -> Result<(), CliError> {
        let key = Verifier::parse(self.log_key.unwrap_or(named_key).trim()).ok_or_else(|| {
            CliError::local("the log key must be an Ed25519 key in the form `name+id+key`")
        })?;
        if key.has_signed(checkpoint) {
            return Ok(());
        }
        Err(CliError::local(
            "the log key has not signed the checkpoint: the file was changed, or is from another cluster",
        ))
    }

    /// Checks the other signatures of a checkpoint that the log key has signed, and returns all signers.
    pub(super) fn check_cosigners(
        &self,
        origin: &str,
        checkpoint: &str,
        signers: &wire::AuditSigners,
        members: BTreeSet<u64>,
    ) -> Result<Vec<String>, CliError> {
        let mut signed_by = vec!["the log key".to_owned()];
        match &self.operators {
            Some(operators) => {
                signed_by.extend(cosigners((origin, checkpoint), signers, operators, members)?);
            }
            None if self.log_key.is_none() => notice(
                "warning: the file names its own key, so anybody could have made it: use --operators or --log-key",
            ),
            None => {}
        }
        for witness in self.witnesses {
            if !witness.has_signed(checkpoint) {
                return Err(CliError::local(format_args!(
                    "the witness {} has not cosigned the checkpoint",
                    witness.name()
                )));
            }
            signed_by.push(witness.name().to_owned());
        }
        Ok(signed_by)
    }
}

fn witness(vkey: &str) -> Result<Verifier, &'static str> {
    Verifier::parse_witness(vkey.trim())
        .ok_or("expected `name+id+key` of a cosigner, of type 0x01, 0x04 or 0x06")
}

fn read<T>(
    file: &Path,
    parse: impl FnOnce(&str) -> Option<T>,
    description: &str,
) -> Result<T, CliError> {
    let text = files::read_text(file).map_err(CliError::unreadable)?.replace("\r\n", "\n");
    parse(&format!("{}\n", text.trim()))
        .ok_or_else(|| CliError::in_file(file, format_args!("it has no {description}")))
}

fn lines(
    path: &Path,
    mut file: impl BufRead,
    earlier: Option<EarlierCheckpoint>,
) -> Result<(ExportHeader, TreeReplay), CliError> {
    if path.ends_with(HEADER_FILE_NAME) && path.with_file_name("tile").is_dir() {
        return Err(CliError::in_file(
            path,
            "it is a part of an export of tiles: give the directory",
        ));
    }
    let read_error = |error| CliError::in_file(path, error);
    files::require_utf8(file.fill_buf().map_err(read_error)?)
        .map_err(|reason| CliError::in_file(path, reason))?;
    let mut next = || {
        let mut line = Vec::new();
        (&mut file)
            .take(LINE_MAX)
            .read_until(b'\n', &mut line)
            .map(|bytes| (bytes > 0).then_some(line))
            .map_err(read_error)
    };
    let header = files::decode_text(&next()?.unwrap_or_default()).unwrap_or_default();
    let header: ExportHeader = serde_json::from_str(&header).map_err(|_| {
        CliError::in_file(path, "it does not begin as `audit export --jsonl` writes it")
    })?;
    let mut replay = TreeReplay::begin(&header, earlier)?;
    while let Some(line) = next()? {
        // Decode lossily, so that invalid UTF-8 is reported as damage to a specific leaf.
        let line = String::from_utf8_lossy(&line);
        if !line.trim().is_empty() {
            replay.push_json_line(&line)?;
        }
    }
    match replay
        .marked_unknown
        .symmetric_difference(&replay.unknown)
        .find(|leaf| **leaf >= header.from)
    {
        Some(leaf) => Err(CliError::local(format_args!(
            "leaf {leaf} is altered: `effective` contradicts the later leaves"
        ))),
        None => Ok((header, replay)),
    }
}

fn tiles(
    directory: &Path,
    earlier: Option<EarlierCheckpoint>,
) -> Result<(ExportHeader, TreeReplay), CliError> {
    let mut header: ExportHeader =
        read(&directory.join(HEADER_FILE_NAME), |text| serde_json::from_str(text).ok(), "header")?;
    header.checkpoint =
        read(&directory.join("checkpoint"), |text| Some(text.to_owned()), "checkpoint")?;
    let mut replay = TreeReplay::begin(&header, earlier)?;
    super::tiles::check(directory, &header, &mut replay)?;
    Ok((header, replay))
}

/// Returns the cluster members that signed a checkpoint, and fails unless they are a
/// majority. A member's signature counts only if its public key was approved by the operators that
/// the user trusts.
pub(crate) fn cosigners(
    (origin, checkpoint): (&str, &str),
    signers: &wire::AuditSigners,
    operators: &Operators,
    mut members: BTreeSet<u64>,
) -> Result<Vec<String>, CliError> {
    let link = |it: &SignedStatement| OperatorsLink {
        statement: it.statement.0.clone(),
        signatures: signatures(it),
    };
    let links: Vec<_> = signers.operators.iter().map(link).collect();
    let mut signed = std::collections::BTreeMap::new();
    for member in &signers.members {
        let statement: MemberStatement =
            trust::decode(&member.statement.0).map_err(CliError::local)?;
        // The export lists every rotation of the operator keys, and the keys that the user trusts
        // may date from any point in that history. Try each starting point, and keep the one that
        // verifies the furthest.
        let pins = (0..=links.len()).map(|known| {
            TrustRoot::latest(statement.lineage, operators.clone(), &links[..known])
                .follow_links(&links)
                .0
        });
        let pinned = pins.max_by_key(|pinned| pinned.number).expect("the range is not empty");
        members.insert(statement.node.0);
        if pinned.verify_member(statement.node, &member.statement.0, &signatures(member)).is_ok()
            && Verifier::for_member(origin, statement.node.0, &statement.identity)
                .has_signed(checkpoint)
        {
            signed.insert(statement.identity, statement.name);
        }
    }
    if signed.len() <= members.len() / 2 {
        let signed = signed.len();
        let all = members.len();
        return Err(CliError::local(format_args!(
            "{signed} of {all} members signed the checkpoint and are admitted by these operators: a majority is required"
        )));
    }
    Ok(signed.into_values().collect::<BTreeSet<_>>().into_iter().collect())
}

fn signatures(signed: &SignedStatement) -> Vec<Signature> {
    let parts = signed.signed_by.iter().filter_map(|one| one.0.split_first_chunk());
    parts.map(|(by, bytes)| Signature { by: *by, bytes: bytes.to_vec() }).collect()
}
