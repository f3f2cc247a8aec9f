//! Removes the secrets that earlier releases left in stored requests.

use std::time::Duration;

use model::{RedactApproval, view};
use pipeline::{Error, LocalState, SystemChanges, next_poll};
use tokio::time::Instant;

use crate::RequestDescription;

const PAGE_SIZE: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The background task. It ends after one pass as the leader in format 8, because no node of an
/// earlier release can store a request from then on.
pub async fn redact_stored_requests(local: LocalState, system: SystemChanges) {
    loop {
        if local.is_leader() && local.read(|view| view::has_format_8(view)).unwrap_or(false) {
            match redact_all(&local, &system).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "cannot redact stored requests; will retry"),
            }
        }
        next_poll(POLL_INTERVAL).await;
    }
}

async fn redact_all(local: &LocalState, system: &SystemChanges) -> Result<(), Error> {
    let mut after = None;
    loop {
        let page = local.read(|view| view::approvals(view, after, PAGE_SIZE))?;
        for id in page.iter().map(|approval| approval.request.id) {
            let (redacted, had_secret) = local.read(|view| RequestDescription::read(view, id))?;
            if had_secret {
                let change = RedactApproval { id, description: redacted.to_json()? };
                system.commit(change, Instant::now() + COMMIT_TIMEOUT).await?;
            }
        }
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.request.id);
        tokio::task::yield_now().await;
    }
}
