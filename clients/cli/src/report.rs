//! `report`: saves an evidence report that the cluster writes.

pub(crate) mod target;
mod verify;

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use client::Client;
use serde_json::json;
use wire::{ReportPeriod, Time};

use self::target::{REPORT_NAMES, ReportTarget};
use crate::audit_log::failover::read_from_any_node;
use crate::input::values;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Report {
    #[command(subcommand)]
    command: Option<Command>,
    /// The directory for report.html and report.json; created if it is missing
    #[arg(long, required = true, value_name = "DIR", value_hint = ValueHint::DirPath)]
    out: Option<PathBuf>,
    /// The start of the period: a date, an RFC 3339 time, or a duration before now; default: the start of the
    /// audit log
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = values::period_start)]
    from: Option<Time>,
    /// The end of the period; a date includes that day. Default: now
    #[arg(long, value_name = "TIME", value_parser = values::period_end)]
    to: Option<Time>,
    /// Replace an existing report
    #[arg(long, short)]
    force: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check a report or a destruction certificate on this machine, without a cluster
    Verify(verify::Verify),
}

impl Report {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        if let Some(Command::Verify(verify)) = &self.command {
            return verify.run(global);
        }
        let client = global.client()?;
        let period = ReportPeriod { from: self.from, to: self.to };
        let target = ReportTarget::new(self.out.unwrap_or_default(), REPORT_NAMES, self.force)?;
        let download =
            async |node: &Client| node.report(&period, |progress| target.show(progress)).await;
        let files = target.save(read_from_any_node(&client, download).await)?;
        let ReportTarget { json, html, .. } = &target;
        global.show(&json!({"html": html.to_string_lossy(), "json": json.to_string_lossy(), "leaf": files.leaf}), |_| {
            format!("wrote {} and {}; audit record {} holds their hashes", html.display(), json.display(), files.leaf.unwrap_or_default())
        })
    }
}
