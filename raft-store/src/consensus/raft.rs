//! Configures openraft, and provides helpers to read and advance the current term.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::VoteRequest;
use openraft::{LinearizerOption, SnapshotPolicy};

use crate::config::Config;
use crate::error::OpenError;
use crate::state::StateMachine;
use crate::types::{TypeConfig, Vote, log_id};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

pub(crate) fn raft_config(config: &Config) -> Result<openraft::Config, OpenError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let heartbeat = config.heartbeat.max(config.election_min * 19 / 20);
    // Nodes of release 0.5 shorten the leader's lease by one tick of their election timer. Use the
    // same lease, because an early election assumes that it ends at the same time on all voters.
    let tick = (heartbeat / 5).min(config.election_max.saturating_sub(config.election_min) / 4);
    openraft::Config {
        cluster_name: config.cluster.to_string(),
        // In effect this is the heartbeat response timeout. The `heartbeats` module triggers all
        // heartbeats, so openraft sends none by itself.
        heartbeat_interval: millis(heartbeat),
        enable_heartbeat: false,
        enable_tick: false,
        // Do not let openraft skip heartbeats, because followers treat a silent leader as
        // unreachable.
        heartbeat_min_interval: Some(0),
        election_timeout_min: millis(config.election_min),
        // openraft also uses the maximum election timeout as the leader's lease.
        election_timeout_max: millis(config.election_max).saturating_sub(millis(tick)),
        enable_pre_vote: Some(true),
        // Otherwise a restarted leader campaigns at once and without a pre-vote, even if it cannot
        // serve requests yet.
        enable_leader_restore: Some(false),
        // The entry limit can be high, because `LogStore` also limits each RPC by size.
        max_payload_entries: 1024,
        // Disable openraft's automatic snapshots. The `housekeeping` module decides when to build a
        // snapshot and purge the log, based on sizes in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        backoff: Some("20ms 40ms 80ms ...500ms".into()),
        ..openraft::Config::default()
    }
    .validate()
    .map_err(|error| OpenError::Config(error.to_string()))
}

pub(crate) fn term(raft: &Raft) -> u64 {
    raft.metrics().borrow_watched().current_term
}

/// Whether the voters for which `agrees` holds are a majority of each set. There is one set, or two
/// during joint consensus.
pub(crate) fn is_quorum(voters: &[BTreeSet<u64>], agrees: impl Fn(&u64) -> bool) -> bool {
    voters.iter().all(|set| set.iter().filter(|voter| agrees(voter)).count() > set.len() / 2)
}

/// Options for a strict `ReadIndex` read, which needs a fresh round of heartbeats and does not rely
/// on a lease.
pub(crate) fn read_index(time_limit: Duration) -> LinearizerOption {
    LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(time_limit)
}

/// Advances to `term`, if not already there, by persisting a vote for a nonexistent node. This node
/// then grants no vote in that term or an earlier one, and older leaders step down when they learn
/// of it.
pub(crate) async fn skip_to_term(raft: &Raft, term: u64) -> io::Result<()> {
    /// An ID that no node has, because node IDs start at 1.
    const NO_NODE: u64 = 0;
    let mut current = raft.metrics().borrow_watched().vote;
    loop {
        // Claim a transfer from the current leader and the newest possible log, so that neither the
        // lease nor the log up-to-date check rejects the request.
        let request = VoteRequest {
            vote: Vote::new(term, NO_NODE),
            last_log_id: Some(log_id(term, 0)),
            leadership_transfer_from: Some(current),
        };
        let vote = raft.vote(request).await.map_err(io::Error::other)?.vote;
        if vote.leader_id().term >= term {
            return Ok(());
        }
        if vote == current {
            return Err(io::Error::other(format!("Raft refused to advance to term {term}")));
        }
        // The request named the wrong leader, because the vote had changed meanwhile.
        current = vote;
    }
}
