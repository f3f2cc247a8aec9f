//! The binary `strongroom`: a server, and the commands that talk to one.

#![forbid(unsafe_code)]
// The print macros panic on a closed pipe, but `strongroom ... | head` must not fail.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod admin;
mod commands;
mod config;
mod data_dir;
mod environment;
mod help;
mod logging;
mod metrics;
mod secret_file;
mod server;
mod slot;
mod socket;
mod tls;
mod unhandled;

use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use cli::OperationCommand;
use model_types::LongWait;
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

use commands::Command;

/// Each write makes hundreds of small allocations on every replica, and other threads free many of
/// them. With glibc's allocator that costs about a sixth of a node's CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A key management service that runs as a Raft cluster; every node has its own HSM slot.
#[derive(Debug, Parser)]
#[command(name = "strongroom", version)]
struct Arguments {
    #[command(flatten)]
    global: cli::GlobalOptions,
    #[command(subcommand)]
    command: Command,
}

/// The arguments of a few commands. Scripts run the cryptographic commands in loops, and building the
/// parser of all commands would take a third of their time.
#[derive(Debug, Parser)]
struct OperationArguments<C: Subcommand> {
    #[command(flatten)]
    global: cli::GlobalOptions,
    #[command(subcommand)]
    command: C,
}

/// Parses the arguments as one of the commands in `C`.
fn parse_as<C: Subcommand>(wrap: fn(C) -> OperationCommand) -> Result<Arguments, clap::Error> {
    let OperationArguments { global, command } = OperationArguments::try_parse()?;
    Ok(Arguments { global, command: Command::Cluster(cli::Command::Operation(wrap(command))) })
}

fn main() -> ExitCode {
    // Commands hold tokens and private keys, so disable core dumps. `server` warns if this fails.
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
    if cfg!(debug_assertions)
        && let Ok(Ok(divisor)) = std::env::var(LongWait::DIVISOR_VARIABLE).map(|it| it.parse())
    {
        LongWait::set_divisor(divisor);
    }
    let parsed = parse_as(OperationCommand::File)
        .or_else(|_| parse_as(std::convert::identity))
        .or_else(|_| Arguments::try_parse());
    let written = match parsed {
        Err(error) => {
            // Help or a usage error must be printed, so parse again with the examples and the
            // grouped layout, which are too slow to build on every run.
            let program = help::with_command_groups(program());
            let program = if error.use_stderr() { cli::with_plain_usage(program) } else { program };
            return commands::usage(&program.try_get_matches().err().unwrap_or(error));
        }
        Ok(Arguments {
            command: Command::Cluster(cli::Command::Completions { shell }), ..
        }) => cli::completions(shell, program()),
        Ok(Arguments {
            command: Command::Cluster(cli::Command::ManPages { directory }), ..
        }) => cli::man_pages(&directory, program()),
        Ok(Arguments { global, command }) => return command.run(global),
    };
    written.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS)
}

/// All commands, as help, completions and man pages show them.
fn program() -> clap::Command {
    cli::with_examples(Arguments::command())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clap normally validates a command's definition only when that command runs.
    #[test]
    fn every_command_definition_is_valid() {
        program().debug_assert();
    }

    /// Lists every command with its full name, such as `strongroom key create`.
    fn commands(command: &clap::Command, prefix: &str) -> Vec<(String, clap::Command)> {
        let path = format!("{prefix}{}", command.get_name());
        let inner = command.get_subcommands();
        let inner = inner.flat_map(|inner| commands(inner, &format!("{path} ")));
        [(path.clone(), command.clone())].into_iter().chain(inner.collect::<Vec<_>>()).collect()
    }

    /// A subcommand's option must not reuse the id of a different global option, because clap would
    /// give both the same value.
    #[test]
    fn no_argument_has_the_id_of_a_global_one_under_another_flag() {
        let global = <cli::GlobalOptions as clap::Args>::augment_args(clap::Command::new("global"));
        for (path, command) in commands(&program(), "") {
            for own in command.get_arguments() {
                let same = global.get_arguments().find(|it| it.get_id() == own.get_id());
                assert!(
                    same.is_none_or(|it| it.get_long() == own.get_long()),
                    "{path}: {}",
                    own.get_id()
                );
            }
        }
    }

    #[test]
    fn every_command_and_argument_has_help_text() {
        let mut undocumented = Vec::new();
        for (path, command) in commands(&program(), "") {
            undocumented.extend(command.get_about().is_none().then(|| path.clone()));
            let without_help =
                command.get_arguments().filter(|argument| argument.get_help().is_none());
            undocumented
                .extend(without_help.map(|argument| format!("{path} {}", argument.get_id())));
        }
        assert_eq!(undocumented, Vec::<String>::new());
    }

    #[test]
    fn every_example_is_a_command_that_parses() {
        let mut examples = 0;
        for (path, command) in commands(&program(), "") {
            let text = command.get_after_help().map_or_default(ToString::to_string);
            for example in text.lines().filter_map(|line| line.strip_prefix("  ")) {
                assert!(
                    example.starts_with(&path),
                    "the example `{example}` must start with `{path}`"
                );
                let args = example.split_whitespace();
                let args = args.take_while(|word| !["<", ">", "|"].contains(word));
                if let Err(error) = program().try_get_matches_from(args) {
                    panic!("{example}: {error}");
                }
                examples += 1;
            }
        }
        assert!(examples > 30, "only {examples} examples are shown");
    }

    #[test]
    fn a_usage_shows_what_is_missing_and_not_what_is_given() {
        let args = ["strongroom", "--addr", "n1:8443", "key", "create"];
        let error = cli::with_plain_usage(program()).try_get_matches_from(args).unwrap_err();
        let message = error.to_string();
        assert!(message.contains("Usage: strongroom key create [OPTIONS] <NAME>"), "{message}");
    }

    #[test]
    fn every_command_has_a_man_page() {
        let directory = tempfile::tempdir().unwrap();
        cli::man_pages(directory.path(), program()).unwrap();
        let all = commands(&program(), "");
        for (path, _) in all.iter().filter(|(_, command)| !command.is_hide_set()) {
            let page = directory.path().join(path.replace(' ', "-") + ".1");
            let text = std::fs::read_to_string(&page).unwrap_or_default();
            assert!(text.contains(".SH NAME"), "{} is not a man page", page.display());
        }
    }
}
