//! Background tasks on the leader: refreshing issuers' keys, counting keys for quotas and recording
//! group memberships.

use std::time::Duration;

use model::{CountKeys, NoteGroups, Principal, view};
use model_types::Span;
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::service::AccessService;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of principals whose groups are recorded in one Raft entry.
const PRINCIPALS_PER_ENTRY: usize = 32;
/// How often a principal's group memberships are recorded again if they have not changed.
const GROUPS_REFRESH_INTERVAL: Span = Span::from_hours(24);

impl AccessService {
    /// Runs the background tasks until the future is dropped.
    pub async fn run_background_tasks(self) {
        // Fetch each issuer's keys in its own task, so that a slow issuer does not delay the
        // others.
        let mut fetches = JoinSet::new();
        loop {
            pipeline::next_poll(POLL_INTERVAL).await;
            while fetches.try_join_next().is_some() {}
            if self.local.is_leader()
                && let Err(error) = self.run_leader_tasks(&mut fetches).await
            {
                tracing::debug!(%error, "an access control background task failed and will be retried");
            }
        }
    }

    async fn run_leader_tasks(&self, fetches: &mut JoinSet<()>) -> Result<(), Error> {
        for issuer in self.local.read(|view| view::issuers(view))? {
            if let Some(guard) = self.lock_if_refresh_due(&issuer)? {
                let access = self.clone();
                fetches.spawn(async move {
                    access.refresh_keys(&issuer.name, &guard).await;
                });
            }
        }
        while self.local.read(|view| view::has_uncounted_keys(view))? {
            self.system.commit(CountKeys, Instant::now() + COMMIT_TIMEOUT).await?;
        }
        self.record_groups().await
    }

    /// Commits the group memberships seen in recently presented credentials, if they differ from
    /// the stored memberships or those were stored long ago.
    pub(crate) async fn record_groups(&self) -> Result<(), Error> {
        let now = self.local.now();
        let mut observations = Vec::from_iter(self.requests.observed_groups().take());
        let needs_update = |(principal, groups): &(Principal, Vec<String>)| match self
            .local
            .read(|view| view::group_observation(view, principal))
        {
            Ok(Some(last)) => last.groups != *groups || last.at.plus(GROUPS_REFRESH_INTERVAL) < now,
            Ok(None) | Err(_) => !groups.is_empty(),
        };
        observations.retain(needs_update);
        for chunk in observations.chunks(PRINCIPALS_PER_ENTRY) {
            self.system.commit(NoteGroups(chunk.to_vec()), Instant::now() + COMMIT_TIMEOUT).await?;
        }
        Ok(())
    }
}
