//! `strongroom health`: a health check for containers without a shell. Exits with 0 if the node is
//! serving.

use std::path::PathBuf;
use std::process::ExitCode;

use super::shared::{CONFIG, admin_at, exit_code, text};

#[derive(clap::Args, Debug)]
pub(crate) struct Health {
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
}

pub(crate) async fn run(Health { config }: Health) -> ExitCode {
    let phase = async {
        let node = admin_at(&config)?.node().await?;
        cli::print(&node.phase).map_err(text)?;
        let serves = node.ready.unwrap_or(node.phase == "serving");
        match (&*node.phase, node.note) {
            _ if serves => Ok(()),
            (phase, None) => Err(format!("the node is {phase}")),
            (phase, Some(reason)) => Err(format!("the node is {phase}: {reason}")),
        }
    };
    exit_code(phase.await)
}
