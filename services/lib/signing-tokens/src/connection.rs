//! Sends calls to the child process that runs a token's PKCS#11 module, and receives its replies.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hsm::signing::{Call, CallError, FRAME_BYTES_MAX, Reply, Request, decode, frame};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};

/// Each waiting request holds memory that requests for other keys may need.
pub(crate) const WAITING_MAX: usize = 256;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DEADLINE_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// While the token responds to other calls, a call may take one deadline for each session, plus this
/// many.
const EXTRA_DEADLINES: u32 = 16;

#[derive(Debug)]
pub(crate) struct Connection {
    calls: mpsc::UnboundedSender<(Request, PendingCall)>,
    session_count: u32,
    sessions: Arc<Semaphore>,
    waiting: Semaphore,
}

/// The calls that have yet to be sent to the helper.
pub(crate) struct CallQueue(mpsc::UnboundedReceiver<(Request, PendingCall)>);

/// A call keeps its session until the token returns, even if its request was cancelled.
#[derive(Debug)]
struct PendingCall {
    started: Instant,
    reply: oneshot::Sender<Result<Reply, CallError>>,
    _session: OwnedSemaphorePermit,
}

impl Connection {
    pub(crate) fn new(sessions: usize) -> (Self, CallQueue) {
        let (calls, queue) = mpsc::unbounded_channel();
        let connection = Self {
            calls,
            session_count: sessions.try_into().expect("a token has at most 256 sessions"),
            sessions: Arc::new(Semaphore::new(sessions)),
            waiting: Semaphore::new(sessions + WAITING_MAX),
        };
        (connection, CallQueue(queue))
    }

    pub(crate) async fn call(&self, call: Call) -> Result<Reply, CallError> {
        let _waiting = self.waiting.try_acquire().map_err(|_| too_many_calls())?;
        self.call_when_free(Request { call, may_use_pin: false }, 1).await
    }

    /// Takes every session, because a smart card forgets the PIN at its next command.
    pub(crate) async fn call_with_pin(&self, call: Call) -> Result<Reply, CallError> {
        self.call_when_free(Request { call, may_use_pin: true }, self.session_count).await
    }

    async fn call_when_free(&self, request: Request, sessions: u32) -> Result<Reply, CallError> {
        let lost = || CallError::TokenFailed("the token stopped responding".into());
        let session = Arc::clone(&self.sessions).acquire_many_owned(sessions).await;
        let session = session.map_err(|_| lost())?;
        let (reply, result) = oneshot::channel();
        let pending = PendingCall { started: Instant::now(), reply, _session: session };
        self.calls.send((request, pending)).map_err(|_| lost())?;
        result.await.map_err(|_| lost())?
    }

