//! Manages recovery kits: offline key pairs to which every KEK is also wrapped.
//!
//! Adding or removing a kit only writes a record. The reconciler then sees that the latest KEK is
//! wrapped to a different set of kits, and generates a new one.

use std::sync::Arc;

use model::{DropKit, EpochState, KekEpoch, Kit, PinKit, Records, view};
use model_types::{Epoch, KekId, KitId, Time};
use pipeline::{ChangeCluster, ChangeResponse, Error, ReadEscrow, ReadResponse, RequestContext};
use serde::{Deserialize, Serialize};
use trust::KitStatement;

use crate::handles::Handles;
use crate::kek::check_kit;
use crate::membership::roster::Roster;
use crate::membership::signature_error::signature_error;

/// Lists, adds and removes recovery kits.
#[derive(Clone, Debug)]
pub struct RecoveryKits {
    handles: Handles,
    roster: Arc<Roster>,
}

/// A recovery kit (an offline key pair for disaster recovery), and the KEKs that are encrypted to
/// its public key.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KitView {
    pub statement: KitStatement,
    pub pinned_at: Time,
    /// The KEKs in use that are wrapped to this kit, oldest first.
    pub escrow: Vec<EscrowedKek>,
}

/// A KEK encrypted to an offline recovery key, with a test ciphertext for checking that the KEK was
/// recovered correctly.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct EscrowedKek {
    pub epoch: Epoch,
    pub state: EpochState,
    pub kek: KekId,
    pub share: Vec<u8>,
    pub canary: Vec<u8>,
    /// The second copy, which KEKs have from state format 8 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_share: Option<Vec<u8>>,
}

impl RecoveryKits {
    pub(crate) fn new(handles: Handles, roster: Arc<Roster>) -> Self {
        Self { handles, roster }
    }

    /// Lists the recovery kits with the wrapped KEKs needed for a recovery drill. The wrapped KEKs
    /// are not secret, but reading them still requires permission.
    pub async fn list(
        &self,
        context: &mut RequestContext,
    ) -> Result<ReadResponse<Vec<KitView>>, Error> {
        let pinned = self.roster.pinned();
        self.handles
            .requests
            .read::<ReadEscrow, _>(context, |view| {
                let epochs = view::epochs(view)?;
                let kits = view::kits(view)?;
                let mut views = Vec::new();
                for kit in &kits {
                    if let Ok(statement) = check_kit(&pinned, kit) {
                        let escrow = escrow_of(view, &epochs, statement.id)?;
                        views.push(KitView { statement, pinned_at: kit.pinned_at, escrow });
                    }
                }
                Ok(views)
            })
            .await
    }

    /// Registers a recovery kit, so that every future KEK is wrapped to it. `signatures` is the
    /// concatenation of the operators' 64-byte signatures over `statement`.
    pub async fn pin(
        &self,
        context: &mut RequestContext,
        statement: Vec<u8>,
        signatures: &[u8],
    ) -> Result<ChangeResponse<KitStatement>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        let signatures = trust::identify_signers(
            &self.roster.pinned().operators.keys,
            crypto::sign::KIT,
            &statement,
            signatures,
        );
        let verified = match self.roster.pinned().verify_kit(&statement, &signatures) {
            Ok(verified) => verified,
            Err(refused) => {
                tracing::warn!(%refused, "rejected a recovery kit that lacks valid operator signatures");
                return Err(signature_error(&refused));
            }
        };
        if hsm::check_recipient(&verified.public).is_err() {
            return Err(Error::Invalid(
                "the kit's key must be an RSA key of 3072 to 8192 bits".into(),
            ));
        }
        context.progress.signers = trust::signer_keys(&signatures);
        let kit = Kit { statement, signatures, pinned_at: Time::default() };
        let done = self.handles.requests.commit(context, permit, PinKit { kit }).await?;
        statement_of(done)
    }

    /// Removes a recovery kit. This triggers a KEK rotation, and the new KEK is not wrapped to the
    /// kit.
    pub async fn unpin(
        &self,
        context: &mut RequestContext,
        id: KitId,
    ) -> Result<ChangeResponse<KitStatement>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        let done = self.handles.requests.commit(context, permit, DropKit { id }).await?;
        statement_of(done)
    }
}

fn escrow_of(
    records: &dyn Records,
    epochs: &[KekEpoch],
    kit: KitId,
) -> Result<Vec<EscrowedKek>, Error> {
    let mut escrowed = Vec::new();
    for KekEpoch { epoch, state, kek, canary, .. } in epochs {
        let mut copies = view::escrow_copies(records, *epoch, kit)?.into_iter();
        if let Some(share) = copies.next() {
            let epoch = *epoch;
            let state = *state;
            let kek = *kek;
            let canary = canary.clone();
            escrowed.push(EscrowedKek {
                epoch,
                state,
                kek,
                share,
                canary,
                second_share: copies.next(),
            });
        }
    }
    Ok(escrowed)
}

fn statement_of(done: ChangeResponse<Kit>) -> Result<ChangeResponse<KitStatement>, Error> {
    let statement = trust::decode(&done.value.statement)
        .map_err(|error| Error::Internal(format!("a kit's statement: {error}")))?;
    Ok(done.map(|_| statement))
}
