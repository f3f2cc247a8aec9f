//! Local commands: the server itself, and commands that use its admin socket, files or HSM.
//! Commands that call the cluster's API are in the `cli` crate.

mod archives;
mod backup;
mod backup_source;
mod dev;
mod drain;
mod drill;
mod dual_control;
mod end_doubt;
mod health;
mod hsm;
mod init;
mod join;
mod key_counts;
mod kit_drill;
mod kits;
mod log_level;
mod membership;
mod recover;
mod recover_access;
mod recover_key;
mod restore;
mod server;
mod setup;
mod shared;
mod status;
mod succession;
mod succession_warnings;
mod sysexits;
mod tombstones;

use std::process::ExitCode;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node
    Server(server::Server),
    /// Run a cluster on this machine for evaluation
    Dev(dev::Dev),
    /// Set up a production cluster from one description of the deployment
    #[command(subcommand)]
    Setup(setup::Setup),
    /// Bootstrap a new cluster on the local node
    Init(init::Init),
    /// Join the local node to a cluster
    Join(join::Join),
    /// Rebuild a cluster from the local node's data after a permanent loss of quorum
    Recover(recover::Recover),
    /// Regain access after a lockout: create a token with every role, using operator signatures
    ///
    /// No policy can prevent this token from managing access. Run the command on any member.
    /// Operators on other machines sign with `--change`.
    RecoverAccess(recover_access::RecoverAccess),
    /// Create a new cluster from a backup, on a node without data
    Restore(restore::Restore),
    /// Wait until the local node can be stopped safely
    Drain(drain::Drain),
    /// Print the lifecycle phase of the local node; exits with 0 if it is ready for requests
    Health(health::Health),
    /// Show or set the log level of the local node
    LogLevel(log_level::LogLevel),
    /// Let a node vote again after a member reported that it lost Raft votes or log entries
    ///
    /// Such a node is fenced ("in doubt"): it does not vote. It recovers by itself once all other
    /// voters respond and have a leader, so bring them back first if you can. Use this command only
    /// if that is impossible and you know that the data directory was neither damaged nor restored
    /// from a copy. If the member's report is right, acknowledged changes can be lost.
    EndDoubt(end_doubt::EndDoubt),
    /// Check the HSM slot of the local node
    #[command(subcommand)]
    Hsm(hsm::Hsm),
    #[command(flatten)]
    Cluster(cli::Command),
}

pub(crate) use sysexits::{ExitKind, Sysexits};

/// Prints help or a usage error, and returns the exit code.
pub(crate) fn usage(error: &clap::Error) -> ExitCode {
    let code = cli::usage(error);
    // Argument parsing failed, so search the raw arguments for the flag.
    let sysexits = std::env::args_os().any(|argument| argument == "--sysexits");
    if error.use_stderr() && sysexits { Sysexits { sysexits }.code(ExitKind::Usage) } else { code }
}

impl Command {
    pub(crate) fn run(self, global: cli::GlobalOptions) -> ExitCode {
        use shared::block_on;
        match self {
            Self::Server(server) => server::run(&server),
            Self::Dev(dev) => block_on(dev::run(dev, global.format)),
            Self::Setup(setup) => block_on(setup::run(setup, global)),
            Self::Init(init) => block_on(init::run(init)),
            Self::Join(join) => block_on(join::run(join)),
            Self::Recover(recover) => recover::run(recover),
            Self::RecoverAccess(options) => block_on(recover_access::run(options)),
            Self::Restore(restore) => restore::run(restore),
            Self::Drain(drain) => block_on(drain::run(drain)),
            Self::Health(health) => block_on(health::run(health)),
            Self::LogLevel(log_level) => block_on(log_level::run(log_level)),
            Self::EndDoubt(end_doubt) => block_on(end_doubt::run(end_doubt)),
            Self::Hsm(hsm) => hsm::run(&hsm, &global),
            Self::Cluster(cli::Command::Backup(backup)) => match backup.command {
                Some(cli::backup::Command::Verify { backup, without_kit }) => {
                    backup::verify(&backup, without_kit, &global)
                }
                Some(cli::backup::Command::Drill(options)) => {
                    block_on(drill::run(options, &global))
                }
                _ => block_on(cli::run(cli::Command::Backup(backup), global)),
            },
            Self::Cluster(cli::Command::Key(command)) => {
                if let cli::KeyCommand::Recover(options) = *command {
                    return block_on(recover_key::run(options, &global));
                }
                block_on(cli::run(cli::Command::Key(command), global))
            }
            Self::Cluster(cli::Command::RecoveryKit(command)) if command.drills_a_backup() => {
                kit_drill::run(*command, &global)
            }
            Self::Cluster(cli::Command::Status(cli::Status {
                check,
                stale: true,
                config: Some(config),
            })) => {
                let status = cli::Status { check, stale: true, config: None };
                block_on(status::run(status, &config, global))
            }
            Self::Cluster(command @ cli::Command::Operation(_)) => {
                shared::block_on_one_thread(cli::run(command, global))
            }
            Self::Cluster(command) => block_on(cli::run(command, global)),
        }
    }
}
