//! The `strongroom hsm` commands, which inspect the local node's HSM.

use std::fmt::Write as _;
use std::io::Write as _;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Subcommand;
use cli::GlobalOptions;
use hsm::{Finding, PoolOptions, ProbeOptions, ProbeReport, ProbeVerdict, RejectedPinPolicy};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::shared::{CONFIG, admin_at, block_on, exit_code, load_offline_config, text};
use crate::admin::AdminClient;
use crate::config::{Config, Token};
use crate::slot;

const CLEANUP_TIMEOUT: Duration = Duration::from_mins(1);
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Subcommand)]
pub(crate) enum Hsm {
    /// Check whether Strongroom can use the HSM token, and list its weaknesses
    Probe(HsmOptions),
    /// Print the HSM's public wrapping key, to register a spare HSM as a recovery kit; the key is
    /// created if it is missing
    EnrolmentKey(HsmOptions),
    /// Log in to the HSM or a signing token again with the PIN that it rejected earlier; run this after you change or
    /// unlock the PIN on the HSM
    RetryPin(HsmOptions),
    /// Have the running node encrypt its PIN with the key that `[hsm.seal]` now names
    Reseal(HsmOptions),
    /// Serve a signing token for the node that has started this process
    #[command(hide = true)]
    ServeSigningToken,
}

#[derive(clap::Args, Debug)]
pub(crate) struct HsmOptions {
    /// The configuration file with the `[hsm]` section to use
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
}

pub(crate) fn run(command: &Hsm, global: &GlobalOptions) -> ExitCode {
    match command {
        Hsm::Probe(options) => probe(options, global),
        Hsm::EnrolmentKey(options) => block_on(async { exit_code(enrolment_key(options).await) }),
        Hsm::RetryPin(options) => block_on(async { exit_code(retry_pin(options).await) }),
        Hsm::Reseal(options) => block_on(async { exit_code(reseal(options).await) }),
        Hsm::ServeSigningToken => serve_signing_token(),
    }
}

/// The node reports a lost connection, so this prints nothing.
fn serve_signing_token() -> ExitCode {
    let socket = std::io::stdin().as_fd().try_clone_to_owned();
    let served = socket.and_then(|socket| hsm::signing::serve(&socket.into()));
    served.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Tests whether the HSM token is usable, and reports that in the output and the exit code.
fn probe(HsmOptions { config }: &HsmOptions, global: &GlobalOptions) -> ExitCode {
    match load_offline_config(config) {
        Ok(config) => block_on(async { show_report(Box::pin(run_probe(&config)).await, global) }),
        Err(error) => exit_code(Err(error.into())),
    }
}

async fn run_probe(config: &Config) -> Result<ProbeReport, String> {
    let unusable = |error: &dyn std::fmt::Display| format!("the token cannot be used: {error}");
    let token = slot::token_to_probe(config).await.map_err(|error| unusable(&error))?;
    let login = slot::login_digest(&config.hsm.token).unwrap_or_default();
    let interrupted = watch_signals().map_err(text)?;
    let pool = PoolOptions {
        workers: config.hsm.workers,
        deadline: config.hsm.deadline,
        ..PoolOptions::default()
    };
    let options = ProbeOptions {
        node: &config.name,
        data_dir: &config.data_dir,
        pool,
        interrupted: &interrupted,
    };
    let probed = hsm::probe(token, options).await;
    if interrupted.load(Ordering::Relaxed) {
        return Err("the probe was interrupted, so there is no verdict".to_owned());
    }
    let mut report = probed.map_err(|error| unusable(&error))?;
    if let Token::Sealed { seal, .. } = &config.hsm.token {
        let kind = seal.kind();
        let found = format!("the outside key ({kind}) decrypts the PIN, so the node is kms-sealed");
        report.findings.insert(0, Finding { verdict: ProbeVerdict::Good, what: "seal", found });
        report.findings.insert(1, slot::probe_credential(seal).await);
    }
    if let Some(digest) = login
        && matches!(report.verdict(), ProbeVerdict::Good | ProbeVerdict::Weak)
    {
        // A running node cannot verify a changed PIN itself. There may be no such node.
        let admin = AdminClient::new(&config.data_dir);
        let login = slot::AcceptedLogin { digest, serial: report.serial.clone() };
        drop(tokio::time::timeout(SERVER_TIMEOUT, admin.accept_login(&login)).await);
    }
    Ok(report)
}

/// Returns a flag that a signal sets, so that the probe can remove its keys. In case the token
/// hangs, the process exits after [`CLEANUP_TIMEOUT`] anyway.
#[expect(clippy::disallowed_methods, reason = "the main thread may be stuck in the module")]
fn watch_signals() -> std::io::Result<Arc<AtomicBool>> {
    let interrupted = Arc::new(AtomicBool::new(false));
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
        let mut signals = signal(kind)?;
        let interrupted = Arc::clone(&interrupted);
        tokio::spawn(async move {
            signals.recv().await;
            interrupted.store(true, Ordering::Relaxed);
            // The terminal may be gone.
            let _ = writeln!(
                std::io::stderr(),
                "removing the test keys, for up to {CLEANUP_TIMEOUT:?}"
            );
            tokio::time::sleep(CLEANUP_TIMEOUT).await;
            std::process::exit(1);
        });
    }
    Ok(interrupted)
}

