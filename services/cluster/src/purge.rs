//! Removes the wrapped copies of destroyed keys from this node's files, and records that.
//!
//! Every member decides from the replicated state when to purge, so one that was stopped catches up
//! by itself. Arbiters and standbys store the same log, and purge like voters.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use model::{Deletion, PurgeCopies, RecordPurge, Reject, view};
use model_types::{NodeId, Revision, Span, Time};
use pipeline::{ChangeCluster, ChangeResponse, Error, RequestContext};
use tokio::time::{Instant, sleep};

use crate::handles::Handles;
use crate::peer::client::{LEADER_RPC_TIMEOUT, LeaderLocation, PeerClient};
use crate::protocol::PeerRpc;

/// A purge costs two snapshots, so it waits this long for further destructions.
const QUIET_PERIOD: Span = Span::from_hours(1);
/// A member does not wait for further destructions if its last purge is this old. Copies must be
/// gone within 24 hours, so this leaves time for retries.
const PURGE_INTERVAL: Span = Span::from_hours(12);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PURGE_TIMEOUT: Duration = Duration::from_mins(30);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(30);

/// Purges this node's files when that is due, and records the purges of all members.
#[derive(Debug)]
pub struct PurgeService {
    pub(crate) handles: Handles,
    pub(crate) peer_client: PeerClient,
}

/// What decides whether a member must purge.
#[derive(Clone, Copy, Debug)]
struct PurgeSchedule {
    deletion: Option<Deletion>,
    requested: Option<Revision>,
    purged_through: Option<Revision>,
    /// The time of the member's last purge, or when it joined.
    purged_at: Time,
}

impl PurgeSchedule {
    fn is_due(&self, now: Time) -> bool {
        let pending = self.deletion.filter(|last| Some(last.revision) > self.purged_through);
        let due_at =
            pending.map(|last| last.at.plus(QUIET_PERIOD).min(self.purged_at.plus(PURGE_INTERVAL)));
        self.requested > self.purged_through || due_at.is_some_and(|at| at <= now)
    }
}

impl PurgeService {
    /// Asks every member that has copies of destroyed keys to purge them now.
    pub async fn request(&self, context: &mut RequestContext) -> Result<ChangeResponse<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        self.handles.requests.commit(context, permit, PurgeCopies).await
    }

    /// The background task. `old_data` lists the replicas that this node had before it joined.
    pub(crate) async fn run(self: Arc<Self>, old_data: Vec<PathBuf>) {
        let mut delay = POLL_INTERVAL;
        loop {
            sleep(delay).await;
            let has_old_data = old_data.iter().any(|path| path.try_exists().unwrap_or(true));
            delay = match self.purge_if_due(has_old_data).await {
                Ok(()) => POLL_INTERVAL,
                Err(error) => {
                    tracing::warn!(%error, "cannot purge the copies of destroyed keys yet");
                    (delay * 4).min(RETRY_DELAY_MAX)
                }
            };
        }
    }

    async fn purge_if_due(&self, has_old_data: bool) -> Result<(), Error> {
        if !self.handles.replica.is_recovered()
            || self.peer_client.leader().is_err()
            || !self.is_due(has_old_data)?
        {
            return Ok(());
        }
        let deadline = Instant::now() + PURGE_TIMEOUT;
        // A member that is behind would otherwise purge once for each destruction that it missed.
        self.peer_client.catch_up(deadline).await?;
        // A new snapshot needs a new log entry. A report for revision 0 provides one: the state
        // machine rejects it, so it changes nothing and leaves no audit record.
        let append_entry = || self.send(Revision(0), false).map(drop).boxed();
        let purged = self.handles.replica.purge_old_files(&append_entry, deadline).await;
        let through = purged.map_err(|error| Error::Internal(error.to_string()))?;
        while let Err(error) = self.send(Revision(through), has_old_data).await {
            if Instant::now() >= deadline {
                return Err(error);
            }
            sleep(POLL_INTERVAL).await;
        }
        tracing::info!(through, has_old_data, "purged the copies of destroyed keys");
        // The purge would seem due again until this node has applied its record.
        self.peer_client.catch_up(deadline).await
    }

    fn is_due(&self, has_old_data: bool) -> Result<bool, Error> {
        let node = self.handles.local.node_id();
        let now = self.handles.local.now();
        self.handles.local.read(|view| {
            let Some(member) = view::member(view, node)? else {
                return Ok(false);
            };
            let last = view::last_purge(view, node)?;
            let schedule = PurgeSchedule {
                deletion: view::last_deletion(view)?,
                requested: view::requested_purge(view)?,
                purged_through: last.as_ref().map(|last| last.report.through),
                purged_at: last.as_ref().map_or(member.joined_at, |last| last.at),
            };
            let was_old_data_deleted =
                !has_old_data && last.is_some_and(|last| last.report.has_old_data);
            Ok(was_old_data_deleted || schedule.is_due(now.max(view::now(view)?)))
        })
    }

    async fn send(&self, through: Revision, has_old_data: bool) -> Result<(), Error> {
        match self.peer_client.leader()? {
            LeaderLocation::Local => {
                self.commit(self.handles.local.node_id(), through, has_old_data).await
            }
            LeaderLocation::Remote(leader) => {
                self.peer_client.rpc(leader, &PeerRpc::RecordPurge { through, has_old_data }).await
            }
        }
    }

    /// On the leader, records a purge in the name of the member that reported it.
    pub(crate) async fn commit(
        &self,
        node: NodeId,
        through: Revision,
        has_old_data: bool,
    ) -> Result<(), Error> {
        let change = RecordPurge { node, through, has_old_data };
        match self.handles.system.propose(change, Instant::now() + LEADER_RPC_TIMEOUT).await? {
            Ok(()) | Err(Reject::AlreadyExists(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the minutes of two days in which a member purges.
    fn purge_minutes(destroys: fn(u64) -> bool, requests: &[u64]) -> Vec<u64> {
        let mut schedule = PurgeSchedule {
            deletion: None,
            requested: None,
            purged_through: None,
            purged_at: Time(0),
        };
        let mut purges = Vec::new();
        for minute in 1..=2880 {
            let now = Time(minute * 60_000);
            if destroys(minute) {
                schedule.deletion = Some(Deletion { at: now, revision: Revision(minute) });
            }
            if requests.contains(&minute) {
                schedule.requested = schedule.deletion.map(|last| last.revision);
            }
            if schedule.is_due(now) {
                schedule.purged_through = Some(Revision(minute));
                schedule.purged_at = now;
                purges.push(minute);
            }
        }
        purges
    }

    #[test]
    fn destructions_share_a_purge_and_none_waits_a_day() {
        assert!(purge_minutes(|_| false, &[]).is_empty());
        assert_eq!(purge_minutes(|minute| minute <= 100, &[]), [160]);
        assert_eq!(purge_minutes(|_| true, &[]), [720, 1440, 2160, 2880]);
        assert_eq!(purge_minutes(|minute| minute == 5, &[6, 7, 8]), [6]);
    }
}
