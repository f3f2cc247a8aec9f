//! Operator requests that concern the whole replicated state: building a snapshot, and listing the
//! keys that must stay unusable after a restore (tombstones).

use std::time::Duration;

use model::{Tombstone, view};
use model_types::{ClusterId, Lineage, Namespace};
use pipeline::{ChangeCluster, Error, Page, ReadCluster, ReadResponse, RequestContext};
use raft_store::SnapshotError;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::handles::Handles;

const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(1);

/// Serves operator requests to build a Raft snapshot, and to list the keys that must stay unusable
/// after a restore (tombstones).
#[derive(Clone, Debug)]
pub struct StateService {
    handles: Handles,
}

/// One page of tombstones, which record keys and versions that must stay unusable after a restore.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct TombstonePage {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub tombstones: Vec<Tombstone>,
    /// The page token for the next page, if there is one.
    pub last: Option<String>,
    /// Always true. If it were false, a follower of release 0.5 would write a version 1 tombstone list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_phases: bool,
}

impl StateService {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles }
    }

    /// Returns one page of tombstones, which name the keys and key versions that may no longer be
    /// used. Pages are not read from one snapshot. Still, every tombstone that existed when the
    /// first page was read is listed, unless it was removed in the meantime.
    pub async fn tombstones(
        &self,
        context: &mut RequestContext,
        page: Page,
    ) -> Result<ReadResponse<TombstonePage>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| {
                let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
                let after = page.after.as_deref().map(parse_page_token).transpose()?;
                let after = after.as_ref().map(|(namespace, name)| (namespace, *name));
                let (tombstones, last) = view::tombstones(view, after, page.size)?;
                let last = last.map(|(namespace, name)| format!("{namespace}/{name}"));
                Ok(TombstonePage {
                    cluster: cluster.id,
                    lineage: cluster.lineage,
                    tombstones,
                    last,
                    has_phases: true,
                })
            })
            .await
    }

    /// Builds a snapshot on this node and returns its last log index.
    pub async fn snapshot(&self, context: &mut RequestContext) -> Result<ReadResponse<u64>, Error> {
        let (_, decision) =
            self.handles.requests.decide::<ChangeCluster, _>(context, |_| Ok(())).await?;
        if context.dry_run {
            return Err(Error::DryRun);
        }
        let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
        match self.handles.replica.snapshot(deadline).await {
            Ok(value) => Ok(ReadResponse { value, index: decision.index }),
            Err(SnapshotError::Stopped) => Err(Error::ShuttingDown),
            Err(SnapshotError::StorageFull) => Err(Error::StorageFull),
            Err(SnapshotError::Timeout) => Err(Error::OutcomeUnknown),
            Err(error @ SnapshotError::Unreadable(_)) => Err(Error::Internal(error.to_string())),
        }
    }
}

/// Parses a page token into the namespace and name of the previous page's last key.
fn parse_page_token(text: &str) -> Result<(Namespace, &str), Error> {
    let (namespace, name) = text.split_once('/').unwrap_or((Namespace::DEFAULT, text));
    let namespace = Namespace::from_stored(namespace);
    let invalid =
        || Error::Invalid("`page_token` must come from a previous page of this list".into());
    Ok((namespace.ok_or_else(invalid)?, name))
}
