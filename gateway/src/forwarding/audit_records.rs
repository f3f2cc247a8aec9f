//! Carries audit records from a follower to the leader, and the verdicts back. Followers do this
//! for the operations that they compute themselves when the `serve_on` setting is `any`.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::{AuditedOperation, ReadSet};
use model_types::NodeId;
use pipeline::{
    AuditRecord, FollowerRecords, REMOTE_COMMIT_TIMEOUT, RemoteCommitter, RemoteVerdict,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use crate::forwarding::encoding::{DecodeError, Decoder, encode, encode_with, expected};
use crate::forwarding::forwarder::{ForwardError, ForwardFormat, Forwarder};
use crate::metadata::{Credential, RequestMetadata};
use crate::node::Node;

/// The first byte of a message with audit records on the forwarding channel between nodes.
pub const AUDIT_RECORDS_PREFIX: u8 = 6;

/// The byte after the list of [`RecordGroup`]s in a message. A leader of release 0.5 declines
/// records without it.
const GUARDS_VERSION: u8 = 1;

/// While this many messages await their verdicts, the next one collects records. The leader's cost
/// for a message is that of many records.
const MESSAGES_IN_FLIGHT: usize = 2;
/// How long a message collects records at most. Without this limit, each record would wait for part
/// of another round trip to a distant leader.
const COLLECTION_TIME_MAX: Duration = Duration::from_millis(2);

/// The records of one caller that share a read set. A message is a list of groups, and its response
/// has one verdict for each entry, in order.
///
/// In the message, `entries` is empty, and the entries of all groups follow at the end in the log's
/// encoding. That has no field names, so the leader decodes it much faster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordGroup {
    credential: Credential,
    source: Option<IpAddr>,
    read_set: Arc<ReadSet>,
    entries: Vec<AuditedOperation>,
}

struct QueuedRecord {
    credential: Credential,
    source: Option<IpAddr>,
    record: AuditRecord,
    reply: oneshot::Sender<RemoteVerdict>,
}

/// Sends a follower's audit records to the leader. The busier the follower is, the more records
/// share a message.
pub(crate) struct RecordSender {
    forwarder: Arc<dyn Forwarder>,
    /// The records for each leader. A task is about to send every list in this map.
    queues: Mutex<BTreeMap<NodeId, Vec<QueuedRecord>>>,
    in_flight: Semaphore,
}

/// One request's access to the [`RecordSender`].
struct RequestCommitter {
    sender: Arc<RecordSender>,
    leader: NodeId,
    credential: Credential,
    source: Option<IpAddr>,
}

impl RecordSender {
    pub(crate) fn new(forwarder: Arc<dyn Forwarder>) -> Self {
        Self { forwarder, queues: Mutex::default(), in_flight: Semaphore::new(MESSAGES_IN_FLIGHT) }
    }

    /// Returns the handle through which `request` has its record committed by `leader`.
    pub(crate) fn committer(
        self: &Arc<Self>,
        leader: NodeId,
        request: &RequestMetadata,
    ) -> Arc<dyn RemoteCommitter> {
        let credential = request.credential.clone();
        let source = request.source;
        Arc::new(RequestCommitter { sender: Arc::clone(self), leader, credential, source })
    }

    fn enqueue(self: &Arc<Self>, leader: NodeId, queued: QueuedRecord) {
        let mut queues = self.queues();
        let queue = queues.entry(leader).or_default();
        queue.push(queued);
        let is_first = queue.len() == 1;
        drop(queues);
        if is_first {
            tokio::spawn(Arc::clone(self).send_queue(leader));
        }
    }

