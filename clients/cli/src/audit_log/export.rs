//! `audit export`: exports the audit log up to a fresh checkpoint signed by a majority of members.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueHint};
use client::Client;
use indicatif::ProgressBar;
use merkle_log::proof::InclusionProof;
use merkle_log::{Checkpoint, Leaf, Tile};
use wire::{AuditEntry, AuditStatus, Bytes64};

use super::csv;
use super::failover::read_from_any_node;
use super::header::{ExportHeader, HEADER_FILE_NAME};
use crate::CliError;
use crate::display::output::notice;
use crate::display::target::OutputTarget;

const MAX_ATTEMPTS: usize = 5;

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("form").required(true)))]
pub struct Export {
    /// Write a file of JSON lines, which `audit verify` can check
    #[arg(long, group = "form", value_name = "FILE", value_hint = ValueHint::FilePath)]
    jsonl: Option<PathBuf>,
    /// Write a CSV file for spreadsheets; this format cannot be verified
    #[arg(long, group = "form", value_name = "FILE", value_hint = ValueHint::FilePath)]
    csv: Option<PathBuf>,
    /// Begin the CSV with a byte-order mark, which Excel needs to read it as UTF-8
    #[arg(long, conflicts_with_all = ["jsonl", "tiles"])]
    bom: bool,
    /// Write a new directory in the c2sp.org/tlog-tiles layout, for `audit verify` and other tools.
    /// The start is rounded down to a multiple of 256 leaves. Omit `--to` for other tools, which
    /// need the newest tiles
    #[arg(long, group = "form", conflicts_with = "force", value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    tiles: Option<PathBuf>,
    /// The first leaf to export; default: the oldest retained leaf
    #[arg(long, value_name = "LEAF")]
    from: Option<u64>,
    /// The last leaf to export; default: the newest
    #[arg(long, value_name = "LEAF")]
    to: Option<u64>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

impl Export {
    pub(super) async fn run(self, client: &Client) -> Result<(), CliError> {
        let header = self.header(client).await?;
        let progress = ProgressBar::new(header.end - header.from);
        if let Some(directory) = &self.tiles {
            tiles(client, &header, directory, &progress).await?;
        }
        if let Some(file) = self.jsonl.as_ref().or(self.csv.as_ref()) {
            self.lines(client, &header, file, &progress).await?;
        }
        progress.finish_and_clear();
        notice(format!(
            "exported leaves {} to {} of {}",
            header.from,
            header.end - 1,
            header.origin
        ));
        Ok(())
    }

    async fn header(&self, client: &Client) -> Result<ExportHeader, CliError> {
        let malformed = || CliError::local("the cluster's checkpoint or proof does not parse");
        let (checkpoint, log) = signed_log(client).await?;
        let size = Checkpoint::parse(&checkpoint).ok_or_else(malformed)?.size;
        let from = self.from.unwrap_or(log.minimum);
        let end = self.to.map_or(size, |to| to.saturating_add(1).min(size));
        if !(log.minimum..end).contains(&from) {
            return Err(CliError::local(format_args!(
                "there is no such range: the log has {size} leaves, kept from {}",
                log.minimum
            )));
        }
        if let Some(to) = self.to.filter(|to| *to >= size) {
            notice(format!("warning: the log has no leaf {to} yet"));
        }
        let proof = read_from_any_node(client, async |node| node.audit_proof(from).await).await?;
        let proof = InclusionProof::parse(&proof).ok_or_else(malformed)?;
        let before = Checkpoint::parse(&proof.note)
            .and_then(|its| proof.frontier(its.size))
            .ok_or_else(malformed)?;
        let mut before: Vec<_> =
            before.hashes().iter().map(|hash| Bytes64(hash.to_vec())).collect();
        let first =
            if self.tiles.is_some() { start_of_tile(client, from..end).await? } else { from };
        before.truncate(first.count_ones() as usize);
        let consistency =
            read_from_any_node(client, async |node| node.audit_consistency(end, size).await);
        Ok(ExportHeader {
            origin: log.origin,
            log_key: log.log_key,
            checkpoint,
            signers: client.audit_signers().await?,
            from: first,
            before,
            end,
            consistency: consistency.await?.hashes,
        })
    }

