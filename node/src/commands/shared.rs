//! Helpers shared by the local commands.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use rustix::process::geteuid;
use zeroize::Zeroizing;

use super::sysexits::{CommandError, ExitKind, Sysexits};
use crate::admin::AdminClient;
use crate::config::{Config, ConfigError, LogConfig};
use crate::environment;
use crate::logging::{self, print_stderr};

/// How long to wait at exit for threads that are blocked on a disk or device.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The environment variable that can be set instead of `--config`. It is meant for container
/// lifecycle hooks, which run without a shell and so cannot expand variables in their arguments.
pub(super) const CONFIG: &str = "STRONGROOM_CONFIG";

/// Runs a command that uses a node's files and HSM directly, while its server is stopped.
pub(super) fn run_offline<F: Future<Output = Result<(), CommandError>>>(
    file: &Path,
    sysexits: Sysexits,
    command: impl FnOnce(Config) -> F,
) -> ExitCode {
    let config = load_offline_config(file).and_then(|config| {
        logging::start(&LogConfig { file: None, ..config.log.clone() }).map_err(text)?;
        Ok(config)
    });
    let config = match config {
        Ok(config) => config,
        Err(error) => return exit_code_with(sysexits, Err(error)),
    };
    config.warn();
    let dir = config.data_dir.display().to_string();
    let code = block_on(async {
        let outcome = command(config).await;
        if outcome.is_ok() && geteuid().is_root() {
            print_stderr(format_args!(
                "{dir} belongs to root now: if the server runs as another user, give it to that user (chown -R)"
            ));
        }
        exit_code_with(sysexits, outcome)
    });
    logging::shutdown();
    code
}

pub(super) fn load_offline_config(file: &Path) -> Result<Config, CommandError> {
    let config = Config::read(file)?;
    if config.is_arbiter() {
        let message = format!(
            "{} is an arbiter, which holds no keys: run this on a node with an HSM",
            config.name
        );
        return Err(CommandError { message, kind: ExitKind::Configuration });
    }
    environment::apply(&config.hsm.environment).map_err(|error| CommandError {
        message: format!("[hsm.environment] cannot be applied: {error}"),
        kind: ExitKind::Configuration,
    })?;
    Ok(config)
}

/// Returns an admin socket client for the server with this configuration file.
pub(super) fn admin_at(config: &Path) -> Result<AdminClient, ConfigError> {
    Ok(AdminClient::new(&Config::read(config)?.data_dir))
}

pub(super) fn exit_code(outcome: Result<(), String>) -> ExitCode {
    exit_code_with(Sysexits::default(), outcome.map_err(CommandError::from))
}

/// Prints a command's error, if any, and returns its exit code, honoring `--sysexits`.
pub(super) fn exit_code_with(sysexits: Sysexits, outcome: Result<(), CommandError>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(CommandError { message, kind }) => {
            print_stderr(format_args!("strongroom: {message}"));
            sysexits.code(kind)
        }
    }
}

pub(super) fn block_on(future: impl Future<Output = ExitCode>) -> ExitCode {
    run_on(tokio::runtime::Builder::new_multi_thread(), future)
}

/// For a short command, which would spend more time on starting and waking workers than they save.
pub(super) fn block_on_one_thread(future: impl Future<Output = ExitCode>) -> ExitCode {
    run_on(tokio::runtime::Builder::new_current_thread(), future)
}

fn run_on(
    mut runtime: tokio::runtime::Builder,
    future: impl Future<Output = ExitCode>,
) -> ExitCode {
    match runtime.enable_all().build() {
        Ok(runtime) => {
            let code = runtime.block_on(future);
            // Dropping the runtime would wait forever for blocked threads.
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
            code
        }
        Err(error) => exit_code(Err(format!("cannot start the async runtime: {error}"))),
    }
}

/// Prints a secret that cannot be retrieved again. A closed pipe, which other output ignores, is an
/// error here because the secret would be lost.
pub(super) fn print_secret(secret: &str) -> Result<(), String> {
    use std::io::Write as _;
    let mut stdout = std::io::stdout().lock();
    let written = stdout.write_all(secret.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(|error| format!("cannot write the output, which is shown only once: {error}"))
}

/// Formats a shell `export` line for each variable that has a value.
pub(super) fn export_lines(variables: &[(&str, Option<&str>)]) -> Zeroizing<String> {
    let mut lines = Zeroizing::new(String::with_capacity(4096));
    for (name, value) in variables {
        // No escaping is needed, because no address, token or PEM text contains a quote.
        if let Some(value) = value {
            lines.extend(["export ", name, "='", value.trim_end(), "'\n"]);
        }
    }
    lines
}

pub(super) fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
