//! Under load, piggybacks commit index updates on the next `AppendEntries` RPC and coalesces them.
//!
//! openraft sends each new commit index immediately, in an empty RPC if no entries are waiting.
//! With back-to-back batches this doubles the RPC count. Clients gain nothing, because the leader
//! responds to them.
//!
//! Dropping such an RPC is safe. openraft matches responses by log ID, so the next response covers
//! both, and the next RPC carries the same or a newer commit index.
//!
//! Sending an older commit index is also safe, and lets the follower apply several batches at once,
//! which is cheaper. Heartbeats bypass this module and carry the newest commit index, so a read
//! barrier brings followers up to date.

use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout};

use crate::types::{Entry, TypeConfig};

type Request = AppendEntriesRequest<TypeConfig>;

/// An RPC with at least this many command bytes indicates that the leader is under load.
const BUSY_BYTES: usize = 1 << 10;
/// How long a commit index update waits for entries to piggyback on.
const PIGGYBACK_WAIT: Duration = Duration::from_millis(10);
/// Under load, the commit index sent to a follower advances at most once per this interval.
const COMMIT_UPDATE_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn coalesce_commits(
    requests: impl Stream<Item = Request> + Unpin,
) -> impl Stream<Item = Request> {
    // Under load, `last_sent` holds the commit index that is being sent to the follower, and the
    // time at which it last advanced.
    stream::unfold((requests.fuse(), None), |(mut requests, last_sent)| async move {
        let mut request = requests.next().await?;
        if last_sent.is_some()
            && request.entries.is_empty()
            && let Ok(Some(next)) = timeout(PIGGYBACK_WAIT, requests.next()).await
        {
            request = next;
        }
        let is_busy = request.entries.iter().map(payload_bytes).sum::<usize>() >= BUSY_BYTES;
        let (commit, since) = last_sent
            .filter(|(_, since): &(_, Instant)| is_busy && since.elapsed() < COMMIT_UPDATE_INTERVAL)
            .unwrap_or_else(|| (request.leader_commit, Instant::now()));
        request.leader_commit = commit;
        Some((request, (requests, is_busy.then_some((commit, since)))))
    })
}

fn payload_bytes(entry: &Entry) -> usize {
    if let EntryPayload::Normal(proposal) = &entry.payload { proposal.0.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Proposal, Vote, index_of, log_id};

    /// Feeds in one request per payload size, where request `n` has commit index `n`. Returns the
    /// commit indexes actually sent.
    async fn sent_commit_indexes(inputs: &[usize], round_trip: Duration) -> Vec<u64> {
        let request = |(commit, &bytes)| Request {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            leader_commit: Some(log_id(1, commit)),
            entries: (bytes > 0)
                .then(|| Entry {
                    log_id: log_id(1, commit + 1),
                    payload: EntryPayload::Normal(Proposal(vec![0; bytes])),
                })
                .into_iter()
                .collect(),
        };
        let inputs = stream::iter((0..).zip(inputs).map(request)).chain(stream::pending());
        let send = async |request: Request| {
            tokio::time::advance(round_trip).await;
            index_of(request.leader_commit.as_ref())
        };
        coalesce_commits(inputs)
            .then(send)
            .take_until(tokio::time::sleep(COMMIT_UPDATE_INTERVAL * 9))
            .collect()
            .await
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_commit_between_busy_requests_is_left_out() {
        let inputs = [0, 9, 0, BUSY_BYTES, 0, BUSY_BYTES, BUSY_BYTES, 0];
        assert_eq!(
            sent_commit_indexes(&inputs, COMMIT_UPDATE_INTERVAL).await,
            [0, 1, 2, 3, 5, 6, 7]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_coalesced_only_under_load() {
        let (busy, round_trip) = (BUSY_BYTES, COMMIT_UPDATE_INTERVAL * 2 / 5);
        assert_eq!(sent_commit_indexes(&[busy; 7], round_trip).await, [0, 0, 0, 3, 3, 3, 6]);
        assert_eq!(
            sent_commit_indexes(&[busy, busy, 9, busy, busy, 0], round_trip).await,
            [0, 0, 2, 3, 3, 5]
        );
    }
}
