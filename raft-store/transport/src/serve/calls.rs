//! Answers the calls of one connection, many at a time, until the peer leaves or may no longer
//! call.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use super::outcome::{outcome, refusal};
use crate::error::Refusal;
use crate::frame::{Kind, invalid};
use crate::lane::Caller;
use crate::link::{Reader, Writer};
use crate::service::Service;
use crate::session::Session;

/// Answers that wait to be written. When there are more, the connection is not read.
const ANSWERS_MAX: usize = 1024;
/// A stranger's frame waits for so long, and a microsecond for each byte: it is read on the threads
/// that answer heartbeats.
const STRANGER_FRAME: Duration = Duration::from_millis(2);

pub(super) struct CallHandler<'a> {
    pub(super) service: &'a Arc<dyn Service>,
    pub(super) session: Arc<Session>,
    /// Running calls are tracked here, so that a stop can wait for them.
    pub(super) tasks: &'a TaskTracker,
    pub(super) calls_max: usize,
    pub(super) drain_timeout: Duration,
}

struct Reply {
    id: u64,
    kind: Kind,
    payload: Bytes,
    /// Counts the call until its answer is written.
    _permit: Option<OwnedSemaphorePermit>,
}

impl CallHandler<'_> {
    pub(super) async fn run(&self, reader: Reader, writer: Writer) -> io::Result<()> {
        let (replies, queue) = mpsc::channel(ANSWERS_MAX);
        let mut answering = std::pin::pin!(write_answers(writer, queue));
        tokio::select! {
            ended = self.read_requests(reader, replies) => ended?,
            broken = &mut answering => return broken,
            () = self.session.cut.cancelled() => return Ok(()),
        }
        // Nothing more is read. The queue closes when the last running call has been answered.
        tokio::select! {
            ended = timeout(self.drain_timeout, answering) => ended?,
            () = self.session.cut.cancelled() => Ok(()),
        }
    }

    /// Reads requests and starts them. When it stops reading, it sends a goodbye with the last
    /// request that it took.
    async fn read_requests(
        &self,
        mut reader: Reader,
        replies: mpsc::Sender<Reply>,
    ) -> io::Result<()> {
        let permits = Arc::new(Semaphore::new(self.calls_max));
        let mut last = 0;
        loop {
            let frame = match self.session.stop.run_until_cancelled(reader.next()).await {
                Some(frame) => frame?,
                None => break,
            };
            let Some(frame) = frame else {
                self.session.cut.cancel();
                return Ok(());
            };
            let caller = self.session.caller();
            if let Some(Caller::Stranger { .. }) = caller {
                sleep(STRANGER_FRAME + Duration::from_micros(frame.payload.len() as u64)).await;
            }
            let reply = match (frame.kind, caller) {
                (_, None) => break,
                (Kind::Ping, Some(_)) => Reply::bare(frame.id, Kind::Pong),
                (Kind::Request, Some(caller)) => {
                    last = frame.id;
                    if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
                        let (service, session) =
                            (Arc::clone(self.service), Arc::clone(&self.session));
                        let replies = replies.clone();
                        self.tasks.spawn(async move {
                            let lane = session.lane;
                            let call = async { service.call(caller, lane, frame.payload).await };
                            let (kind, payload) = outcome(call).await;
                            if session.caller().is_none() {
                                return session.cut.cancel();
                            }
                            let id = frame.id;
                            let reply = Reply { id, kind, payload, _permit: Some(permit) };
                            // If the peer is gone, nobody needs the answer.
                            let _ = replies.send(reply).await;
                        });
                        continue;
                    }
                    let (kind, payload) = refusal(&Refusal::Busy);
                    Reply { id: frame.id, kind, payload, _permit: None }
                }
                (kind, Some(_)) => return Err(invalid(&format!("a {kind:?} from a caller"))),
            };
            if replies.send(reply).await.is_err() {
                return Ok(());
            }
        }
        let _ = replies.send(Reply::bare(last, Kind::Goodbye)).await;
        Ok(())
    }
}

impl Reply {
    fn bare(id: u64, kind: Kind) -> Self {
        Self { id, kind, payload: Bytes::new(), _permit: None }
    }
}

/// Writes answers, each time as many as have gathered.
async fn write_answers(mut writer: Writer, mut queue: mpsc::Receiver<Reply>) -> io::Result<()> {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, ANSWERS_MAX).await > 0 {
        // Tokio runs this task right after the first call that ends, so each answer would be written alone. The
        // reader has a sender, and so has each call that still runs.
        if queue.sender_strong_count() > 1 {
            tokio::task::yield_now().await;
            batch.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(ANSWERS_MAX));
        }
        for reply in batch.drain(..) {
            writer.put(reply.id, reply.kind, &reply.payload).await?;
        }
        writer.flush().await?;
    }
    writer.finish().await
}
