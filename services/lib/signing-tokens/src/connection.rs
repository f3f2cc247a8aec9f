//! Sends calls to the child process that runs a token's PKCS#11 module, and receives its replies.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hsm::signing::{Call, CallError, FRAME_BYTES_MAX, Reply, decode, frame};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep};

/// Each waiting request holds memory that requests for other keys may need.
const WAITING_MAX: usize = 256;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DEADLINE_POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Connection {
    calls: mpsc::UnboundedSender<(Call, PendingCall)>,
    sessions: Arc<Semaphore>,
    waiting: Semaphore,
}

/// A call keeps its session until the token returns, even if its request was cancelled.
#[derive(Debug)]
struct PendingCall {
    started: Instant,
    reply: oneshot::Sender<Result<Reply, CallError>>,
    _session: OwnedSemaphorePermit,
}

impl Connection {
    pub(crate) async fn call(&self, call: Call) -> Result<Reply, CallError> {
        let waiting = self.waiting.try_acquire();
        let _waiting = waiting
            .map_err(|_| CallError::Failed("too many requests are waiting for the token".into()))?;
        self.call_when_free(call).await
    }

    async fn call_when_free(&self, call: Call) -> Result<Reply, CallError> {
        let lost = || CallError::TokenFailed("the token stopped responding".into());
        let session = Arc::clone(&self.sessions).acquire_owned().await.map_err(|_| lost())?;
        let (reply, result) = oneshot::channel();
        let pending = PendingCall { started: Instant::now(), reply, _session: session };
        self.calls.send((call, pending)).map_err(|_| lost())?;
        result.await.map_err(|_| lost())?
    }
}

/// Passes a new connection to `on_ready`, and serves it until the token fails or a call takes longer
/// than `deadline`. Returns the reason.
pub(crate) async fn serve(
    stream: &mut UnixStream,
    sessions: usize,
    deadline: Duration,
    on_ready: impl FnOnce(Arc<Connection>),
) -> String {
    let (calls, mut queue) = mpsc::unbounded_channel();
    let waiting = Semaphore::new(sessions + WAITING_MAX);
    let connection =
        Arc::new(Connection { calls, sessions: Arc::new(Semaphore::new(sessions)), waiting });
    on_ready(Arc::clone(&connection));

    let (mut reader, mut writer) = stream.split();
    let in_flight = Mutex::new(BTreeMap::<u64, PendingCall>::new());
    let in_flight = || in_flight.lock().unwrap_or_else(PoisonError::into_inner);
    let send_calls = async {
        let mut number = 0_u64;
        while let Some((call, pending)) = queue.recv().await {
            number += 1;
            in_flight().insert(number, pending);
            send(&mut writer, &(number, call)).await?;
        }
        Err::<Infallible, _>(io::Error::from(io::ErrorKind::BrokenPipe))
    };
    let receive_replies = async {
        loop {
            let (number, result): (u64, Result<Reply, CallError>) = receive(&mut reader).await?;
            if let Err(CallError::TokenFailed(reason)) = result {
                return Ok::<_, io::Error>(reason);
            }
            let pending = in_flight().remove(&number);
            drop(pending.map(|pending| pending.reply.send(result)));
        }
    };
    let await_late_call = async {
        while in_flight().values().next().is_none_or(|call| call.started.elapsed() < deadline) {
            sleep(DEADLINE_POLL_INTERVAL).await;
        }
    };
    let check_regularly = async {
        while connection.call_when_free(Call::Check).await.is_ok() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    let reason = tokio::select! {
        Err(error) = send_calls => helper_failure(&error),
        reason = receive_replies => reason.unwrap_or_else(|error| helper_failure(&error)),
        () = await_late_call => format!("the token did not respond in {deadline:?}"),
        () = check_regularly => "the token failed its check".into(),
    };
    connection.sessions.close();
    reason
}

pub(crate) fn helper_failure(error: &io::Error) -> String {
    format!("the process that runs the token's module has ended: {error}")
}

pub(crate) async fn send<T: Serialize>(writer: &mut WriteHalf<'_>, message: &T) -> io::Result<()> {
    writer.write_all(&frame(message)?).await
}

pub(crate) async fn receive<T: DeserializeOwned>(reader: &mut ReadHalf<'_>) -> io::Result<T> {
    let mut body = vec![0; (reader.read_u32().await? as usize).min(FRAME_BYTES_MAX)];
    reader.read_exact(&mut body).await?;
    decode(&body)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A call that hangs in the token must fail those that wait for its session too.
    #[tokio::test(start_paused = true)]
    async fn a_token_that_hangs_fails_every_call_at_its_deadline() {
        let (mut node, _helper) = UnixStream::pair().unwrap();
        let (ready, connection) = oneshot::channel();
        let deadline = Duration::from_secs(3);
        let serving = serve(&mut node, 1, deadline, |connection| ready.send(connection).unwrap());
        let calling = async {
            let connection = connection.await.unwrap();
            let calls = (0..WAITING_MAX + 2).map(|_| connection.call(Call::Check));
            futures_util::future::join_all(calls).await
        };
        let started = Instant::now();
        let (reason, results) = tokio::join!(serving, calling);
        assert_eq!(reason, "the token did not respond in 3s");
        assert!((deadline..2 * deadline).contains(&started.elapsed()));
        let (excess, queued) = results.split_last().unwrap();
        assert!(matches!(excess, Err(CallError::Failed(_))), "{excess:?}");
        assert!(queued.iter().all(|result| matches!(result, Err(CallError::TokenFailed(_)))));
    }
}
