//! Another CA for the certificates that callers see.
//!
//! It is announced first: callers take up the bundle, in which both are. Then it issues, and every node
//! asks for a certificate of it. When the last one of the CA before is over, that is trusted no more
//! and its key is destroyed.

use std::time::Duration;

use model::{AdvanceAuthority, DropFormerAuthority, Reject, RotateAuthority, view};
use model_types::{KeyId, Span, Time};
use pipeline::{ChangeCluster, Changed, Error, Invocation, ReadCluster, Seen};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use wrapping::Unwrapper;

use super::authority::make_another;
use crate::handles::Handles;

const LOOK: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct Authorities {
    handles: Handles,
    unwrapper: Unwrapper,
}

/// What callers have to trust, and how far a rotation is.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct AuthorityView {
    /// PEM, the issuing one first.
    pub trusted: Vec<String>,
    /// The next one issues from then on.
    pub next_issues_from: Option<Time>,
    /// The one before is trusted until then.
    pub former_until: Option<Time>,
}

impl Authorities {
    pub(crate) fn new(handles: Handles, unwrapper: Unwrapper) -> Self {
        Self { handles, unwrapper }
    }

    pub async fn show(&self, invocation: &mut Invocation) -> Result<Seen<AuthorityView>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(invocation, |view| {
                Ok(AuthorityView {
                    trusted: view::trusted_authorities(view)?,
                    next_issues_from: view::next_authority(view)?.map(|next| next.issues_from),
                    former_until: view::former_authority(view)?.map(|former| former.until),
                })
            })
            .await
    }

    /// Makes another CA, which is trusted at once and issues when `after` is over.
    pub async fn rotate(
        &self,
        invocation: &mut Invocation,
        after: Span,
    ) -> Result<Changed<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(invocation).await?;
        let made = make_another(self.handles.local.seams())
            .map_err(|error| Error::Internal(error.to_string()))?;
        let epoch = self.handles.local.read(|view| pipeline::active_epoch(view))?;
        let id = KeyId(self.handles.local.seams().id()?);
        let (authority, key) =
            made.wrapped(self.unwrapper.slot(), self.handles.local.lineage(), &epoch, id).await?;
        let change = RotateAuthority { authority, key, after };
        match self.handles.requests.propose(invocation, permit, change).await? {
            Ok(done) => Ok(done),
            // Another epoch came into force in between.
            Err(Reject::StaleEpoch { .. }) => {
                Err(invocation.retry_or(Error::NotLeader { leader: None }))
            }
            Err(reject) => Err(reject.into()),
        }
    }

    /// Ends the trust in the CA before at once.
    pub async fn drop_former(&self, invocation: &mut Invocation) -> Result<Changed<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(invocation).await?;
        self.handles.requests.commit(invocation, permit, DropFormerAuthority).await
    }

    /// On the leader: does what is due.
    pub(crate) async fn keep(self) {
        loop {
            tokio::time::sleep(LOOK).await;
            if self.handles.local.is_leader() && self.is_due() {
                let until = Instant::now() + PATIENCE;
                match self.handles.system.commit(AdvanceAuthority, until).await {
                    Ok(()) => tracing::info!("the rotation of the CA went a step further"),
                    Err(error) => tracing::debug!(%error, "the CA is not rotated yet"),
                }
            }
        }
    }

    fn is_due(&self) -> bool {
        let due = self.handles.local.read(|view| {
            let next = view::next_authority(view)?.map(|next| next.issues_from);
            let former = view::former_authority(view)?.map(|former| former.until);
            Ok::<_, model::Broken>(next.into_iter().chain(former).min())
        });
        due.ok().flatten().is_some_and(|due| due <= self.handles.local.now())
    }
}
