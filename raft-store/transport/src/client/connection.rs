//! The client side of a connection that multiplexes concurrent calls.
//!
//! One task writes the queued requests in batches. A request is marked as sent when it leaves the
//! queue, under the same lock that cancellation takes. [`CallError::NotSent`] is therefore returned
//! only for requests that the peer cannot have processed.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::client::dial::DialedConnection;
use crate::error::{CallError, NotSent, PeerRejection, ResponseLost};
use crate::frame::{Frame, FrameKind, invalid};
use crate::link::{Reader, Writer};

/// The maximum number of request bytes taken from the queue for one write. If the connection
/// breaks, those requests have an unknown outcome, while the ones still queued can safely be
/// retried.
const BATCH_BYTES: usize = 256 << 10;
/// How long to keep reading after a write error, to collect responses that the peer sent before
/// closing.
const RESPONSE_DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

type CallResult = Result<Bytes, CallError>;

/// An outbound connection to a peer. Dropping it closes the connection.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    shared: Arc<ConnectionShared>,
    _closes: DropGuard,
}

#[derive(Debug)]
struct ConnectionShared {
    state: Mutex<CallQueue>,
    /// Wakes the writing task: the queue is no longer empty.
    queued: Notify,
    permits: Semaphore,
    closed: CancellationToken,
    frame_bytes_max: usize,
}

#[derive(Debug)]
struct CallQueue {
    open: bool,
    last_id: u64,
    queue: VecDeque<(u64, Bytes)>,
    waiting: HashMap<u64, PendingCall>,
}

#[derive(Debug)]
struct PendingCall {
    outcome: oneshot::Sender<CallResult>,
    /// The request has left the queue: the peer may have processed it.
    sent: bool,
}

impl ClientConnection {
    pub(crate) fn start(dialed: DialedConnection, ping_interval: Duration) -> Self {
        let shared = Arc::new(ConnectionShared {
            state: Mutex::new(CallQueue {
                open: true,
                last_id: 0,
                queue: VecDeque::new(),
                waiting: HashMap::new(),
            }),
            queued: Notify::new(),
            permits: Semaphore::new(dialed.calls_max),
            closed: CancellationToken::new(),
            frame_bytes_max: dialed.frame_bytes_max,
        });
        let task = run(Arc::clone(&shared), dialed.reader, dialed.writer, ping_interval);
        tokio::spawn(task);
        let closes = shared.closed.clone().drop_guard();
        Self { shared, _closes: closes }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.shared.state().open
    }

    /// Closes the connection now. Waiting calls fail at once.
    pub(crate) fn close(&self) {
        self.shared.fail_all(&ResponseLost::Connection("closed by this node".into()));
        self.shared.closed.cancel();
    }

    pub(crate) async fn call(&self, request: Bytes, deadline: Instant) -> CallResult {
        let max = self.shared.frame_bytes_max;
        if request.len() > max {
            return Err(NotSent::TooLarge { bytes: request.len(), max }.into());
        }
        let _permit = match timeout_at(deadline, self.shared.permits.acquire()).await {
            Ok(Ok(permit)) => permit,
            Ok(Err(_)) => return Err(NotSent::Closed.into()),
            Err(_) => return Err(NotSent::Deadline.into()),
        };
        let (sender, mut receiver) = oneshot::channel();
        let id = self.shared.enqueue(request, sender)?;
        let mut call = CancelOnDrop { shared: &self.shared, id, finished: false };
        let outcome = timeout_at(deadline, &mut receiver).await;
        call.finished = true;
        match outcome {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => {
                Err(ResponseLost::Connection("the connection task stopped".into()).into())
            }
            Err(_) => match self.shared.cancel(id) {
                Some(true) => Err(ResponseLost::Deadline.into()),
                Some(false) => Err(NotSent::Deadline.into()),
                // The response arrived just as the deadline expired.
                None => receiver.try_recv().unwrap_or(Err(ResponseLost::Deadline.into())),
            },
        }
    }
}

/// A guard that cancels a pending call if its future is dropped.
struct CancelOnDrop<'a> {
    shared: &'a ConnectionShared,
    id: u64,
    finished: bool,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if !self.finished {
            self.shared.cancel(self.id);
        }
    }
}

