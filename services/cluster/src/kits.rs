//! Recovery kits, and what is escrowed to them.
//!
//! To pin or drop a kit is one record. What follows is the ceremony that everything else ends in: the
//! reconciler sees that the latest epoch is not wrapped to exactly these kits, and makes a new one.

use std::sync::Arc;

use model::{DropKit, EpochState, KekEpoch, Kit, PinKit, Records, view};
use model_types::{Epoch, KekId, KitId, Time};
use pipeline::{ChangeCluster, Changed, Error, Invocation, ReadEscrow, Seen};
use serde::{Deserialize, Serialize};
use trust::KitStatement;

use crate::handles::Handles;
use crate::kek::check_kit;
use crate::roster::Roster;
use crate::unsigned::unsigned;

#[derive(Clone, Debug)]
pub struct Kits {
    handles: Handles,
    roster: Arc<Roster>,
}

/// A kit and what the cluster has wrapped to it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KitView {
    pub statement: KitStatement,
    pub pinned_at: Time,
    /// The epochs in use that are wrapped to it, oldest first.
    pub escrow: Vec<Escrowed>,
}

/// The KEK of one epoch, wrapped to a kit, and what proves that it is the right one.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Escrowed {
    pub epoch: Epoch,
    pub state: EpochState,
    pub kek: KekId,
    pub share: Vec<u8>,
    pub canary: Vec<u8>,
}

impl Kits {
    pub(crate) fn new(handles: Handles, roster: Arc<Roster>) -> Self {
        Self { handles, roster }
    }

    /// The kits with all that a drill needs. What is wrapped to a kit is no secret, but nobody else's
    /// business either.
    pub async fn list(&self, invocation: &mut Invocation) -> Result<Seen<Vec<KitView>>, Error> {
        let pinned = self.roster.pinned();
        self.handles
            .requests
            .read::<ReadEscrow, _>(invocation, |view| {
                let epochs = view::epochs(view)?;
                let kits = view::kits(view)?;
                let mut seen = Vec::new();
                for kit in &kits {
                    if let Ok(statement) = check_kit(&pinned, kit) {
                        let escrow = escrow_of(view, &epochs, statement.id)?;
                        seen.push(KitView { statement, pinned_at: kit.pinned_at, escrow });
                    }
                }
                Ok(seen)
            })
            .await
    }

    /// Has every epoch from the next on wrapped to a kit. `signatures` are those of operators over
    /// the statement's bytes, 64 bytes each, one after another.
    pub async fn pin(
        &self,
        invocation: &mut Invocation,
        statement: Vec<u8>,
        signatures: &[u8],
    ) -> Result<Changed<KitStatement>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(invocation).await?;
        let signatures = trust::attribute(
            &self.roster.pinned().operators.keys,
            crypto::sign::KIT,
            &statement,
            signatures,
        );
        let read = match self.roster.pinned().verify_kit(&statement, &signatures) {
            Ok(read) => read,
            Err(refused) => {
                tracing::warn!(%refused, "a recovery kit is not signed as it must be");
                return Err(unsigned(&refused));
            }
        };
        if hsm::check_recipient(&read.public).is_err() {
            return Err(Error::Invalid("the kit's key is no RSA key of 3072 to 8192 bits".into()));
        }
        let kit = Kit { statement, signatures, pinned_at: Time::default() };
        let done = self.handles.requests.commit(invocation, permit, PinKit { kit }).await?;
        statement_of(done)
    }

    /// From the next epoch on, which is made at once, nothing is wrapped to it any more.
    pub async fn unpin(
        &self,
        invocation: &mut Invocation,
        id: KitId,
    ) -> Result<Changed<KitStatement>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(invocation).await?;
        let done = self.handles.requests.commit(invocation, permit, DropKit { id }).await?;
        statement_of(done)
    }
}

fn escrow_of(
    records: &impl Records,
    epochs: &[KekEpoch],
    kit: KitId,
) -> Result<Vec<Escrowed>, Error> {
    let mut escrowed = Vec::new();
    for KekEpoch { epoch, state, kek, canary, .. } in epochs {
        if let Some(share) = view::escrow(records, *epoch)?.remove(&kit) {
            let (epoch, state, kek, canary) = (*epoch, *state, *kek, canary.clone());
            escrowed.push(Escrowed { epoch, state, kek, share, canary });
        }
    }
    Ok(escrowed)
}

fn statement_of(done: Changed<Kit>) -> Result<Changed<KitStatement>, Error> {
    let statement = trust::decode(&done.value.statement)
        .map_err(|error| Error::Internal(format!("a kit's statement: {error}")))?;
    Ok(done.map(|_| statement))
}
