//! Lists all state changes that the cluster may commit in its own name, without a `Permit` (proof
//! of a caller's authorization).

use model::{
    Change, CreateKey, CreateKeyWith, Edit, Key, KeyChange, LifecyclePatch, ReceiptOf, RotateKey,
    SetPrimary, StageVersion, TypedChange,
};
use model_types::{Namespace, Time};

use self::sealed::Sealed;

/// A change that the cluster makes by itself, such as a step of a KEK rotation:
///
/// ```
/// # use {pipeline::SystemChanges, tokio::time::Instant};
/// async fn retire(system: &SystemChanges, change: model::RetireEpoch, deadline: Instant) {
///     system.commit(change, deadline).await.unwrap();
/// }
/// ```
///
/// Any other change needs a [`Permit`](crate::Permit):
///
/// ```compile_fail,E0277
/// # use {pipeline::SystemChanges, tokio::time::Instant};
/// async fn disable(system: &SystemChanges, change: model::DisableKey, deadline: Instant) {
///     system.commit(change, deadline).await.unwrap();
/// }
/// ```
///
/// The trait is sealed, so no other crate can add to the list.
pub trait SystemChange: TypedChange<Receipt: ReceiptOf> + Into<Change> + Clone + Sealed {}

mod sealed {
    pub trait Sealed {}
}

impl<C: TypedChange<Receipt: ReceiptOf> + Into<Change> + Clone + Sealed> SystemChange for C {}

macro_rules! system_changes {
    ($($change:ident,)+) => {$(impl Sealed for model::$change {})+};
}

system_changes! {
    // Changes that advance the state machine's clock, upgrade the state format, or initialize
    // features after an upgrade.
    Tick, SwitchFormat, BeginAudit, BeginAccess, BeginCertificateNames, CountKeys,
    // Rotation of the KEK and the CA.
    ProposeEpoch, ProposeEscrowedEpoch, AcknowledgeEpoch, Rewrap, RetireEpoch, ForgetEpoch,
    ProposeTwiceEscrowedEpoch, AdvanceAuthority,
    // New key versions after an HSM was lost or the cluster was restored.
    RotateExposed, RotateSucceeded,
    // Nodes that join, change their address, or are removed by scaling down.
    RequestJoin, ApplyToJoin, AdmitGranted, MoveMember, SetStanding, RecordStandbyProgress,
    // Changes with which a cluster bootstraps itself automatically, and later transfers control to
    // its human operators.
    ClaimFirstToken, ReplaceFirstToken, RotateOperators, CreateJoinToken, GrantJoins,
    // Removal of expired tokens.
    RevokeToken, RevokeJoinToken,
    // Changes that store the signing keys and group memberships learned from identity providers.
    NoteKeys, NoteGroups,
    // Recovering lost admin access has no authenticated caller. The operators' signatures authorize
    // it instead.
    RecoverAccess,
    CreateAdministrator,
    // The record of a backup, which a node writes after the request has been authorized.
    RecordBackup,
    // The progress of continuous backup.
    BeginContinuousBackup, RecordBackupChain, RecordBackupProgress, RecordBackupDestination,
    RecordBackupSharing,
    // A member's report that it has purged destroyed keys from its files.
    RecordPurge,
    // These have no caller: the leader publishes CRLs, and an ACME revocation can be signed with
    // just the certificate's private key.
    PublishCrl, RevokeThroughAcme,
    // Maintenance of the audit log.
    AddAuditKey, SealHead, Cosign, KeepCosignature, MoveSinks, PruneAudit, Tally,
    // Removal of the plaintext secrets that earlier releases stored.
    EncryptAuditUrl, RedactApproval,
}

/// Creates a key for the cluster's own use. The key is always put in the system namespace.
#[derive(Clone, Debug)]
pub struct CreateSystemKey(pub CreateKey);

impl Sealed for CreateSystemKey {}

impl TypedChange for CreateSystemKey {
    type Group = KeyChange;
    type Receipt = Key;
}

impl From<CreateSystemKey> for Change {
    fn from(CreateSystemKey(key): CreateSystemKey) -> Self {
        CreateKey { namespace: Namespace::system(), ..key }.into()
    }
}

/// Like [`CreateSystemKey`], for a key that is destroyed at the given time.
#[derive(Clone, Debug)]
pub struct CreateExpiringSystemKey(pub CreateKey, pub Time);

impl Sealed for CreateExpiringSystemKey {}

impl TypedChange for CreateExpiringSystemKey {
    type Group = KeyChange;
    type Receipt = Key;
}

impl From<CreateExpiringSystemKey> for Change {
    fn from(CreateExpiringSystemKey(key, end): CreateExpiringSystemKey) -> Self {
        let life = LifecyclePatch { expires_at: Edit::Set(end), ..LifecyclePatch::default() };
        CreateKeyWith { key: CreateKey { namespace: Namespace::system(), ..key }, life }.into()
    }
}

/// Wraps a key rotation command so that the rotation scheduler can commit it without a `Permit`
/// (proof of authorization). Clients can request the same commands. Only this wrapper implements
/// `SystemChange`, so a request handler cannot skip authorization by accident.
#[derive(Clone, Debug)]
pub enum ScheduledRotation {
    Stage(StageVersion),
    Promote(SetPrimary),
    Rotate(RotateKey),
}

impl Sealed for ScheduledRotation {}

impl TypedChange for ScheduledRotation {
    type Group = KeyChange;
    type Receipt = Key;
}

impl From<ScheduledRotation> for Change {
    fn from(step: ScheduledRotation) -> Self {
        match step {
            ScheduledRotation::Stage(change) => change.into(),
            ScheduledRotation::Promote(change) => change.into(),
            ScheduledRotation::Rotate(change) => change.into(),
        }
    }
}

/// Lets a test commit any state change without authorization, for example to simulate a compromised
/// leader.
#[cfg(feature = "testing")]
#[derive(Clone, Debug)]
pub struct UncheckedChange<C>(pub C);

#[cfg(feature = "testing")]
impl<C> Sealed for UncheckedChange<C> {}

#[cfg(feature = "testing")]
impl<C: TypedChange> TypedChange for UncheckedChange<C> {
    type Group = C::Group;
    type Receipt = C::Receipt;
}

#[cfg(feature = "testing")]
impl<C: Into<Change>> From<UncheckedChange<C>> for Change {
    fn from(UncheckedChange(change): UncheckedChange<C>) -> Self {
        change.into()
    }
}
