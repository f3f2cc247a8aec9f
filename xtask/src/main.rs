//! The project's own commands: `cargo xtask check`, `fix`, `test`, `prove`, `fuzz`, `bugs`.
//!
//! `check` changes nothing and is what CI runs; `fix` changes things. Every program that is needed
//! and missing is installed into a cache folder (or by the system's packages), saying so; nothing
//! is installed that the step at hand does not need.

#![forbid(unsafe_code)]

mod bugs;
mod build;
mod check;
mod engine;
mod fuzz;
mod house;
mod kubernetes;
mod openapi;
mod prove;
mod released;
mod shell;
mod test;
mod tools;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "The project's own commands")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Format, house rules, clippy, licences, bans, sources, docs, packaging, monitoring, Python; changes nothing
    Check {
        /// Only these steps: fmt, house, clippy, deny, doc, packaging, monitoring, python
        steps: Vec<String>,
    },
    /// Shortens the lists of house.toml, applies what clippy can apply, formats
    Fix {
        /// Only these steps: house, clippy, fmt
        steps: Vec<String>,
    },
    /// Installs what the tests need, builds the server, and runs the tests
    Test(test::Options),
    /// Puts the bugs of xtask/bugs.toml into a copy of the source; a test must find each
    Bugs {
        /// Only these
        names: Vec<String>,
    },
    /// Fuzzes the parsers of outside bytes
    Fuzz {
        /// Only these folders of chaos-tests/fuzz/seeds
        targets: Vec<String>,
        /// For each target
        #[arg(long, env = "FUZZ_SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
        seconds: u32,
    },
    /// Runs a proof at full size and records its figures in docs/proofs.md
    Prove {
        /// Shows the proofs that there are
        #[arg(long)]
        list: bool,
        name: Option<String>,
        /// Sizes other than the full ones, as NAME=VALUE
        sizes: Vec<String>,
    },
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Check { steps } => check::check(&steps),
        Command::Fix { steps } => check::fix(&steps),
        Command::Test(options) => test::test(&options),
        Command::Bugs { names } => bugs::find(&names),
        Command::Fuzz { targets, seconds } => fuzz::fuzz(&targets, seconds),
        Command::Prove { list: false, name: Some(name), sizes } => prove::prove(&name, &sizes),
        Command::Prove { .. } => prove::list(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}