    async fn send_queue(self: Arc<Self>, leader: NodeId) {
        let _in_flight = timeout(COLLECTION_TIME_MAX, self.in_flight.acquire()).await;
        // Let the requests that can run now add their records first. On an idle node there are none.
        tokio::task::yield_now().await;
        let queued = self.queues().remove(&leader).unwrap_or_default();
        let (mut groups, replies) = group_records(queued);
        if groups.is_empty() {
            return;
        }
        let entries = groups.iter_mut().map(|group| std::mem::take(&mut group.entries));
        let entries = trust::encode(&entries.collect::<Vec<_>>());
        let message = encode_with(&|encoder| {
            encoder.write(&groups);
            encoder.write(&GUARDS_VERSION);
            encoder.binary(&entries);
        });
        let deadline = Instant::now() + REMOTE_COMMIT_TIMEOUT;
        let format = ForwardFormat::AuditRecords;
        let sent = self.forwarder.forward(leader, format, Bytes::from_owner(message), deadline);
        let verdicts: Vec<RemoteVerdict> = match sent.await {
            Ok(response) => Decoder::new(&response).read().unwrap_or_default(),
            Err(ForwardError::NotSent) => {
                vec![RemoteVerdict::Declined; replies.len()]
            }
            Err(ForwardError::Unknown) => Vec::new(),
        };
        // A request that gets no verdict here sees its channel close, which means `Unknown`.
        if verdicts.len() == replies.len() {
            for (reply, verdict) in replies.into_iter().zip(verdicts) {
                let _ = reply.send(verdict);
            }
        }
    }

    fn queues(&self) -> MutexGuard<'_, BTreeMap<NodeId, Vec<QueuedRecord>>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Groups the records whose requests still wait, so that the leader authenticates each caller once.
/// Returns the reply channels in the order of the groups' entries.
fn group_records(
    mut queued: Vec<QueuedRecord>,
) -> (Vec<RecordGroup>, Vec<oneshot::Sender<RemoteVerdict>>) {
    queued.retain(|it| !it.reply.is_closed());
    queued.sort_by(|a, b| (&a.record.read_set, a.source).cmp(&(&b.record.read_set, b.source)));
    let mut groups = Vec::<RecordGroup>::new();
    let mut replies = Vec::with_capacity(queued.len());
    for QueuedRecord { credential, source, record: AuditRecord { read_set, entry }, reply } in
        queued
    {
        let is_same = |group: &&mut RecordGroup| {
            group.read_set == read_set && group.source == source && group.credential == credential
        };
        match groups.last_mut().filter(is_same) {
            Some(group) => group.entries.push(entry),
            None => groups.push(RecordGroup { credential, source, read_set, entries: vec![entry] }),
        }
        replies.push(reply);
    }
    (groups, replies)
}

impl RemoteCommitter for RequestCommitter {
    fn commit(&self, record: AuditRecord) -> Pin<Box<dyn Future<Output = RemoteVerdict> + Send>> {
        let (reply, verdict) = oneshot::channel();
        let credential = self.credential.clone();
        let source = self.source;
        let queued = QueuedRecord { credential, source, record, reply };
        self.sender.enqueue(self.leader, queued);
        Box::pin(async { verdict.await.unwrap_or(RemoteVerdict::Unknown) })
    }
}

impl fmt::Debug for RequestCommitter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestCommitter").field("leader", &self.leader).finish_non_exhaustive()
    }
}

/// Commits the audit records that the member `from` sent, and returns the encoded verdicts.
///
/// `payload` is the message after [`AUDIT_RECORDS_PREFIX`]. It contains credentials, so its buffer
/// should be zeroized on drop. If it cannot be decoded, nothing is committed.
pub async fn serve_audit_records<N: Node>(
    node: &N,
    from: NodeId,
    payload: Bytes,
) -> Result<Bytes, DecodeError> {
    let mut message = Decoder::new(&payload);
    let groups: Vec<RecordGroup> = message.read()?;
    let _guards_version: u8 = message.read()?;
    let entries: Vec<Vec<AuditedOperation>> =
        trust::decode(message.binary()?).map_err(|_| expected("audit records"))?;
    if !node.is_migrated() {
        let count = entries.iter().map(Vec::len).sum();
        return Ok(Bytes::from_owner(encode(&vec![RemoteVerdict::Declined; count])));
    }
    let groups = groups.into_iter().zip(entries).map(|(group, entries)| FollowerRecords {
        credential: group.credential.to_verifiable(),
        source: group.source,
        read_set: Arc::unwrap_or_clone(group.read_set),
        entries,
    });
    Ok(Bytes::from_owner(encode(&node.commit_for_follower(from, groups.collect()).await)))
}
