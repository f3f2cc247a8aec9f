//! A busy leader tells a commit with its next entries.
//!
//! openraft sends each new commit index at once, in a request of its own if no entries wait. Between batches that
//! follow one another that doubles the requests, and no caller gains from it: the leader answers them.
//!
//! To leave such a request out is safe. openraft matches answers with requests by log id, so the answer to the
//! next one stands for both; that one was made later, and names the same commit or a newer one.

use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::time::timeout;

use crate::types::{Entry, TypeConfig};

type Request = AppendEntriesRequest<TypeConfig>;

/// So many bytes of commands in one request come from many callers.
const BUSY_BYTES: usize = 1 << 10;
const WAIT: Duration = Duration::from_millis(10);

pub(crate) fn commits(
    requests: impl Stream<Item = Request> + Unpin,
) -> impl Stream<Item = Request> {
    stream::unfold((requests.fuse(), false), |(mut requests, was_busy)| async move {
        let mut request = requests.next().await?;
        if was_busy
            && request.entries.is_empty()
            && let Ok(Some(next)) = timeout(WAIT, requests.next()).await
        {
            request = next;
        }
        let is_busy = request.entries.iter().map(bytes).sum::<usize>() >= BUSY_BYTES;
        Some((request, (requests, is_busy)))
    })
}

fn bytes(entry: &Entry) -> usize {
    if let EntryPayload::Normal(proposal) = &entry.payload { proposal.0.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Proposal, Vote, index_of, log_id};

    #[tokio::test]
    async fn only_a_commit_between_busy_requests_is_left_out() {
        let request = |(commit, bytes)| Request {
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
        let made = (0..).zip([0, 9, 0, BUSY_BYTES, 0, BUSY_BYTES, BUSY_BYTES, 0]).map(request);
        let sent = commits(stream::iter(made).chain(stream::pending()))
            .map(|it| index_of(it.leader_commit.as_ref()));
        assert_eq!(sent.take(7).collect::<Vec<_>>().await, [0, 1, 2, 3, 5, 6, 7]);
    }
}
