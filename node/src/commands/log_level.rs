//! `strongroom log-level`: shows or sets the local server's log level. A change lasts until the
//! next restart.

use std::path::PathBuf;
use std::process::ExitCode;

use super::shared::{CONFIG, admin_at, exit_code, text};

#[derive(clap::Args, Debug)]
pub(crate) struct LogLevel {
    /// `error`, `warn`, `info`, `debug`, `trace`, or a filter such as `info,raft_store=debug`. Omit
    /// it to show the current level
    level: Option<String>,
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
}

pub(crate) async fn run(LogLevel { level, config }: LogLevel) -> ExitCode {
    let set = async { cli::print(&admin_at(&config)?.log_level(level).await?).map_err(text) };
    exit_code(set.await)
}
