//! Background tasks on the leader: refreshing issuers' keys, counting keys for quotas and recording
//! group memberships.

use std::time::Duration;

use model::{CountKeys, NoteGroups, Principal, view};
use model_types::Span;
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::service::Access;

const LOOK: Duration = Duration::from_millis(500);
const LIMIT: Duration = Duration::from_secs(5);
/// The maximum number of principals whose groups are recorded in one Raft entry.
const NOTED_AT_ONCE: usize = 32;
/// How often a principal's group memberships are recorded again if they have not changed.
const SEEN_AGAIN: Span = Span::from_hours(24);

impl Access {
    /// Runs the background tasks until the future is dropped.
    pub async fn keep(self) {
        // Fetch each issuer's keys in its own task, so that a slow issuer does not delay the
        // others.
        let mut fetches = JoinSet::new();
        loop {
            sleep(LOOK).await;
            while fetches.try_join_next().is_some() {}
            if self.local.is_leader()
                && let Err(error) = self.lead(&mut fetches).await
            {
                tracing::debug!(%error, "an access control background task failed and will be retried");
            }
        }
    }

    async fn lead(&self, fetches: &mut JoinSet<()>) -> Result<(), Error> {
        self.system.ensure_access_control(Instant::now() + LIMIT).await?;
        for issuer in self.local.read(|view| view::issuers(view))? {
            if let Some(held) = self.take_if_due(&issuer)? {
                let access = self.clone();
                fetches.spawn(async move {
                    access.renew_keys(&issuer.name, &held).await;
                });
            }
        }
        while self.local.read(|view| view::has_uncounted_keys(view))? {
            self.system.commit(CountKeys, Instant::now() + LIMIT).await?;
        }
        self.note_groups().await
    }

    /// Commits the group memberships seen in recent credentials, if they have changed or their
    /// record is old.
    pub(crate) async fn note_groups(&self) -> Result<(), Error> {
        let (now, mut seen) = (self.local.now(), Vec::from_iter(self.requests.sightings().take()));
        let is_news = |(principal, groups): &(Principal, Vec<String>)| match self
            .local
            .read(|view| view::sighting(view, principal))
        {
            Ok(Some(last)) => last.groups != *groups || last.at.plus(SEEN_AGAIN) < now,
            Ok(None) | Err(_) => !groups.is_empty(),
        };
        seen.retain(is_news);
        for some in seen.chunks(NOTED_AT_ONCE) {
            self.system.commit(NoteGroups(some.to_vec()), Instant::now() + LIMIT).await?;
        }
        Ok(())
    }
}