impl ConnectionShared {
    fn state(&self) -> MutexGuard<'_, CallQueue> {
        self.state.lock().expect("nothing under this lock panics")
    }

    fn enqueue(
        &self,
        request: Bytes,
        outcome: oneshot::Sender<CallResult>,
    ) -> Result<u64, NotSent> {
        let mut state = self.state();
        if !state.open {
            return Err(NotSent::Closed);
        }
        state.last_id += 1;
        let id = state.last_id;
        state.waiting.insert(id, PendingCall { outcome, sent: false });
        state.queue.push_back((id, request));
        let first = state.queue.len() == 1;
        drop(state);
        if first {
            self.queued.notify_one();
        }
        Ok(id)
    }

    /// Cancels a pending call. Returns whether the request had been sent, or `None` if the call has
    /// already completed.
    fn cancel(&self, id: u64) -> Option<bool> {
        let mut state = self.state();
        let sent = state.waiting.remove(&id)?.sent;
        if !sent {
            state.queue.retain(|(queued, _)| *queued != id);
        }
        Some(sent)
    }

    /// Moves queued requests into `batch` and marks them as sent. Returns whether there were any.
    fn take_batch(&self, batch: &mut Vec<(u64, Bytes)>) -> bool {
        let mut state = self.state();
        let CallQueue { queue, waiting, .. } = &mut *state;
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some((id, request)) = queue.pop_front()
        {
            if let Some(call) = waiting.get_mut(&id) {
                call.sent = true;
                bytes += request.len();
                batch.push((id, request));
            }
        }
        !batch.is_empty()
    }

    fn complete(&self, id: u64, outcome: CallResult) {
        let call = self.state().waiting.remove(&id);
        if let Some(call) = call {
            // Sending fails only if the caller has stopped waiting for the response.
            let _ = call.outcome.send(outcome);
        }
    }

    /// Handles the server's graceful shutdown frame. Requests with an ID above `last` were not
    /// processed, so they fail as not sent.
    fn goodbye(&self, last: u64) {
        let mut state = self.state();
        state.open = false;
        state.queue.clear();
        let unprocessed = state.waiting.extract_if(|id, call| !call.sent || *id > last);
        for (_, call) in unprocessed {
            let _ = call.outcome.send(Err(NotSent::Closed.into()));
        }
        self.permits.close();
    }

    fn fail_all(&self, lost: &ResponseLost) {
        let mut state = self.state();
        state.open = false;
        state.queue.clear();
        for (_, call) in state.waiting.drain() {
            let error = if call.sent { lost.clone().into() } else { NotSent::Closed.into() };
            let _ = call.outcome.send(Err(error));
        }
        self.permits.close();
    }
}

async fn run(
    shared: Arc<ConnectionShared>,
    reader: Reader,
    writer: Writer,
    ping_interval: Duration,
) {
    let mut reading = std::pin::pin!(read_responses(&shared, reader));
    let lost = tokio::select! {
        Err(error) = &mut reading => error,
        Err(error) = write_requests(&shared, writer, ping_interval) => {
            let last = timeout(RESPONSE_DRAIN_TIMEOUT, reading).await;
            last.map_or(error, |Err(error)| error)
        }
        () = shared.closed.cancelled() => io::Error::other("closed by this node"),
    };
    shared.fail_all(&ResponseLost::Connection(lost.to_string()));
}

async fn read_responses(shared: &ConnectionShared, mut reader: Reader) -> io::Result<Infallible> {
    loop {
        let Some(Frame { id, kind, payload }) = reader.next().await? else {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the peer closed the connection",
            ));
        };
        match kind {
            FrameKind::Goodbye => shared.goodbye(id),
            FrameKind::Pong => {}
            FrameKind::Welcome
            | FrameKind::Request
            | FrameKind::Response
            | FrameKind::Rejection
            | FrameKind::Failure
            | FrameKind::Ping
            | FrameKind::Header
            | FrameKind::Chunk
            | FrameKind::End => shared.complete(id, outcome(kind, payload)?),
        }
    }
}

async fn write_requests(
    shared: &ConnectionShared,
    mut writer: Writer,
    ping_interval: Duration,
) -> io::Result<Infallible> {
    let mut pings = interval_at(Instant::now() + ping_interval, ping_interval);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut batch = Vec::new();
    loop {
        tokio::select! {
            () = shared.queued.notified() => {}
            _ = pings.tick() => writer.write_frame(0, FrameKind::Ping, &[]).await?,
        }
        // Yield so that other callers can add their requests to this batch. Tokio runs this writer
        // task as soon as the first request is queued, so each write would otherwise carry only
        // one.
        if shared.state().waiting.len() > 1 {
            tokio::task::yield_now().await;
        }
        while shared.take_batch(&mut batch) {
            for (id, request) in batch.drain(..) {
                writer.write_frame(id, FrameKind::Request, &request).await?;
            }
        }
        writer.flush().await?;
    }
}

/// Converts the final frame of a call into its result.
pub(crate) fn outcome(kind: FrameKind, payload: Bytes) -> io::Result<CallResult> {
    match kind {
        FrameKind::Response => Ok(Ok(payload)),
        FrameKind::Rejection => {
            let rejection: PeerRejection = postcard::from_bytes(&payload)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            Ok(Err(rejection.into()))
        }
        FrameKind::Failure => Ok(Err(ResponseLost::PeerFailed.into())),
        FrameKind::Welcome
        | FrameKind::Request
        | FrameKind::Ping
        | FrameKind::Pong
        | FrameKind::Goodbye
        | FrameKind::Header
        | FrameKind::Chunk
        | FrameKind::End => Err(invalid(&format!("unexpected {kind:?} frame"))),
    }
}