    async fn lines(
        &self,
        client: &Client,
        header: &ExportHeader,
        file: &Path,
        progress: &ProgressBar,
    ) -> Result<(), CliError> {
        let mut target = OutputTarget::open(file, 0o600, self.force)?;
        let mut next = header.from;
        let mut text = if self.csv.is_some() { csv::HEADER.to_owned() } else { json(header)? };
        if self.bom {
            text.insert(0, '\u{feff}');
        }
        let mut is_ascii = true;
        let mut scanner = UnknownOutcomeScanner::default();
        while next < header.end {
            let mut entries = page(client, next, header.end).await?;
            for entry in &mut entries {
                if entry.effective == AuditEntry::UNKNOWN
                    && !scanner.is_marked_unknown(client, entry.leaf, header.end).await?
                {
                    entry.effective.clone_from(&entry.outcome);
                }
                text += &if self.csv.is_some() { csv::row(entry) } else { json(entry)? };
            }
            is_ascii &= text.is_ascii();
            target.write_all(std::mem::take(&mut text).as_bytes()).map_err(CliError::local)?;
            next += entries.len() as u64;
            progress.inc(entries.len() as u64);
        }
        if self.csv.is_some() && !self.bom && !is_ascii {
            notice("tip: the file has non-ASCII text, which Excel shows correctly only with --bom");
        }
        target.finish().map_err(CliError::local)
    }
}

/// Fetches the audit log's status and a checkpoint signed by the members, retrying if old records
/// are pruned between the two requests. Pruning is itself logged, and the checkpoint must include
/// that record so that a verifier knows where the log now starts.
async fn signed_log(client: &Client) -> Result<(String, AuditStatus), CliError> {
    let mut minimum = client.audit().await?.minimum;
    for _ in 0..MAX_ATTEMPTS {
        let checkpoint = client.cosigned_checkpoint().await?;
        let log = client.audit().await?;
        if std::mem::replace(&mut minimum, log.minimum) == log.minimum {
            return Ok((checkpoint, log));
        }
    }
    Err(CliError::local("the log is being pruned: export again"))
}

/// Looks ahead in the audit log for a record stating that an earlier operation's result may not
/// have reached its caller. An export shows the earlier outcome as `unknown` only if it also
/// includes that later record as evidence.
#[derive(Default)]
struct UnknownOutcomeScanner {
    next: u64,
    marked_unknown: BTreeSet<u64>,
}

impl UnknownOutcomeScanner {
    async fn is_marked_unknown(
        &mut self,
        client: &Client,
        leaf: u64,
        end: u64,
    ) -> Result<bool, CliError> {
        self.next = self.next.max(leaf);
        while self.next < end && !self.marked_unknown.contains(&leaf) {
            for entry in page(client, self.next, end).await? {
                self.marked_unknown.extend(
                    Leaf::parse(&entry.bytes.0).map_err(CliError::local)?.undelivered_leaves(),
                );
                self.next += 1;
            }
        }
        Ok(self.marked_unknown.remove(&leaf))
    }
}

/// Fetches a non-empty page of audit entries, starting at leaf `next`.
async fn page(client: &Client, next: u64, end: u64) -> Result<Vec<AuditEntry>, CliError> {
    let query = [
        ("order", Some("oldest".to_owned())),
        ("after_leaf", next.checked_sub(1).map(|leaf| leaf.to_string())),
        ("page_size", Some((end - next).min(wire::PAGE_SIZE_MAX.into()).to_string())),
    ];
    let entries =
        read_from_any_node(client, async |node| node.audit_entries(&query).await).await?.entries;
    if entries.first().is_none_or(|first| first.leaf != next) {
        return Err(CliError::local(format_args!(
            "leaf {next} was pruned during the export: export again"
        )));
    }
    Ok(entries)
}

/// Rounds the start of `leaves` down to the start of its tile (a block of 256 audit records). This
/// works even for a partly pruned tile, because the server keeps tiles whole. Fails if the log
/// itself begins mid-tile, as it can after a restore.
async fn start_of_tile(client: &Client, leaves: std::ops::Range<u64>) -> Result<u64, CliError> {
    let Some(tile) = Tile::covering(None, leaves.clone()).next() else { return Ok(leaves.start) };
    match fetch(client, tile).await {
        Err(error) if error.code() == Some(wire::Code::NotFound) => Err(CliError::local(
            "this log begins in the middle of a tile, as after a restore that lacked audit records: use --jsonl",
        )),
        served => Ok(served.map(|_| tile.leaves().start)?),
    }
}

async fn tiles(
    client: &Client,
    header: &ExportHeader,
    directory: &Path,
    progress: &ProgressBar,
) -> Result<(), CliError> {
    if fs::read_dir(directory).is_ok_and(|mut names| names.next().is_some()) {
        return Err(CliError::in_file(directory, "it is not empty"));
    }
    // Make a new directory owner-only, like exported files. An existing directory keeps its mode.
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.map_err(|error| CliError::in_file(directory, error))?;
    let write = |name: &str, bytes: &[u8]| {
        let path = directory.join(name);
        let created = path.parent().map_or(Ok(()), fs::create_dir_all);
        created
            .and_then(|()| fs::write(&path, bytes))
            .map_err(|error| CliError::in_file(&path, error))
    };
    for level in Tile::levels(header.end).map(Some).chain([None]) {
        for tile in Tile::covering(level, header.from..header.end) {
            write(&format!("tile/{tile}"), &fetch(client, tile).await?)?;
            progress.inc(tile.width / 2);
        }
    }
    write(HEADER_FILE_NAME, json(header)?.as_bytes())?;
    write("checkpoint", header.checkpoint.as_bytes())
}

async fn fetch(client: &Client, tile: Tile) -> Result<Vec<u8>, client::Error> {
    let path = tile.to_string();
    read_from_any_node(client, async |node| node.audit_tile(&path).await).await
}

fn json(value: &impl serde::Serialize) -> Result<String, CliError> {
    Ok(serde_json::to_string(value).map_err(CliError::local)? + "\n")
}
