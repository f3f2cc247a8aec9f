//! A busy leader tells a commit with its next entries, and several commits at once.
//!
//! openraft sends each new commit index at once, in a request of its own if no entries wait. Between batches that
//! follow one another that doubles the requests, and no caller gains from it: the leader answers them.
//!
//! To leave such a request out is safe. openraft matches answers with requests by log id, so the answer to the
//! next one stands for both; that one was made later, and names the same commit or a newer one.
//!
//! To name an older commit is safe too. The follower then applies several batches in one go, which costs it less.
//! Heartbeats do not pass here and name the newest commit, so a read barrier brings a follower up to date.

use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout};

use crate::types::{Entry, TypeConfig};

type Request = AppendEntriesRequest<TypeConfig>;

/// So many bytes of commands in one request come from many callers.
const BUSY_BYTES: usize = 1 << 10;
/// For the entries that a commit can go with.
const WAIT: Duration = Duration::from_millis(10);
/// For so long busy requests name the same commit.
const SAME_COMMIT: Duration = Duration::from_millis(100);

pub(crate) fn commits(
    requests: impl Stream<Item = Request> + Unpin,
) -> impl Stream<Item = Request> {
    // While requests are busy: the commit that they name, and since when.
    stream::unfold((requests.fuse(), None), |(mut requests, named)| async move {
        let mut request = requests.next().await?;
        if named.is_some()
            && request.entries.is_empty()
            && let Ok(Some(next)) = timeout(WAIT, requests.next()).await
        {
            request = next;
        }
        let is_busy = request.entries.iter().map(bytes).sum::<usize>() >= BUSY_BYTES;
        let (commit, since) = named
            .filter(|(_, since): &(_, Instant)| is_busy && since.elapsed() < SAME_COMMIT)
            .unwrap_or_else(|| (request.leader_commit, Instant::now()));
        request.leader_commit = commit;
        Some((request, (requests, is_busy.then_some((commit, since)))))
    })
}

fn bytes(entry: &Entry) -> usize {
    if let EntryPayload::Normal(proposal) = &entry.payload { proposal.0.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Proposal, Vote, index_of, log_id};

    /// Request `n` is made with commit `n` and so many bytes. Returns the commits of those that are sent.
    async fn sent(made: &[usize], round_trip: Duration) -> Vec<u64> {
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
        let made = stream::iter((0..).zip(made).map(request)).chain(stream::pending());
        let send = async |request: Request| {
            tokio::time::advance(round_trip).await;
            index_of(request.leader_commit.as_ref())
        };
        commits(made).then(send).take_until(tokio::time::sleep(SAME_COMMIT * 9)).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_commit_between_busy_requests_is_left_out() {
        let made = [0, 9, 0, BUSY_BYTES, 0, BUSY_BYTES, BUSY_BYTES, 0];
        assert_eq!(sent(&made, SAME_COMMIT).await, [0, 1, 2, 3, 5, 6, 7]);
    }

    #[tokio::test(start_paused = true)]
    async fn busy_requests_name_one_commit_for_a_while_and_others_the_newest() {
        let (busy, round_trip) = (BUSY_BYTES, SAME_COMMIT * 2 / 5);
        assert_eq!(sent(&[busy; 7], round_trip).await, [0, 0, 0, 3, 3, 3, 6]);
        assert_eq!(sent(&[busy, busy, 9, busy, busy, 0], round_trip).await, [0, 0, 2, 3, 3, 5]);
    }
}
