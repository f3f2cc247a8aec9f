//! Another CA for the certificates that callers see.
//!
//! It is announced first: callers take up the bundle, in which both are. Then it issues, and every node
//! asks for a certificate of it. When the last one of the CA before is over, that is trusted no more
//! and its key is destroyed.

use std::time::Duration;

use model::{AdvanceAuthority, DropFormerAuthority, Reject, RotateAuthority, view};
use model_types::{KeyId, Span, Time};
use pipeline::{ChangeCluster, Changed, Error, Invocation, Lane, ReadCluster, Seen, TRIES};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use wrapping::Unwrapper;

use super::authority::make_another;

const LOOK: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct Authorities {
    lane: Lane,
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
    pub(crate) fn new(lane: Lane, unwrapper: Unwrapper) -> Self {
        Self { lane, unwrapper }
    }

    pub async fn show(&self, invocation: &Invocation) -> Result<Seen<AuthorityView>, Error> {
        self.lane
            .look::<ReadCluster, _>(invocation, |view| {
                Ok(AuthorityView {
                    trusted: view::trusted_authorities(view)?,
                    next_issues_from: view::next_authority(view)?.map(|next| next.issues_from),
                    former_until: view::former_authority(view)?.map(|former| former.until),
                })
            })
            .await
    }

    /// Makes another CA, which is trusted at once and issues when `after` is over.
    pub async fn rotate(&self, invocation: &Invocation, after: Span) -> Result<Changed<()>, Error> {
        for _ in 0..TRIES {
            let permit = self.lane.admit::<ChangeCluster>(invocation).await?;
            let made = make_another(self.lane.seams())
                .map_err(|error| Error::Internal(error.to_string()))?;
            let epoch = self.lane.replica().read(|view| pipeline::active_epoch(view))?;
            let id = KeyId(self.lane.seams().id()?);
            let (authority, key) =
                made.wrapped(self.unwrapper.slot(), self.lane.lineage(), &epoch, id).await?;
            let change = RotateAuthority { authority, key, after };
            match self.lane.propose(invocation, permit, change).await? {
                Ok(done) => return Ok(done),
                // Another epoch came into force in between.
                Err(Reject::StaleEpoch { .. }) => {}
                Err(reject) => return Err(reject.into()),
            }
        }
        Err(Error::NotLeader { leader: None })
    }

    /// Ends the trust in the CA before at once.
    pub async fn drop_former(&self, invocation: &Invocation) -> Result<Changed<()>, Error> {
        let permit = self.lane.admit::<ChangeCluster>(invocation).await?;
        self.lane.commit(invocation, permit, DropFormerAuthority).await
    }

    /// On the leader: does what is due.
    pub(crate) async fn keep(self) {
        loop {
            tokio::time::sleep(LOOK).await;
            if self.lane.is_leader() && self.is_due() {
                let until = Instant::now() + PATIENCE;
                match self.lane.change_cluster(AdvanceAuthority, until).await {
                    Ok(()) => tracing::info!("the rotation of the CA went a step further"),
                    Err(error) => tracing::debug!(%error, "the CA is not rotated yet"),
                }
            }
        }
    }

    fn is_due(&self) -> bool {
        let due = self.lane.replica().read(|view| {
            let next = view::next_authority(view)?.map(|next| next.issues_from);
            let former = view::former_authority(view)?.map(|former| former.until);
            Ok::<_, model::Broken>(next.into_iter().chain(former).min())
        });
        due.ok().flatten().is_some_and(|due| due <= self.lane.now())
    }
}