fn show_report(probed: Result<ProbeReport, String>, global: &GlobalOptions) -> ExitCode {
    let report = match probed {
        Ok(report) => report,
        Err(reason) => return exit_code(Err(reason)),
    };
    let verdict = report.verdict();
    let summary = match verdict {
        ProbeVerdict::Untested => "the token was not tested",
        ProbeVerdict::Good => "the token is usable",
        ProbeVerdict::Weak => "the token is usable, but has the weaknesses listed above",
        ProbeVerdict::Bad => "the token is not usable: see the checks marked BAD",
    };
    let serves = matches!(verdict, ProbeVerdict::Good | ProbeVerdict::Weak);
    let document = json!({ "serves": serves, "verdict": verdict, "token": report });
    let printed = global.show(&document, |_| table(&report, summary));
    match printed {
        Ok(()) => ExitCode::from(u8::from(!serves)),
        Err(failure) => failure.report(),
    }
}

fn table(report: &ProbeReport, summary: &str) -> String {
    let ProbeReport { kind, label, serial, model, findings } = report;
    let mut text = format!("{kind} token {label:?}, serial {serial:?}, {model}\n\n");
    for Finding { verdict, what: check, found: detail } in findings {
        let mark = match verdict {
            ProbeVerdict::Untested => "untested",
            ProbeVerdict::Good => "ok",
            ProbeVerdict::Weak => "weak",
            ProbeVerdict::Bad => "BAD",
        };
        let _ = writeln!(text, "{mark:8} {check:26} {detail}");
    }
    text + "\n" + summary
}

/// Retries the HSM login through the running server, or in this process if there is none.
async fn retry_pin(HsmOptions { config }: &HsmOptions) -> Result<(), String> {
    let admin = admin_at(config)?;
    if admin.server_pid().await?.is_some() {
        admin.retry_pin().await?;
    } else {
        let (slot, _) = slot::log_in(&load_offline_config(config)?, RejectedPinPolicy::RetryOnce)
            .await
            .map_err(text)?;
        slot.close().await;
    }
    cli::print("the token accepted the PIN").map_err(text)
}

async fn reseal(HsmOptions { config }: &HsmOptions) -> Result<(), String> {
    let token = Config::read(config).map_err(text)?.hsm.token;
    let key = admin_at(config)?.reseal(slot::qualified_key(&token).as_deref()).await?;
    cli::print(&format!("the PIN is sealed by {key}")).map_err(text)
}

/// Prints the HSM's public wrapping key, so that a spare HSM can be registered as a recovery kit.
async fn enrolment_key(HsmOptions { config }: &HsmOptions) -> Result<(), String> {
    let (slot, keys) =
        slot::open(&load_offline_config(config)?).await.map_err(|error| error.to_string())?;
    slot.close().await;
    let text = STANDARD.encode(keys.enrolment_spki);
    let lines = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect::<Vec<_>>();
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----", lines.join("\n"));
    cli::print(&pem).map_err(|failure| failure.to_string())
}
