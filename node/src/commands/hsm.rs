//! The `strongroom hsm` commands, which inspect the local node's HSM.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Subcommand;
use cli::Global;
use hsm::{Finding, RefusedPin, Report, Verdict};
use serde_json::json;

use super::shared::{CONFIG, admin_at, block_on, done, offline, text};
use crate::slot;

#[derive(Debug, Subcommand)]
pub(crate) enum Hsm {
    /// Check whether Strongroom can use the HSM token, and list its weaknesses
    Probe(Probe),
    /// Print the public enrolment key of the token, for a recovery kit in a spare HSM; the key is created
    /// if it is missing
    EnrolmentKey(Probe),
    /// Retry a rejected PIN from the PIN file; run this after you change or unlock the token's PIN
    RetryPin(Probe),
}

#[derive(clap::Args, Debug)]
pub(crate) struct Probe {
    /// The configuration file with the `[hsm]` section to use
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
}

pub(crate) fn run(command: &Hsm, global: &Global) -> ExitCode {
    match command {
        Hsm::Probe(of) => probe(of, global),
        Hsm::EnrolmentKey(of) => block_on(async { done(enrolment_key(of).await) }),
        Hsm::RetryPin(of) => block_on(async { done(retry_pin(of).await) }),
    }
}

/// Tests whether the HSM token is usable, and reports that in the output and the exit code. Logs in
/// once.
fn probe(Probe { config }: &Probe, global: &Global) -> ExitCode {
    let probed = offline(config).map_err(String::from).and_then(|config| {
        slot::token(&config, RefusedPin::Withhold)
            .and_then(|(token, _)| hsm::probe(token, &config.name, config.hsm.workers))
            .map_err(|error| format!("the token does not serve: {error}"))
    });
    let report = match probed {
        Ok(report) => report,
        Err(why) => return done(Err(why)),
    };
    let verdict = report.verdict();
    let words = match verdict {
        Verdict::Good => "it will serve",
        Verdict::Weak => "it will serve, with what is marked weak",
        Verdict::Bad => "it will not serve: see what is marked BAD",
    };
    let serves = verdict != Verdict::Bad;
    let document = json!({ "serves": serves, "verdict": verdict, "token": report });
    let shown = global.show(&document, |_| table(&report, words));
    match shown {
        Ok(()) => ExitCode::from(u8::from(!serves)),
        Err(failure) => failure.report(),
    }
}

fn table(report: &Report, words: &str) -> String {
    let Report { kind, label, serial, model, findings } = report;
    let mut text = format!("{kind} token {label:?}, serial {serial:?}, {model}\n\n");
    for Finding { verdict, what, found } in findings {
        let mark = match verdict {
            Verdict::Good => "ok",
            Verdict::Weak => "weak",
            Verdict::Bad => "BAD",
        };
        let _ = writeln!(text, "{mark:5} {what:26} {found}");
    }
    text + "\n" + words
}

/// Retries the HSM login through the running server, or in this process if there is none.
async fn retry_pin(Probe { config }: &Probe) -> Result<(), String> {
    let admin = admin_at(config)?;
    if admin.process().await?.is_some() {
        admin.retry_pin().await?;
    } else {
        let slot = slot::log_in(&offline(config)?, RefusedPin::PresentOnce).await.map_err(text)?;
        slot.close().await;
    }
    cli::print("the token took the PIN").map_err(text)
}

/// Prints the HSM's public wrapping key, so that a spare HSM can be registered as a recovery kit.
async fn enrolment_key(Probe { config }: &Probe) -> Result<(), String> {
    let (slot, keys) = slot::open(&offline(config)?).await.map_err(|error| error.to_string())?;
    slot.close().await;
    let text = STANDARD.encode(keys.enrolment_spki);
    let lines = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect::<Vec<_>>();
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----", lines.join("\n"));
    cli::print(&pem).map_err(|failure| failure.to_string())
}