    /// Serves calls until the token fails, or sends no reply for `deadline` while a call is waiting.
    /// Returns the cause.
    pub(crate) async fn serve(
        &self,
        CallQueue(mut queue): CallQueue,
        stream: &mut UnixStream,
        deadline: Duration,
    ) -> CallError {
        let (mut reader, mut writer) = stream.split();
        let in_flight = Mutex::new(BTreeMap::<u64, PendingCall>::new());
        let in_flight = || in_flight.lock().unwrap_or_else(PoisonError::into_inner);
        let last_reply = watch::Sender::new(Instant::now());
        let send_calls = async {
            let mut number = 0_u64;
            while let Some((request, pending)) = queue.recv().await {
                number += 1;
                in_flight().insert(number, pending);
                send(&mut writer, &(number, request)).await?;
            }
            Err::<Infallible, _>(io::Error::from(io::ErrorKind::BrokenPipe))
        };
        let receive_replies = async {
            loop {
                let (number, result): (u64, Result<Reply, CallError>) =
                    receive(&mut reader).await?;
                let result = match result {
                    Err(error) if error.ends_connection() => return Ok::<_, io::Error>(error),
                    result => result,
                };
                last_reply.send_replace(Instant::now());
                let pending = in_flight().remove(&number);
                drop(pending.map(|pending| pending.reply.send(result)));
            }
        };
        // Some modules run one call at a time, so a call is not late while others complete.
        let call_time_max = deadline.saturating_mul(self.session_count + EXTRA_DEADLINES);
        let is_late = |call: &PendingCall| {
            call.started.max(*last_reply.borrow()).elapsed() >= deadline
                || call.started.elapsed() >= call_time_max
        };
        let await_late_call = async {
            while !in_flight().values().next().is_some_and(is_late) {
                sleep(DEADLINE_POLL_INTERVAL).await;
            }
        };
        // The reply to a check would hide a call that hangs.
        let check_when_idle = async {
            let is_busy = || !in_flight().is_empty();
            let check =
                || self.call_when_free(Request { call: Call::Check, may_use_pin: false }, 1);
            while is_busy() || check().await.is_ok() {
                sleep(CHECK_INTERVAL).await;
            }
        };
        let failed = CallError::TokenFailed;
        let cause = tokio::select! {
            Err(error) = send_calls => failed(helper_failure(&error)),
            cause = receive_replies => cause.unwrap_or_else(|error| failed(helper_failure(&error))),
            () = await_late_call => failed(format!("the token did not respond in {deadline:?}")),
            () = check_when_idle => failed("the token failed its check".into()),
        };
        self.sessions.close();
        cause
    }
}

pub(crate) fn too_many_calls() -> CallError {
    CallError::Failed("too many requests are waiting for the token".into())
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
    use futures_util::future::join_all;

    use super::*;

    /// A call that hangs in the token must fail those that wait for its session too.
    #[tokio::test(start_paused = true)]
    async fn a_token_that_hangs_fails_every_call_at_its_deadline() {
        let (mut node, _helper) = UnixStream::pair().unwrap();
        let (connection, queue) = Connection::new(1);
        let deadline = Duration::from_secs(3);
        let serving = connection.serve(queue, &mut node, deadline);
        let calling = join_all((0..WAITING_MAX + 2).map(|_| connection.call(Call::Check)));
        let started = Instant::now();
        let (reason, results) = tokio::join!(serving, calling);
        assert_eq!(reason.to_string(), "the token did not respond in 3s");
        assert!((deadline..2 * deadline).contains(&started.elapsed()));
        let (excess, queued) = results.split_last().unwrap();
        assert!(matches!(excess, Err(CallError::Failed(_))), "{excess:?}");
        assert!(queued.iter().all(|result| matches!(result, Err(CallError::TokenFailed(_)))));
    }

    /// Replies to the other calls keep the connection open, but not for ever.
    #[tokio::test(start_paused = true)]
    async fn a_call_that_hangs_among_others_ends_the_connection_later() {
        let (mut node, mut helper) = UnixStream::pair().unwrap();
        let (connection, queue) = Connection::new(2);
        let served = Mutex::new(0);
        let respond = async {
            let (mut reader, mut writer) = helper.split();
            loop {
                let (number, _): (u64, Request) = receive(&mut reader).await.unwrap();
                if number > 1 {
                    sleep(Duration::from_secs(1)).await;
                    send(&mut writer, &(number, Ok::<_, CallError>(Reply::Healthy))).await.unwrap();
                }
            }
        };
        let keep_calling = || async {
            while connection.call(Call::Check).await.is_ok() {
                *served.lock().unwrap() += 1;
            }
        };
        let serving = connection.serve(queue, &mut node, Duration::from_secs(3));
        let (cause, (), ()) = tokio::select! {
            ended = async { tokio::join!(serving, keep_calling(), keep_calling()) } => ended,
            never = respond => never,
        };
        assert_eq!(cause.to_string(), "the token did not respond in 3s");
        assert!(*served.lock().unwrap() > 10, "the other session must go on working");
    }
}
