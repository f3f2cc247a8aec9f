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

use super::shared::{CONFIG, done};
use crate::admin::{AdminClient, Leave};
use crate::config::Config;
use crate::logging::say;

/// How often to repeat the drain request. The server cancels the drain after a few seconds without
/// one.
const AGAIN: Duration = Duration::from_secs(1);
/// The time limit for a response, which allows for the server to transfer leadership first.
const ANSWER: Duration = Duration::from_secs(15);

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
enum End {
    Spared,
    /// The server does not respond, or is too old to support draining.
    Gone(String),
    TimeIsOver,
}

pub(crate) async fn run(Drain { config, timeout }: Drain) -> ExitCode {
    let config = match Config::read(&config) {
        Ok(config) => config,
        Err(wrong) => return done(Err(wrong.to_string())),
    };
    let admin = AdminClient::of(&config.data_dir);
    if let Err(why) = admin.check() {
        return done(Err(why.into()));
    }
    // Cap the timeout at one year, so that the deadline cannot overflow.
    let patience = Duration::from(timeout).min(Duration::from_hours(365 * 24));
    match wait(&admin, Instant::now() + patience, |why| say(format_args!("waiting: {why}"))).await {
        End::Spared => say(format_args!("{} may end", config.name)),
        End::Gone(why) => say(format_args!("{} may end: {why}", config.name)),
        End::TimeIsOver => {
            let name = config.name;
            return done(Err(format!("timed out after {timeout}: {name} is still needed")));
        }
    }
    ExitCode::SUCCESS
}

/// Polls until the node can safely stop, reporting the reason for waiting whenever it changes.
async fn wait(admin: &AdminClient, give_up: Instant, mut say: impl FnMut(&str)) -> End {
    let mut said = None;
    loop {
        let again = Instant::now() + AGAIN;
        let why = match timeout(ANSWER, admin.leave()).await {
            Ok(Ok(Leave { may_go: true, .. })) => return End::Spared,
            Ok(Ok(Leave { why, .. })) => why.unwrap_or_default(),
            Ok(Err(error)) => return End::Gone(error.to_string()),
            Err(_) => return End::Gone(format!("its server did not respond within {ANSWER:?}")),
        };
        if said.as_ref() != Some(&why) {
            say(&why);
            said = Some(why);
        }
        if again >= give_up {
            sleep_until(give_up).await;
            return End::TimeIsOver;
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
    fn server(dir: &Path, answers: impl Into<VecDeque<Leave>>) -> AdminClient {
        let listener = UnixListener::bind(crate::admin::socket(dir)).unwrap();
        let answers = Arc::new(Mutex::new(answers.into()));
        let leave = post(move || async move { Json(answers.lock().unwrap().pop_front().unwrap()) });
        let router = Router::new().route("/v1/leave", leave);
        tokio::spawn(async move { axum::serve(listener, router).await });
        AdminClient::of(dir)
    }

    fn waits(why: &str) -> Leave {
        Leave { may_go: false, why: Some(why.into()) }
    }

    #[tokio::test]
    async fn it_waits_until_the_node_is_spared_and_says_for_what_once() {
        let dir = tempfile::tempdir().unwrap();
        let answers = [waits("n2"), waits("n2"), Leave { may_go: true, why: None }];
        let admin = server(dir.path(), answers);
        let (began, mut said) = (Instant::now(), Vec::new());
        let end = wait(&admin, began + Duration::from_mins(1), |why| said.push(why.to_owned()));
        assert_eq!(end.await, End::Spared);
        assert_eq!(said, ["n2"]);
        assert!(began.elapsed() >= 2 * AGAIN, "it does not ask all the time");
    }

    #[tokio::test]
    async fn no_longer_than_it_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let admin = server(dir.path(), [waits("n2")]);
        let began = Instant::now();
        let end = wait(&admin, began + Duration::from_millis(100), |_| ()).await;
        assert_eq!(end, End::TimeIsOver);
        assert!(began.elapsed() < AGAIN, "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn a_node_without_a_server_may_end_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let admin = AdminClient::of(dir.path());
        let began = Instant::now();
        let end = wait(&admin, began + Duration::from_hours(24), |_| ()).await;
        assert!(matches!(end, End::Gone(_)), "{end:?}");
        assert!(began.elapsed() < AGAIN);
    }
}
