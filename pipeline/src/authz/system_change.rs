//! The complete list of changes that the cluster may commit without a caller's permit.

use model::{
    Change, CreateKey, Key, KeyChange, ReceiptOf, RotateKey, SetPrimary, StageVersion, TypedChange,
};
use model_types::Namespace;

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
    // The replicated clock, and upgrades of the state format.
    Tick, SwitchFormat, BeginAudit, BeginAccess, BeginCertificateNames, CountKeys,
    // Rotation of the KEK and the CA.
    ProposeEpoch, ProposeEscrowedEpoch, AcknowledgeEpoch, Rewrap, RetireEpoch, ForgetEpoch,
    AdvanceAuthority,
    // New key versions after an HSM was lost or the cluster was restored.
    RotateExposed, RotateSucceeded,
    // Nodes that join, change their address, or are removed by scaling down.
    RequestJoin, ApplyToJoin, AdmitGranted, MoveMember, SetStanding,
    // Auto-bootstrap, and the later handover of the cluster to its operators.
    ClaimFirstToken, ReplaceFirstToken, RotateOperators, CreateJoinToken, GrantJoins,
    // Removal of expired tokens.
    RevokeToken, RevokeJoinToken,
    // Signing keys and group memberships learned from identity providers.
    NoteKeys, NoteGroups,
    // Access recovery is authorized by operator signatures instead of a credential.
    RecoverAccess,
    // Maintenance of the audit log.
    AddAuditKey, SealHead, Cosign, KeepCosignature, MoveSinks, PruneAudit, Tally,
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

/// A step of a key's automatic rotation. Callers can request the same changes, so the inner types
/// are not system changes themselves. A service therefore cannot skip their permit by accident.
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

/// Lets a test commit any change without a permit, for example to simulate a compromised leader.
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
