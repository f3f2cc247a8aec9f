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
use crate::admin::{AdminClient, DrainResponse};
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
}

/// The outcome of waiting for a drain.
#[derive(Debug, PartialEq)]
enum DrainOutcome {
    Granted,
    /// The server does not respond, or is too old to support draining.
    NoServer(String),
    TimedOut,
}

pub(crate) async fn run(Drain { config, timeout }: Drain) -> ExitCode {
    let config = match Config::read(&config) {
        Ok(config) => config,
        Err(wrong) => return exit_code(Err(wrong.to_string())),
    };
    let admin = AdminClient::new(&config.data_dir);
    if let Err(why) = admin.check() {
        return exit_code(Err(why.into()));
    }
    // Cap the timeout at one year, so that the deadline cannot overflow.
    let limit = Duration::from(timeout).min(Duration::from_hours(365 * 24));
    match wait(&admin, Instant::now() + limit, |why| print_stderr(format_args!("waiting: {why}")))
        .await
    {
        DrainOutcome::Granted => {
            print_stderr(format_args!("{} can be stopped safely", config.name))
        }
        DrainOutcome::NoServer(why) => {
            print_stderr(format_args!("{} can be stopped: {why}", config.name))
        }
        DrainOutcome::TimedOut => {
            let name = config.name;
            return exit_code(Err(format!("timed out after {timeout}: {name} is still needed")));
        }
    }
    ExitCode::SUCCESS
}

/// Polls until the node can safely stop, reporting the reason for waiting whenever it changes.
async fn wait(admin: &AdminClient, give_up: Instant, mut report: impl FnMut(&str)) -> DrainOutcome {
    let mut reported = None;
    loop {
        let again = Instant::now() + POLL_INTERVAL;
        let why = match timeout(RESPONSE_TIMEOUT, admin.leave()).await {
            Ok(Ok(DrainResponse { may_go: true, .. })) => return DrainOutcome::Granted,
            Ok(Ok(DrainResponse { why, .. })) => why.unwrap_or_default(),
            Ok(Err(error)) => return DrainOutcome::NoServer(error.to_string()),
            Err(_) => {
                return DrainOutcome::NoServer(format!(
                    "its server did not respond within {RESPONSE_TIMEOUT:?}"
                ));
            }
        };
        if reported.as_ref() != Some(&why) {
            report(&why);
            reported = Some(why);
        }
        if again >= give_up {
            sleep_until(give_up).await;
            return DrainOutcome::TimedOut;
        }
        sleep_until(again).await;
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
    fn server(dir: &Path, answers: impl Into<VecDeque<DrainResponse>>) -> AdminClient {
        let listener = UnixListener::bind(crate::admin::socket(dir)).unwrap();
        let answers = Arc::new(Mutex::new(answers.into()));
        let leave = post(move || async move { Json(answers.lock().unwrap().pop_front().unwrap()) });
        let router = Router::new().route("/v1/leave", leave);
        tokio::spawn(async move { axum::serve(listener, router).await });
        AdminClient::new(dir)
    }

    fn waits(why: &str) -> DrainResponse {
        DrainResponse { may_go: false, why: Some(why.into()) }
    }

    #[tokio::test]
    async fn waits_until_granted_and_reports_each_reason_once() {
        let dir = tempfile::tempdir().unwrap();
        let answers = [waits("n2"), waits("n2"), DrainResponse { may_go: true, why: None }];
        let admin = server(dir.path(), answers);
        let (began, mut reported) = (Instant::now(), Vec::new());
        let end = wait(&admin, began + Duration::from_mins(1), |why| reported.push(why.to_owned()));
        assert_eq!(end.await, DrainOutcome::Granted);
        assert_eq!(reported, ["n2"]);
        assert!(began.elapsed() >= 2 * POLL_INTERVAL, "the command must pause between polls");
    }

    #[tokio::test]
    async fn stops_waiting_at_the_deadline() {
        let dir = tempfile::tempdir().unwrap();
        let admin = server(dir.path(), [waits("n2")]);
        let began = Instant::now();
        let end = wait(&admin, began + Duration::from_millis(100), |_| ()).await;
        assert_eq!(end, DrainOutcome::TimedOut);
        assert!(began.elapsed() < POLL_INTERVAL, "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn a_node_without_a_server_may_end_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let admin = AdminClient::new(dir.path());
        let began = Instant::now();
        let end = wait(&admin, began + Duration::from_hours(24), |_| ()).await;
        assert!(matches!(end, DrainOutcome::NoServer(_)), "{end:?}");
        assert!(began.elapsed() < POLL_INTERVAL);
    }
}
