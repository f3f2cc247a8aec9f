//! Rotation of the CA that signs client-facing certificates.
//!
//! The new CA is first added to the trust bundle, so that clients can fetch it. Later it starts
//! issuing, and every node requests a new certificate. Once the old CA's last certificate has
//! expired, the old CA leaves the bundle and its key is destroyed.

use std::time::Duration;

use model::{AdvanceAuthority, DropFormerAuthority, Reject, RotateAuthority, view};
use model_types::{Span, Time};
use pipeline::{ChangeCluster, ChangeResponse, Error, ReadCluster, ReadResponse, RequestContext};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use wrapping::Unwrapper;

use super::signing::generate_next_ca;
use crate::handles::Handles;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts CA rotations and advances them on schedule.
#[derive(Clone, Debug)]
pub struct CaRotation {
    handles: Handles,
    unwrapper: Unwrapper,
}

/// The trust bundle for clients and the progress of any CA rotation.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ClusterCaView {
    /// The trusted CA certificates as PEM, with the issuing CA first.
    pub trusted: Vec<String>,
    /// When the next CA starts issuing certificates.
    pub next_issues_from: Option<Time>,
    /// When the previous CA stops being trusted.
    pub former_until: Option<Time>,
}

impl CaRotation {
    pub(crate) fn new(handles: Handles, unwrapper: Unwrapper) -> Self {
        Self { handles, unwrapper }
    }

    /// Returns the trusted CA certificates and the progress of any CA rotation.
    pub async fn show(
        &self,
        context: &mut RequestContext,
    ) -> Result<ReadResponse<ClusterCaView>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| {
                Ok(ClusterCaView {
                    trusted: view::trusted_cluster_cas(view)?,
                    next_issues_from: view::next_cluster_ca(view)?.map(|next| next.issues_from),
                    former_until: view::former_cluster_ca(view)?.map(|former| former.until),
                })
            })
            .await
    }

    /// Creates a new CA that is trusted immediately and starts issuing after the delay `after`.
    pub async fn rotate(
        &self,
        context: &mut RequestContext,
        after: Span,
    ) -> Result<ChangeResponse<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        let next_ca = generate_next_ca(self.handles.local.environment())
            .map_err(|error| Error::Internal(error.to_string()))?;
        let epoch = self.handles.local.read(|view| pipeline::active_epoch(view))?;
        let id = self.handles.local.environment().random_key_id()?;
        let (authority, key) = next_ca
            .into_records(self.unwrapper.slot(), self.handles.local.lineage(), &epoch, id)
            .await?;
        let change = RotateAuthority { authority, key, after };
        match self.handles.requests.propose(context, permit, change).await? {
            Ok(done) => Ok(done),
            // The KEK was rotated after the CA key was wrapped, so retry.
            Err(Reject::StaleEpoch { .. }) => Err(context.stale_input()),
            Err(reject) => Err(reject.into()),
        }
    }

    /// Removes the previous CA from the trust bundle immediately.
    pub async fn drop_former(
        &self,
        context: &mut RequestContext,
    ) -> Result<ChangeResponse<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        self.handles.requests.commit(context, permit, DropFormerAuthority).await
    }

    /// Background task that advances a CA rotation on schedule while this node is the leader.
    pub(crate) async fn run(self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.handles.local.is_leader() && self.is_due() {
                let deadline = Instant::now() + COMMIT_TIMEOUT;
                match self.handles.system.commit(AdvanceAuthority, deadline).await {
                    Ok(()) => tracing::info!("the CA rotation advanced to its next stage"),
                    Err(error) => {
                        tracing::debug!(%error, "failed to advance the CA rotation; will retry");
                    }
                }
            }
        }
    }

    fn is_due(&self) -> bool {
        let due = self.handles.local.read(|view| {
            let next = view::next_cluster_ca(view)?.map(|next| next.issues_from);
            let former = view::former_cluster_ca(view)?.map(|former| former.until);
            Ok::<_, model::StateReadError>(next.into_iter().chain(former).min())
        });
        due.ok().flatten().is_some_and(|due| due <= self.handles.local.now())
    }
}
