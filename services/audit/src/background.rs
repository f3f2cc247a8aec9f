//! The audit service's background tasks, and its handler for requests from other members.

use std::sync::Arc;
use std::time::Duration;

use model::Tally;
use model_types::NodeId;
use pipeline::Error;
use tokio::time::{Instant, sleep};
use transport::{BoxFuture, Refusal};

use crate::checkpoints::Sealing;
use crate::peer_protocol::{Message, Reply};
use crate::request_counts::Unsent;
use crate::retention::Watching;
use crate::service::{Ledger, soon};
use crate::sinks::Delivering;
use crate::summary::Summary;

const OFTEN: Duration = Duration::from_millis(100);
const SELDOM: Duration = Duration::from_secs(1);

type Warn = Box<dyn Fn(Option<&str>) + Send + Sync>;

impl Ledger {
    /// Runs the background tasks until the future is dropped. Calls `warn` every second with the
    /// current warning for operators, if any.
    pub fn keep(self, warn: Warn) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            while !(self.local.is_audited()
                || (self.local.is_leader()
                    && self.system.ensure_audit_log(soon()).await == Ok(true)))
            {
                sleep(OFTEN).await;
            }
            let tags = async {
                while self.open_tag_key().await != Ok(true) {
                    sleep(OFTEN).await;
                }
            };
            let checkpoints = async {
                let mut sealing = Sealing::default();
                loop {
                    rest(self.seal(&mut sealing).await, OFTEN).await;
                }
            };
            let cosignatures = async {
                let mut last = Instant::now();
                loop {
                    rest(self.gather_cosignatures(&mut last).await, OFTEN).await;
                }
            };
            let copies = async {
                loop {
                    sleep(if self.back_fill().await == Ok(false) { 2 * OFTEN } else { 2 * SELDOM })
                        .await;
                }
            };
            let room = async {
                let mut watching = Watching::default();
                loop {
                    rest(self.watch_room(&mut watching).await.map(&warn), Duration::ZERO).await;
                    rest(self.gather_reports().await, Duration::ZERO).await;
                    rest(self.prune_due().await, SELDOM).await;
                }
            };
            let counts = async {
                let mut unsent = Unsent::default();
                loop {
                    rest(self.send_counts(&mut unsent).await, SELDOM).await;
                }
            };
            let delivering = Delivering::default();
            let positions = async {
                loop {
                    rest(self.save_positions(&delivering).await, SELDOM).await;
                }
            };
            let outside = async {
                tokio::join!(self.keep_sinks(&delivering), positions, self.keep_witnesses())
            };
            tokio::join!(
                tags,
                checkpoints,
                cosignatures,
                copies,
                room,
                counts,
                self.summarise(),
                outside
            );
        })
    }

    /// Builds segment search indexes in the background. It stays close to the end of the log,
    /// because leaves that are still in memory need not be read from disk and verified.
    async fn summarise(&self) {
        let mut next = 0;
        loop {
            let shared = Arc::clone(&self.shared);
            let made = self.with_files(move |files| {
                let (kept, segment) =
                    (files.kept(), files.segment_of(next.max(files.kept().start)));
                let end = Some(segment.end.min(kept.end)).filter(|end| *end > next);
                // Ignore errors: if a segment has missing leaves, the first search that needs its
                // index builds it.
                Ok(end.inspect(|end| drop(Summary::of(files, end - 1, &shared.newest))))
            });
            let made = made.await.ok().flatten();
            next = made.unwrap_or(next);
            sleep(if made.is_some() { OFTEN } else { SELDOM }).await;
        }
    }

    /// Handles an audit request from another member. `request` is the message without its prefix
    /// byte.
    pub fn answer<'a>(
        &'a self,
        from: NodeId,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, Refusal>> {
        Box::pin(async move {
            let reply =
                match trust::decode(request).map_err(|why| Refusal::Invalid(why.to_string()))? {
                    Message::Report => self.report().await.map(Reply::Report),
                    Message::Leaves(range) => self.part(range).await,
                    Message::Cosign { index } if self.local.leader() == Some(from) => {
                        self.cosign(index).await
                    }
                    Message::Cosign { .. } => Err(Error::Forbidden),
                    Message::Hurry { cosigned } => {
                        self.hurry(cosigned);
                        Ok(Reply::Done)
                    }
                    Message::Tally(tally) => {
                        self.tally(Tally { node: from, ..tally }).await.map(|()| Reply::Done)
                    }
                    Message::Written(moves) => {
                        self.save_written(from, moves).await.map(|()| Reply::Done)
                    }
                    Message::HurryWitnesses => self.hurry_witnesses().map(|()| Reply::Done),
                };
            reply
                .map(|reply| trust::encode(&reply))
                .map_err(|why| Refusal::Unavailable(why.to_string()))
        })
    }
}

/// Logs a failed step and then sleeps. Debug level is enough, because persistent failures appear in
/// the audit status.
async fn rest(step: Result<(), Error>, pause: Duration) {
    if let Err(error) = step {
        tracing::debug!(%error, "an audit background task failed and will be retried");
    }
    sleep(pause).await;
}
