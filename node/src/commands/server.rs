//! `strongroom server`: sets up the process (environment, logging, core dumps) and runs the node.

use std::path::PathBuf;
use std::process::ExitCode;

use rustix::process::{DumpableBehavior, set_dumpable_behavior};

use super::shared::{CONFIG, block_on};
use super::sysexits::{ExitKind, Sysexits};
use crate::config::Config;
use crate::logging::{self, print_stderr};
use crate::{environment, metrics, server, unhandled};

#[derive(clap::Args, Debug)]
pub(crate) struct Server {
    /// The configuration file of the node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// Exit when the `strongroom dev` that runs the cluster in this directory ends
    #[arg(long, value_name = "D", hide = true)]
    exit_with_dev: Option<PathBuf>,
    #[command(flatten)]
    sysexits: Sysexits,
}

pub(crate) fn run(Server { config: file, exit_with_dev, sysexits }: &Server) -> ExitCode {
    let fail = |message: String, kind| {
        print_stderr(message);
        sysexits.code(kind)
    };
    let config = match Config::read(file) {
        Ok(config) => config,
        Err(config_error) => return fail(config_error.to_string(), ExitKind::Configuration),
    };
    if let Err(error) = environment::apply(&config.hsm.environment) {
        let message = format!("strongroom server: [hsm.environment] cannot be applied: {error}");
        return fail(message, ExitKind::Configuration);
    }
    if let Some(Err(error)) = exit_with_dev.as_deref().map(super::dev::exit_with_dev) {
        let message = format!("strongroom server: cannot watch `strongroom dev`: {error}");
        return fail(message, ExitKind::Configuration);
    }
    if let Err(error) = logging::start(&config.log) {
        return fail(format!("strongroom server: {error}"), ExitKind::Configuration);
    }
    config.warn();
    metrics::init();
    let panicked = unhandled::watch();
    // Mark the process as non-dumpable, so that it writes no core file and other processes of the
    // same user cannot read keys from its memory. This is repeated here because `exec` resets the
    // flag. In debug builds, tests can opt out in order to read the node's `/proc` entries without
    // root.
    let is_inspected = cfg!(debug_assertions) && std::env::var_os("CHAOS_DUMPABLE").is_some();
    let behavior =
        if is_inspected { DumpableBehavior::Dumpable } else { DumpableBehavior::NotDumpable };
    if let Err(error) = set_dumpable_behavior(behavior) {
        tracing::warn!(%error, "core dumps cannot be turned off");
    }
    let code = block_on(server::run(config, *sysexits, panicked));
    logging::shutdown();
    code
}
