//! Piggybacks commit index updates on the next `AppendEntries` RPC and coalesces them.
//!
//! openraft sends each new commit index immediately, in an empty RPC if no entries are waiting.
//! That doubles the RPC count, and the next entry must wait for the empty RPC's response. No request
//! waits for a follower to learn of a commit.
//!
//! Dropping such an RPC is safe. openraft matches responses by log ID, so the next response covers
//! both, and the next RPC carries the same or a newer commit index.
//!
//! Sending an older commit index is also safe, and lets the follower apply several batches at once,
//! which is cheaper. Heartbeats bypass this module and carry the newest commit index, so a read
//! barrier brings followers up to date.

use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep};

use crate::types::TypeConfig;

type Request = AppendEntriesRequest<TypeConfig>;

/// How long a commit index update waits for entries to piggyback on. While entries flow, the commit
/// index sent to a follower also advances at most once per this interval.
const COMMIT_DELAY: Duration = Duration::from_millis(10);

pub(crate) fn coalesce_commits(
    requests: impl Stream<Item = Request> + Unpin,
) -> impl Stream<Item = Request> {
    // After an RPC with entries, `last_sent` holds the commit index that it carried, and the time at
    // which that last advanced.
    // The timer is reused, because postponing one is cheap, and a new one would wake the runtime's thread.
    let timer = Box::pin(sleep(COMMIT_DELAY));
    stream::unfold(
        (requests.fuse(), timer, None),
        |(mut requests, mut timer, last_sent)| async move {
            let mut request = requests.next().await?;
            if last_sent.is_some() && request.entries.is_empty() {
                timer.as_mut().reset(Instant::now() + COMMIT_DELAY);
                if let Either::Left((Some(next), _)) = select(requests.next(), timer.as_mut()).await
                {
                    request = next;
                }
            }
            let has_entries = !request.entries.is_empty();
            let (commit, since) = last_sent
                .filter(|(_, since): &(_, Instant)| has_entries && since.elapsed() < COMMIT_DELAY)
                .unwrap_or_else(|| (request.leader_commit, Instant::now()));
            request.leader_commit = commit;
            Some((request, (requests, timer, has_entries.then_some((commit, since)))))
        },
    )
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::types::{Entry, Proposal, Vote, index_of, log_id};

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
                    payload: EntryPayload::Normal(Proposal(vec![0; bytes].into())),
                })
                .into_iter()
                .collect(),
        };
        let inputs = stream::iter((0..).zip(inputs).map(request)).chain(stream::pending());
        let send = async |request: Request| {
            tokio::time::advance(round_trip).await;
            index_of(request.leader_commit.as_ref())
        };
        coalesce_commits(inputs).then(send).take_until(sleep(COMMIT_DELAY * 20)).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_commit_between_requests_with_entries_is_left_out() {
        let inputs = [0, 0, 9, 0, 9, 9, 0];
        assert_eq!(sent_commit_indexes(&inputs, COMMIT_DELAY).await, [0, 1, 2, 4, 5, 6]);
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_advances_once_per_interval_and_the_last_one_is_sent() {
        let round_trip = COMMIT_DELAY * 2 / 5;
        assert_eq!(sent_commit_indexes(&[9; 7], round_trip).await, [0, 0, 0, 3, 3, 3, 6]);
        assert_eq!(sent_commit_indexes(&[9, 9, 0], round_trip).await, [0, 0, 2]);
    }
}
