//! What happens on this machine: a server, and commands that speak to one over its admin socket, or work
//! with its files and its slot. What talks to a cluster is in the crate `cli`.

mod archives;
mod backup;
mod census;
mod dev;
mod drain;
mod drill;
mod end_doubt;
mod health;
mod hsm;
mod init;
mod join;
mod log_level;
mod membership;
mod recover;
mod recover_access;
mod restore;
mod server;
mod shared;
mod status;
mod succession;
mod sysexits;

use std::process::ExitCode;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node
    Server(server::Server),
    /// Run a cluster on this machine for evaluation
    Dev(dev::Dev),
    /// Found a cluster on the local node
    Init(init::Init),
    /// Join the local node to a cluster
    Join(join::Join),
    /// Make a new cluster from the state of the local node, after the quorum is lost permanently
    Recover(recover::Recover),
    /// Print a token with every role, by the operators' signatures, when nobody has access any more
    ///
    /// No policy forbids this token to manage access. It is made by the local node, which can be any member.
    /// Operators on other machines sign with `--change`.
    RecoverAccess(recover_access::RecoverAccess),
    /// Make a new cluster from a backup, on a node without data
    Restore(restore::Restore),
    /// Wait until the cluster can spare the local node; run it before you stop the node
    Drain(drain::Drain),
    /// Print the phase of the local node; exit with 0 if it serves
    Health(health::Health),
    /// Show or set how much the local node logs
    LogLevel(log_level::LogLevel),
    /// Let the local node vote again, though one member says that it has lost votes or entries
    ///
    /// A node in doubt ends it by itself when every other voter answers and they have a leader. Bring them back
    /// first, if you can. Use this command if that is impossible and you know that the data directory was neither
    /// damaged nor put back from a copy. If the member is right, acknowledged changes can be lost.
    EndDoubt(end_doubt::EndDoubt),
    /// Check the HSM slot of the local node
    #[command(subcommand)]
    Hsm(hsm::Hsm),
    #[command(flatten)]
    Cluster(cli::Command),
}

pub(crate) use sysexits::{Ending, Sysexits};

/// The arguments are wrong, or ask for help.
pub(crate) fn usage(error: &clap::Error) -> ExitCode {
    let code = cli::usage(error);
    // They could not be read, so the flag is looked for by its text.
    let sysexits = std::env::args_os().any(|argument| argument == "--sysexits");
    if error.use_stderr() && sysexits { Sysexits { sysexits }.code(Ending::Usage) } else { code }
}

impl Command {
    pub(crate) fn run(self, global: cli::Global) -> ExitCode {
        use shared::block_on;
        match self {
            Self::Server(server) => server::run(&server),
            Self::Dev(dev) => block_on(dev::run(dev)),
            Self::Init(init) => block_on(init::run(init)),
            Self::Join(join) => block_on(join::run(join)),
            Self::Recover(recover) => recover::run(recover),
            Self::RecoverAccess(wanted) => block_on(recover_access::run(wanted)),
            Self::Restore(restore) => restore::run(restore),
            Self::Drain(drain) => block_on(drain::run(drain)),
            Self::Health(health) => block_on(health::run(health)),
            Self::LogLevel(log_level) => block_on(log_level::run(log_level)),
            Self::EndDoubt(end_doubt) => block_on(end_doubt::run(end_doubt)),
            Self::Hsm(hsm) => hsm::run(&hsm, &global),
            Self::Cluster(cli::Command::Backup(backup))
                if matches!(backup.command, Some(cli::backup::Command::Verify(_))) =>
            {
                backup::verify(*backup, &global)
            }
            Self::Cluster(cli::Command::RecoveryKit(command)) if command.drills_a_backup() => {
                drill::run(*command, &global)
            }
            Self::Cluster(cli::Command::Status(cli::Status {
                check,
                stale: true,
                config: Some(config),
            })) => {
                let status = cli::Status { check, stale: true, config: None };
                block_on(status::run(status, &config, global))
            }
            Self::Cluster(command) => block_on(cli::run(command, global)),
        }
    }
}
