//! What operators ask of the replicated state as a whole.

use std::time::Duration;

use model::{Tombstone, view};
use model_types::{ClusterId, Lineage, Namespace};
use pipeline::{ChangeCluster, Error, Invocation, Page, ReadCluster, Seen};
use raft_store::SnapshotError;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::handles::Handles;

const SNAPSHOT: Duration = Duration::from_mins(1);

#[derive(Clone, Debug)]
pub struct WholeState {
    handles: Handles,
}

/// A page of what is forbidden.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Forbidding {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub tombstones: Vec<Tombstone>,
    /// Where the next page begins, if there is more.
    pub last: Option<String>,
    /// Whether the tombstones have their final phases. A leader of 0.2.0 omits them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_phases: bool,
}

impl WholeState {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles }
    }

    /// What is forbidden now, page by page, with the cluster that it is forbidden in. A page is as of
    /// its own index: as none of them is earlier than the first, everything that was forbidden then is
    /// on one, unless it was allowed again.
    pub async fn tombstones(
        &self,
        invocation: &mut Invocation,
        page: Page,
    ) -> Result<Seen<Forbidding>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(invocation, |view| {
                let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
                let after = page.after.as_deref().map(place).transpose()?;
                let after = after.as_ref().map(|(namespace, name)| (namespace, *name));
                let (tombstones, last) = view::tombstones(view, after, page.size)?;
                let last = last.map(|(namespace, name)| format!("{namespace}/{name}"));
                Ok(Forbidding {
                    cluster: cluster.id,
                    lineage: cluster.lineage,
                    tombstones,
                    last,
                    has_phases: true,
                })
            })
            .await
    }

    /// Builds a snapshot on this node and answers the index it holds.
    pub async fn snapshot(&self, invocation: &mut Invocation) -> Result<Seen<u64>, Error> {
        let (_, seen) =
            self.handles.requests.decide::<ChangeCluster, _>(invocation, |_| Ok(())).await?;
        if invocation.dry_run {
            return Err(Error::DryRun);
        }
        let until = Instant::now() + SNAPSHOT;
        match self.handles.replica.snapshot(until).await {
            Ok(value) => Ok(Seen { value, index: seen.index }),
            Err(SnapshotError::Stopped) => Err(Error::ShuttingDown),
            Err(SnapshotError::StorageFull) => Err(Error::StorageFull),
            Err(SnapshotError::Timeout) => Err(Error::OutcomeUnknown),
            Err(error @ SnapshotError::Unreadable(_)) => Err(Error::Internal(error.to_string())),
        }
    }
}

/// Where a page of tombstones ended.
fn place(text: &str) -> Result<(Namespace, &str), Error> {
    let (namespace, name) = text.split_once('/').unwrap_or((Namespace::DEFAULT, text));
    let namespace = Namespace::named(namespace);
    let strange = || Error::Invalid("`page_token` is not one that this list gave".into());
    Ok((namespace.ok_or_else(strange)?, name))
}
