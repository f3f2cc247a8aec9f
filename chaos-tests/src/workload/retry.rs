//! Retries a command as the Rust client does: on the next node at once, with a growing pause after
//! every node was tried. That client's own loop is not used, because it does not report its attempts.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::command::Reply;
use crate::history::{Action, Outcome};

pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// No attempt starts later than this after the first.
pub(super) const DEADLINE: Duration = Duration::from_secs(8);
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The combined result of all attempts of one command.
#[derive(Debug)]
pub(super) struct Completion {
    pub reply: Reply,
    /// The node of the last attempt.
    pub node: usize,
    pub attempts: u32,
    /// The error code of the last attempt, if an earlier attempt left the outcome unknown.
    pub last_error: Option<String>,
}

/// Calls `attempt` with node after node until a reply is final or the deadline passes. All attempts
/// of a write must use the same idempotency key.
pub(super) async fn retry<F: Future<Output = Reply>>(
    action: Action,
    first_node: usize,
    nodes: usize,
    mut attempt: impl FnMut(usize) -> F,
) -> Completion {
    let deadline = Instant::now() + DEADLINE;
    let mut node = first_node;
    let mut attempts = 0;
    let mut backoff = INITIAL_BACKOFF;
    let mut may_apply = false;
    loop {
        let mut reply = attempt(node).await;
        attempts += 1;
        may_apply |= reply.outcome == Outcome::Unknown && !action.is_read();
        let next = (node + 1) % nodes;
        let pause = if next == first_node { backoff } else { Duration::ZERO };
        if !reply.is_retryable || Instant::now() + pause >= deadline {
            // A success settles all attempts, because the server stores its result and replays it.
            // The server does not store a rejection, so a delayed attempt can still succeed.
            let mut last_error = None;
            if may_apply && !reply.outcome.is_ok() {
                if let Outcome::Refused(code) = reply.outcome {
                    last_error = Some(code);
                }
                reply = Outcome::Unknown.into();
            }
            return Completion { reply, node, attempts, last_error };
        }
        if !pause.is_zero() {
            sleep(pause).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
        node = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::ObservedResponse;

    #[tokio::test]
    async fn only_a_success_settles_a_write_that_got_no_response() {
        let ok = Outcome::Ok(ObservedResponse::Done);
        let unknown = Outcome::Unknown;
        let [no_leader, rejected] =
            ["no_leader", "wrong_state"].map(|code| Outcome::Refused(code.into()));
        for (action, by_node, expected, error) in [
            (Action::Rotate, [&ok, &unknown, &no_leader], &ok, None),
            (Action::Rotate, [&rejected, &unknown, &no_leader], &unknown, Some("wrong_state")),
            (Action::Rotate, [&rejected, &no_leader, &no_leader], &rejected, None),
            (Action::Encrypt, [&rejected, &unknown, &unknown], &rejected, None),
        ] {
            let Completion { reply, node, attempts, last_error } =
                retry(action, 1, 3, |node| async move {
                    Reply {
                        is_retryable: by_node[node].is_failure(),
                        ..by_node[node].clone().into()
                    }
                })
                .await;
            assert_eq!((&reply.outcome, node, attempts), (expected, 0, 3), "{action} {by_node:?}");
            assert_eq!(last_error.as_deref(), error, "{action} {by_node:?}");
        }
    }
}
