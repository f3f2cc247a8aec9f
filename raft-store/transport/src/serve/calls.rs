//! Serves the concurrent calls on one connection until the peer disconnects or loses its
//! membership.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use super::outcome::{outcome, rejection_frame};
use crate::channel::PeerCaller;
use crate::error::PeerRejection;
use crate::frame::{FrameKind, invalid};
use crate::link::{Reader, Writer};
use crate::service::Service;
use crate::session::PeerSession;

/// The capacity of the response queue. A full queue applies backpressure to the connection.
const QUEUED_RESPONSES_MAX: usize = 1024;
/// Each frame from a non-member is delayed by this much, plus 1 µs per byte, to protect the threads
/// that also handle Raft heartbeats.
const NON_MEMBER_FRAME_DELAY: Duration = Duration::from_millis(2);

pub(super) struct CallHandler<'a> {
    pub(super) service: &'a Arc<dyn Service>,
    pub(super) session: Arc<PeerSession>,
    /// Tracks running calls, so that shutdown can wait for them.
    pub(super) tasks: &'a TaskTracker,
    pub(super) calls_max: usize,
    pub(super) drain_timeout: Duration,
}

struct ResponseFrame {
    id: u64,
    kind: FrameKind,
    payload: Bytes,
    /// Counts the call against the concurrency limit until its response is written.
    _permit: Option<OwnedSemaphorePermit>,
}

impl CallHandler<'_> {
    pub(super) async fn run(&self, reader: Reader, writer: Writer) -> io::Result<()> {
        let (replies, queue) = mpsc::channel(QUEUED_RESPONSES_MAX);
        let mut writing = std::pin::pin!(write_responses(writer, queue));
        tokio::select! {
            ended = self.read_requests(reader, replies) => ended?,
            error = &mut writing => return error,
            () = self.session.close.cancelled() => return Ok(()),
        }
        // Reading has stopped. Wait for the responses of the calls that are still running.
        tokio::select! {
            ended = timeout(self.drain_timeout, writing) => ended?,
            () = self.session.close.cancelled() => Ok(()),
        }
    }

    /// Reads requests and spawns a task for each. On shutdown or loss of membership, sends a
    /// `Goodbye` frame with the ID of the last accepted request.
    async fn read_requests(
        &self,
        mut reader: Reader,
        replies: mpsc::Sender<ResponseFrame>,
    ) -> io::Result<()> {
        let permits = Arc::new(Semaphore::new(self.calls_max));
        let mut last = 0;
        loop {
            let frame = match self.session.stop.run_until_cancelled(reader.next()).await {
                Some(frame) => frame?,
                None => break,
            };
            let Some(frame) = frame else {
                self.session.close.cancel();
                return Ok(());
            };
            let caller = self.session.caller();
            if let Some(PeerCaller::NonMember { .. }) = caller {
                sleep(NON_MEMBER_FRAME_DELAY + Duration::from_micros(frame.payload.len() as u64))
                    .await;
            }
            let reply = match (frame.kind, caller) {
                (_, None) => break,
                (FrameKind::Ping, Some(_)) => ResponseFrame::empty(frame.id, FrameKind::Pong),
                (FrameKind::Request, Some(caller)) => {
                    last = frame.id;
                    if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
                        let service = Arc::clone(self.service);
                        let session = Arc::clone(&self.session);
                        let replies = replies.clone();
                        let call = async move {
                            let channel = session.channel;
                            let call = async { service.call(caller, channel, frame.payload).await };
                            let (kind, payload) = outcome(call).await;
                            if session.caller().is_none() {
                                return session.close.cancel();
                            }
                            let id = frame.id;
                            let reply = ResponseFrame { id, kind, payload, _permit: Some(permit) };
                            // Sending fails only if the connection has closed, and then the
                            // response is not needed.
                            let _ = replies.send(reply).await;
                        };
                        match self.service.runtime(self.session.channel) {
                            Some(runtime) => self.tasks.spawn_on(call, runtime),
                            None => self.tasks.spawn(call),
                        };
                        continue;
                    }
                    let (kind, payload) = rejection_frame(&PeerRejection::Busy);
                    ResponseFrame { id: frame.id, kind, payload, _permit: None }
                }
                (kind, Some(_)) => {
                    return Err(invalid(&format!("unexpected {kind:?} frame from a client")));
                }
            };
            if replies.send(reply).await.is_err() {
                return Ok(());
            }
        }
        let _ = replies.send(ResponseFrame::empty(last, FrameKind::Goodbye)).await;
        Ok(())
    }
}

impl ResponseFrame {
    fn empty(id: u64, kind: FrameKind) -> Self {
        Self { id, kind, payload: Bytes::new(), _permit: None }
    }
}

/// Writes the queued responses in batches.
async fn write_responses(
    mut writer: Writer,
    mut queue: mpsc::Receiver<ResponseFrame>,
) -> io::Result<()> {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, QUEUED_RESPONSES_MAX).await > 0 {
        // If other calls are still running, yield so that their responses can share this write.
        // Each running call holds a clone of the queue's sender, and the request reader holds one
        // more. Without the yield, Tokio would run this task after every single call.
        if queue.sender_strong_count() > 1 {
            tokio::task::yield_now().await;
            batch.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(QUEUED_RESPONSES_MAX));
        }
        for reply in batch.drain(..) {
            writer.write_frame(reply.id, reply.kind, &reply.payload).await?;
        }
        writer.flush().await?;
    }
    writer.finish().await
}
