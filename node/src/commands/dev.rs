//! `strongroom dev`: runs a whole cluster on loopback, for evaluation and tests.

mod aws;
mod cluster;
mod console;
mod files;
mod first_start;
mod kmip;
mod listeners;
mod lock;
mod mark;
mod members;
mod plan;
mod ports;
mod prepare;
mod servers;
mod softhsm;

use std::process::ExitCode;

pub(super) use self::lock::exit_with_dev;
use crate::logging::print_stderr;

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Dev {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    cluster: cluster::DevOptions,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Kill a node immediately, simulating a crash
    Kill(members::NodeOptions),
    /// Restart a node, stopping it first if it is running
    Restart(members::NodeOptions),
}

pub(crate) async fn run(dev: Dev, format: cli::Format) -> ExitCode {
    let outcome = match dev.command {
        None => cluster::run(dev.cluster, format).await,
        Some(Command::Kill(member)) => members::kill(&member).await,
        Some(Command::Restart(member)) => members::restart(&member).await,
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            print_stderr(format_args!("strongroom dev: {reason}"));
            ExitCode::from(1)
        }
    }
}
