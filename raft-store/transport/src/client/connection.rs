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

use crate::client::dial::Dialed;
use crate::error::{CallError, Lost, NotSent, Refusal};
use crate::frame::{Frame, Kind, invalid};
use crate::link::{Reader, Writer};

/// The size limit for one batch of requests. If the connection breaks, requests still in the queue
/// are known to be unsent.
const BATCH_BYTES: usize = 256 << 10;
/// How long to keep reading after a write error, to collect responses that the peer sent before
/// closing.
const ANSWERS_WAIT: Duration = Duration::from_millis(100);

type Outcome = Result<Bytes, CallError>;

/// An outbound connection to a peer. Dropping it closes the connection.
#[derive(Debug)]
pub(crate) struct Connection {
    shared: Arc<Shared>,
    _closes: DropGuard,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// Wakes the writing task: the queue is no longer empty.
    queued: Notify,
    permits: Semaphore,
    closed: CancellationToken,
    frame_bytes_max: usize,
}

#[derive(Debug)]
struct State {
    open: bool,
    last_id: u64,
    queue: VecDeque<(u64, Bytes)>,
    waiting: HashMap<u64, Waiting>,
}

#[derive(Debug)]
struct Waiting {
    outcome: oneshot::Sender<Outcome>,
    /// The request has left the queue: the peer may have processed it.
    sent: bool,
}

impl Connection {
    pub(crate) fn start(dialed: Dialed, ping_interval: Duration) -> Self {
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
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
        self.shared.end(&Lost::Connection("closed by this node".into()));
        self.shared.closed.cancel();
    }

    pub(crate) async fn call(&self, request: Bytes, deadline: Instant) -> Outcome {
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
        let mut call = Outstanding { shared: &self.shared, id, over: false };
        let outcome = timeout_at(deadline, &mut receiver).await;
        call.over = true;
        match outcome {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err(Lost::Connection("the connection task stopped".into()).into()),
            Err(_) => match self.shared.withdraw(id) {
                Some(true) => Err(Lost::Deadline.into()),
                Some(false) => Err(NotSent::Deadline.into()),
                // The response arrived just as the deadline expired.
                None => receiver.try_recv().unwrap_or(Err(Lost::Deadline.into())),
            },
        }
    }
}

/// A guard that cancels a pending call if its future is dropped.
struct Outstanding<'a> {
    shared: &'a Shared,
    id: u64,
    over: bool,
}

impl Drop for Outstanding<'_> {
    fn drop(&mut self) {
        if !self.over {
            self.shared.withdraw(self.id);
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing under this lock panics")
    }

    fn enqueue(&self, request: Bytes, outcome: oneshot::Sender<Outcome>) -> Result<u64, NotSent> {
        let mut state = self.state();
        if !state.open {
            return Err(NotSent::Closed);
        }
        state.last_id += 1;
        let id = state.last_id;
        state.waiting.insert(id, Waiting { outcome, sent: false });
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
    fn withdraw(&self, id: u64) -> Option<bool> {
        let mut state = self.state();
        let sent = state.waiting.remove(&id)?.sent;
        if !sent {
            state.queue.retain(|(queued, _)| *queued != id);
        }
        Some(sent)
    }

    /// Moves queued requests into `batch` and marks them as sent. Returns whether there were any.
    fn take(&self, batch: &mut Vec<(u64, Bytes)>) -> bool {
        let mut state = self.state();
        let State { queue, waiting, .. } = &mut *state;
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

    fn settle(&self, id: u64, outcome: Outcome) {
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
        let untaken = state.waiting.extract_if(|id, call| !call.sent || *id > last);
        for (_, call) in untaken {
            let _ = call.outcome.send(Err(NotSent::Closed.into()));
        }
        self.permits.close();
    }

    fn end(&self, lost: &Lost) {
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

async fn run(shared: Arc<Shared>, reader: Reader, writer: Writer, ping_interval: Duration) {
    let mut reading = std::pin::pin!(read_answers(&shared, reader));
    let lost = tokio::select! {
        Err(error) = &mut reading => error,
        Err(error) = write_requests(&shared, writer, ping_interval) => {
            let last = timeout(ANSWERS_WAIT, reading).await;
            last.map_or(error, |Err(error)| error)
        }
        () = shared.closed.cancelled() => io::Error::other("closed by this node"),
    };
    shared.end(&Lost::Connection(lost.to_string()));
}

async fn read_answers(shared: &Shared, mut reader: Reader) -> io::Result<Infallible> {
    loop {
        let Some(Frame { id, kind, payload }) = reader.next().await? else {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the peer closed the connection",
            ));
        };
        match kind {
            Kind::Goodbye => shared.goodbye(id),
            Kind::Pong => {}
            Kind::Welcome
            | Kind::Request
            | Kind::Answer
            | Kind::Refusal
            | Kind::Failure
            | Kind::Ping
            | Kind::Header
            | Kind::Chunk
            | Kind::End => shared.settle(id, outcome(kind, payload)?),
        }
    }
}

async fn write_requests(
    shared: &Shared,
    mut writer: Writer,
    ping_interval: Duration,
) -> io::Result<Infallible> {
    let mut pings = interval_at(Instant::now() + ping_interval, ping_interval);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut batch = Vec::new();
    loop {
        tokio::select! {
            () = shared.queued.notified() => {}
            _ = pings.tick() => writer.put(0, Kind::Ping, &[]).await?,
        }
        // Yield so that other callers can queue their requests. Tokio runs this task right after
        // the first one, which would defeat batching.
        if shared.state().waiting.len() > 1 {
            tokio::task::yield_now().await;
        }
        while shared.take(&mut batch) {
            for (id, request) in batch.drain(..) {
                writer.put(id, Kind::Request, &request).await?;
            }
        }
        writer.flush().await?;
    }
}

/// Converts the final frame of a call into its result.
pub(crate) fn outcome(kind: Kind, payload: Bytes) -> io::Result<Outcome> {
    match kind {
        Kind::Answer => Ok(Ok(payload)),
        Kind::Refusal => {
            let refusal: Refusal = postcard::from_bytes(&payload)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            Ok(Err(refusal.into()))
        }
        Kind::Failure => Ok(Err(Lost::PeerFailed.into())),
        Kind::Welcome
        | Kind::Request
        | Kind::Ping
        | Kind::Pong
        | Kind::Goodbye
        | Kind::Header
        | Kind::Chunk
        | Kind::End => Err(invalid(&format!("unexpected {kind:?} frame"))),
    }
}
