//! `strongroom drain`, which an orchestrator runs before stopping a node, for example as a pod's
//! `preStop` hook.
//!
//! It notifies the local server and returns when the cluster can do without that node. It does not
//! stop the server. If the server does not respond, the command succeeds.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};
use wire::Span;

use super::shared::{CONFIG, exit_code};
use crate::admin::{AdminClient, DrainOptions, DrainResponse};
use crate::config::Config;
use crate::logging::print_stderr;

/// How often to repeat the drain request. The server cancels the drain after a few seconds without
/// one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for a response, which allows for the server to transfer leadership first.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(clap::Args, Debug)]
pub(crate) struct Drain {
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// How long to wait; the command fails if the cluster still needs the node after this time
    #[arg(long, value_name = "TIME", default_value = "24h")]
    timeout: Span,
    /// Do not wait for a failing seal or a wrong file, although the node then cannot start again
    #[arg(long)]
    force: bool,
}

/// The outcome of waiting for a drain.
#[derive(Debug, PartialEq)]
enum DrainOutcome {
    /// The node can stop. The text says why it may not start again, if there is a reason.
    Granted(Option<String>),
    /// The server does not respond, or rejects the request.
    NoServer(String),
    TimedOut,
}

pub(crate) async fn run(Drain { config, timeout, force }: Drain) -> ExitCode {
    let config = match Config::read(&config) {
        Ok(config) => config,
        Err(error) => return exit_code(Err(error.to_string())),
    };
    let admin = AdminClient::new(&config.data_dir);
    if let Err(reason) = admin.check_access() {
        return exit_code(Err(reason.into()));
    }
    // Cap the timeout at one year, so that the deadline cannot overflow.
    let limit = Duration::from(timeout).min(Duration::from_hours(365 * 24));
    match wait(&admin, DrainOptions { force }, Instant::now() + limit, |reason| {
        print_stderr(format_args!("waiting: {reason}"));
    })
    .await
    {
        DrainOutcome::Granted(_) if force && config.hsm.token.seal_kind().is_some() => {
            let risk = "its seal was not checked, so it may not start again";
            print_stderr(format_args!("{} can be stopped, but {risk}", config.name));
        }
        DrainOutcome::Granted(Some(problem)) => {
            let name = config.name;
            print_stderr(format_args!("{name} can be stopped, but may not start again: {problem}"));
        }
        DrainOutcome::Granted(None) => {
            print_stderr(format_args!("{} can be stopped safely", config.name));
        }
        DrainOutcome::NoServer(reason) => {
            print_stderr(format_args!("{} can be stopped: {reason}", config.name));
        }
        DrainOutcome::TimedOut => {
            let name = config.name;
            return exit_code(Err(format!("timed out after {timeout}: {name} is still needed")));
        }
    }
    ExitCode::SUCCESS
}

/// Polls until the node can safely stop, reporting the reason for waiting whenever it changes.
async fn wait(
    admin: &AdminClient,
    options: DrainOptions,
    deadline: Instant,
    mut report: impl FnMut(&str),
) -> DrainOutcome {
    let mut reported = None;
    loop {
        let next_poll = Instant::now() + POLL_INTERVAL;
        let reason = match timeout(RESPONSE_TIMEOUT, admin.request_drain(options)).await {
            Ok(Ok(DrainResponse { may_go: true, why })) => return DrainOutcome::Granted(why),
            Ok(Ok(DrainResponse { why: reason, .. })) => reason.unwrap_or_default(),
            Ok(Err(error)) => return DrainOutcome::NoServer(error.to_string()),
            Err(_) => {
                return DrainOutcome::NoServer(format!(
                    "its server did not respond within {RESPONSE_TIMEOUT:?}"
                ));
            }
        };
        if reported.as_ref() != Some(&reason) {
            report(&reason);
            reported = Some(reason);
        }
        if next_poll >= deadline {
            sleep_until(deadline).await;
            return DrainOutcome::TimedOut;
        }
        sleep_until(next_poll).await;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use axum::routing::post;
    use axum::{Json, Router};
    use tokio::net::UnixListener;

    use super::*;

    /// Starts a mock admin socket that returns these responses in order.
    fn server(dir: &Path, responses: impl Into<VecDeque<DrainResponse>>) -> AdminClient {
        let listener = UnixListener::bind(crate::admin::socket(dir)).unwrap();
        let responses = Arc::new(Mutex::new(responses.into()));
        let leave =
            post(move || async move { Json(responses.lock().unwrap().pop_front().unwrap()) });
        let router = Router::new().route("/v1/leave", leave);
        tokio::spawn(async move { axum::serve(listener, router).await });
        AdminClient::new(dir)
    }

    fn blocked(reason: &str) -> DrainResponse {
        DrainResponse { may_go: false, why: Some(reason.into()) }
    }

    #[tokio::test]
    async fn waits_until_granted_and_reports_each_reason_once() {
        let dir = tempfile::tempdir().unwrap();
        let responses = [blocked("n2"), blocked("n2"), DrainResponse { may_go: true, why: None }];
        let admin = server(dir.path(), responses);
        let started_at = Instant::now();
        let mut reported = Vec::new();
        let outcome =
            wait(&admin, DrainOptions::default(), started_at + Duration::from_mins(1), |reason| {
                reported.push(reason.to_owned());
            });
        assert_eq!(outcome.await, DrainOutcome::Granted(None));
        assert_eq!(reported, ["n2"]);
        assert!(started_at.elapsed() >= 2 * POLL_INTERVAL, "the command must pause between polls");
    }

    #[tokio::test]
    async fn stops_waiting_at_the_deadline() {
        let dir = tempfile::tempdir().unwrap();
        let admin = server(dir.path(), [blocked("n2")]);
        let started_at = Instant::now();
        let outcome =
            wait(&admin, DrainOptions::default(), started_at + Duration::from_millis(100), |_| ())
                .await;
        assert_eq!(outcome, DrainOutcome::TimedOut);
        assert!(started_at.elapsed() < POLL_INTERVAL, "{:?}", started_at.elapsed());
    }

    #[tokio::test]
    async fn drain_succeeds_immediately_without_a_server() {
        let dir = tempfile::tempdir().unwrap();
        let admin = AdminClient::new(dir.path());
        let started_at = Instant::now();
        let outcome =
            wait(&admin, DrainOptions::default(), started_at + Duration::from_hours(24), |_| ())
                .await;
        assert!(matches!(outcome, DrainOutcome::NoServer(_)), "{outcome:?}");
        assert!(started_at.elapsed() < POLL_INTERVAL);
    }
}
