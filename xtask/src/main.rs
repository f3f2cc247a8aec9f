//! The project's own commands: `cargo xtask check`, `fix`, `test`, `chaos`, `bugs`, `fuzz`,
//! `measure`, `book`, `dist` and `publish`.
//!
//! Each command installs the programs that it needs and no others, into a cache folder or as
//! system packages, and prints what it installs.

#![forbid(unsafe_code)]

mod architecture;
mod book;
mod bugs;
mod build;
mod chaos;
mod check;
mod code_size;
mod dist;
mod engine;
mod fuzz;
mod kubernetes;
mod measure;
mod openapi;
mod porcupine;
mod publish;
mod released;
mod shell;
mod test;
mod tools;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use self::publish::{Registry, SigningKey};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "The project's own commands")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs all static checks without changing any file
    Check {
        /// Only these steps: fmt, architecture, book, clippy, deny, doc, costs, size, packaging,
        /// monitoring, python, javascript, go
        steps: Vec<String>,
    },
    /// Applies clippy's suggestions and formats the code
    Fix {
        /// Only these steps: clippy, fmt
        steps: Vec<String>,
    },
    /// Installs what the tests need, builds the server, and runs the tests
    Test(test::Options),
    /// Runs a local cluster under load and faults, and checks its guarantees
    #[command(disable_help_flag = true)]
    Chaos {
        /// The arguments for the chaos tool, which `cargo xtask chaos --help` lists
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Injects the bugs listed in xtask/bugs.toml into a copy of the source, and checks that a chaos
    /// scenario or a test catches each
    Bugs {
        /// Use only the scenarios and tests that CI runs for every commit
        #[arg(long)]
        gate: bool,
        /// The bugs from xtask/bugs.toml to inject (default: all)
        names: Vec<String>,
    },
    /// Fuzzes the parsers of untrusted input
    Fuzz {
        /// The fuzz targets to run, named like the folders in chaos-tests/fuzz/seeds (default: all)
        targets: Vec<String>,
        /// How long to fuzz each target
        #[arg(long, env = "FUZZ_SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
        seconds: u32,
    },
    /// Runs a test or benchmark at full size and reports its figures
    #[command(alias = "prove")]
    Measure {
        /// Lists the available measurements
        #[arg(long)]
        list: bool,
        name: Option<String>,
        /// Overrides for the measurement's size parameters in xtask/measurements.toml, as
        /// NAME=VALUE
        sizes: Vec<String>,
    },
    /// Builds the manual as a searchable site into target/book, and checks its links
    Book,
    /// Builds the files of a release into target/dist: a tarball, a Debian package, the container
    /// image, the Helm chart, the Python wheel, an SBOM and checksums
    Dist {
        #[arg(long, help = publish::KEY_HELP)]
        key: Option<SigningKey>,
    },
    /// Builds and signs a release as `dist --key` does, and pushes and signs its image and its chart
    Publish {
        /// The registry, with an optional path, such as registry.example/kms. The image becomes
        /// REGISTRY/strongroom, and the chart REGISTRY/charts/strongroom
        #[arg(long, value_name = "REGISTRY")]
        to: Registry,
        #[arg(long, help = publish::KEY_HELP)]
        key: SigningKey,
    },
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Check { steps } => check::check(&steps),
        Command::Fix { steps } => check::fix(&steps),
        Command::Test(options) => test::test(&options),
        Command::Chaos { arguments } => return chaos::chaos(&arguments),
        Command::Bugs { gate, names } => bugs::find(&names, gate),
        Command::Fuzz { targets, seconds } => fuzz::fuzz(&targets, seconds),
        Command::Measure { list: false, name: Some(name), sizes } => {
            measure::measure(&name, &sizes)
        }
        Command::Measure { .. } => measure::list(),
        Command::Book => book::build().map(drop),
        Command::Dist { key: None } => dist::dist().map(drop),
        Command::Dist { key: Some(key) } => publish::signed_dist(&key).map(drop),
        Command::Publish { to, key } => publish::publish(&to, &key),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}
