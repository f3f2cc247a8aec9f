//! `strongroom end-doubt`: a node stops voting when a peer reports that it has lost Raft votes or
//! log entries. This command overrides that report and lets the node vote again.

use std::path::PathBuf;
use std::process::ExitCode;

use super::shared::{CONFIG, admin_at, exit_code, text};

#[derive(clap::Args, Debug)]
pub(crate) struct EndDoubt {
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
}

pub(crate) async fn run(EndDoubt { config }: EndDoubt) -> ExitCode {
    let ended = async {
        let message = match admin_at(&config)?.unfence().await? {
            Some(node) => format!(
                "this node votes again; until its next start it ignores reports from {node} \
                 that it lost votes or entries"
            ),
            None => "this node is not fenced: nothing was changed".to_owned(),
        };
        cli::print(&message).map_err(text)
    };
    exit_code(ended.await)
}
