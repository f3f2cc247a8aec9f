//! Commands that change keys and key versions.

use std::collections::BTreeMap;

use model_types::{Algorithm, KeyId, KeyName, Label, Namespace, Purpose, Revision, Span, Version};
use serde::{Deserialize, Serialize};

use super::attributes::{Attribute, KMIP_FORMAT, KeyAttributes, KmipProperties, Restrictions};
use super::given;
use super::lifecycle::{ImportMetadata, LIFECYCLE_FORMAT, LifecyclePatch};
use super::state::{Key, KeyTraits, KeyVersion, WrappedMaterial};
use super::step::LifecycleStep;
use super::transit::TransitProperties;
use super::{
    CreateTaggedKey, DeleteAlias, DeleteKey, LinkKey, LinkVersion, PutAlias, RecoverKey,
    ReleaseName, RestoreDeletedKey, RestoreName, SetTags,
};
use crate::machine::details::field;
use crate::machine::{Receipt, changes};
use crate::operations::Usage;

changes! {
    // `TakeStep` can store caller-supplied text: the reason why a key is marked as compromised. It
    // still needs no record size check, because every key record has space reserved for that text.
    /// A change to a key or key version.
    KeyChange(change) {
        CreateKey -> Key, since change.format(), reserve false, text true,
            sensitive [change.sensitive_fields()];
        UpdateKey -> Key, since 1, reserve false, text true,
            sensitive [change.patch.sensitive_fields()];
        RotateKey -> Key, since 1, reserve false, text false, sensitive [];
        EnableKey -> Key, since 1, reserve false, text false, sensitive [];
        DisableKey -> Key, since 1, reserve true, text false, sensitive [];
        ScheduleKeyDestruction -> Key, since 1, reserve true, text false, sensitive [];
        CancelKeyDestruction -> Key, since 1, reserve true, text false, sensitive [];
        EnableVersion -> (KeyId, KeyVersion), since 1, reserve false, text false, sensitive [];
        DisableVersion -> (KeyId, KeyVersion), since 1, reserve true, text false, sensitive [];
        ScheduleVersionDestruction -> (KeyId, KeyVersion), since 1, reserve true, text false,
            sensitive [];
        CancelVersionDestruction -> (KeyId, KeyVersion), since 1, reserve true, text false,
            sensitive [];
        CreateKeyWith -> Key, since change.key.format().max(4), reserve false, text true,
            sensitive [change.key.sensitive_fields()];
        AmendKey -> Key, since 4, reserve false, text true,
            sensitive [change.patch.sensitive_fields()];
        TakeStep -> Receipt, since 4,
            reserve !matches!(change.step, LifecycleStep::Activate | LifecycleStep::Enable),
            text false, sensitive [change.step.sensitive_fields()];
        SetPrimary -> Key, since 4, reserve false, text false, sensitive [];
        BeginImport -> Key, since 4, reserve false, text false, sensitive [];
        ImportMaterial -> Key, since 4, reserve false, text false, sensitive [];
        RestoreKey -> Key, since change.key.since_format().max(4), reserve false, text true,
            sensitive [];
        StoreChain -> (KeyId, KeyVersion), since 4, reserve false, text false, sensitive [];
        StageVersion -> Key, since 5, reserve false, text false, sensitive [];
        AcceptExposure -> Key, since 5, reserve false, text false,
            sensitive [field("reason", &change.reason)];
        CreateObject -> Key, since 5, reserve false, text true,
            sensitive [Attribute::sensitive_fields(&change.object.attributes)];
        SetAttributes -> Key, since 5, reserve false, text true,
            sensitive [Attribute::sensitive_fields(&change.attributes)];
        RevokeObject -> Key, since 5, reserve true, text false, sensitive [];
        RestoreKeyWith -> Key, since 5, reserve false, text true, sensitive [];
        PutTransitKey -> Key, since 5, reserve false, text true, sensitive [];
        PutAlias -> Key, since 5, reserve false, text false, sensitive [];
        DeleteAlias -> Key, since 5, reserve false, text false, sensitive [];
        SetTags -> Key, since 5, reserve false, text false, sensitive [change.sensitive_fields()];
        CreateTaggedKey -> Key, since 5, reserve false, text true,
            sensitive [change.key.sensitive_fields()];
        DeleteMaterial -> Key, since 5, reserve true, text false, sensitive [];
        ReleaseName -> Key, since 6, reserve false, text false, sensitive [];
        RestoreName -> Key, since 6, reserve false, text false, sensitive [];
        DeleteKey -> Key, since 6, reserve true, text false, sensitive [];
        RestoreDeletedKey -> Key, since 6, reserve false, text false, sensitive [];
        RotateOnDemand -> Key, since 6, reserve false, text false, sensitive [];
        LinkKey -> Key, since 7, reserve false, text true,
            sensitive [change.key.sensitive_fields()];
        LinkVersion -> Key, since 7, reserve false, text false, sensitive [];
        RecoverKey -> Key, since 8, reserve false, text false, sensitive [];
    }
}

impl KeyChange {
    /// See [`Change::adds_material`](crate::Change::adds_material).
    pub(crate) fn adds_material(&self) -> bool {
        if let Self::PutTransitKey(put) = self {
            return !put.versions.is_empty();
        }
        matches!(
            self,
            Self::CreateKey(_)
                | Self::CreateKeyWith(_)
                | Self::CreateTaggedKey(_)
                | Self::CreateObject(_)
                | Self::RotateKey(_)
                | Self::RotateOnDemand(_)
                | Self::StageVersion(_)
                | Self::ImportMaterial(_)
                | Self::RestoreKey(_)
                | Self::RestoreKeyWith(_)
                | Self::RestoreDeletedKey(_)
                | Self::LinkKey(_)
                | Self::LinkVersion(_)
                | Self::RecoverKey(_)
        )
    }

    /// Returns the namespace and name of the affected key, and the version if the change targets
    /// one.
    pub(crate) fn affected_key(&self) -> (&Namespace, &KeyName, Option<Version>) {
        let (target, version) = match self {
            Self::CreateKey(it) => return (&it.namespace, &it.name, None),
            Self::CreateKeyWith(it) => return (&it.key.namespace, &it.key.name, None),
            Self::RestoreKey(it) => return (&it.key.namespace, &it.key.name, None),
            Self::RestoreKeyWith(it) => {
                return (&it.restore.key.namespace, &it.restore.key.name, None);
            }
            Self::CreateObject(it) => return (&it.object.key.namespace, &it.object.key.name, None),
            Self::CreateTaggedKey(it) => return (&it.key.namespace, &it.key.name, None),
            Self::LinkKey(new) => return (&new.key.namespace, &new.key.name, None),
            Self::LinkVersion(new) => (&new.rotation.target, None),
            Self::RecoverKey(recovery) => match &recovery.saved.versions[..] {
                [only] => (&recovery.target, Some(only.id.version)),
                // The record's details list the versions, which need not include the primary one.
                _ => (&recovery.target, Some(Version(0))),
            },
            Self::ReleaseName(it) => (&it.target, None),
            Self::RestoreName(it) => (&it.target, None),
            Self::DeleteKey(it) => (&it.target, None),
            Self::RestoreDeletedKey(it) => (&it.target, None),
            Self::RotateOnDemand(it) => (&it.0.target, None),
            Self::PutAlias(it) => (&it.target, None),
            Self::DeleteAlias(it) => (&it.target, None),
            Self::SetTags(it) => (&it.target, None),
            Self::DeleteMaterial(it) => (&it.target, None),
            Self::SetAttributes(it) => (&it.target, None),

            Self::PutTransitKey(it) => (&it.target, None),
            Self::RevokeObject(it) => (&it.target, None),
            Self::UpdateKey(it) => (&it.target, None),
            Self::AmendKey(it) => (&it.target, None),
            Self::RotateKey(it) => (&it.target, None),
            Self::StageVersion(it) => (&it.0.target, None),
            Self::AcceptExposure(it) => (&it.target, None),
            Self::EnableKey(it) => (&it.target, None),
            Self::DisableKey(it) => (&it.target, None),
            Self::ScheduleKeyDestruction(it) => (&it.target, None),
            Self::CancelKeyDestruction(it) => (&it.target, None),
            Self::BeginImport(it) => (&it.target, None),
            Self::TakeStep(it) => (&it.target, it.version),
            Self::EnableVersion(it) => (&it.target, Some(it.version)),
            Self::DisableVersion(it) => (&it.target, Some(it.version)),
            Self::ScheduleVersionDestruction(it) => (&it.target, Some(it.version)),
            Self::CancelVersionDestruction(it) => (&it.target, Some(it.version)),
            Self::SetPrimary(it) => (&it.target, Some(it.version)),
            Self::ImportMaterial(it) => (&it.target, Some(it.version)),
            Self::StoreChain(it) => (&it.target, Some(it.version)),
        };
        (&target.namespace, &target.name, version)
    }
}

/// The key that a change applies to and, optionally, the revision that the key must still have.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct KeyChangeTarget {
    pub namespace: Namespace,
    pub name: KeyName,
    pub revision: Option<Revision>,
}

impl KeyChangeTarget {
    /// The target of a change's later steps, after its first step has checked the revision.
    pub(super) fn at_any_revision(&self) -> Self {
        Self { revision: None, ..self.clone() }
    }
}

/// Creates a key with its first version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateKey {
    pub namespace: Namespace,
    pub name: KeyName,
    pub id: KeyId,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub description: String,
    pub labels: BTreeMap<Label, Label>,
    pub rotation_period: Option<Span>,
    pub traits: KeyTraits,
    pub deletion_protection: bool,
    /// The wrapped material of the first version. Ignored if the key's material is to be imported.
    pub wrapped: WrappedMaterial,
}

/// Updates a key's description, labels, rotation period or deletion protection.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct UpdateKey {
    pub target: KeyChangeTarget,
    pub patch: KeyPatch,
}

impl CreateKey {
    fn format(&self) -> u16 {
        let purpose = if self.purpose == Purpose::EncryptDecrypt {
            1
        } else if self.purpose == Purpose::PublicOnly {
            KMIP_FORMAT
        } else {
            LIFECYCLE_FORMAT
        };
        let algorithm = self.algorithm.material().since_format;
        purpose.max(algorithm).max(self.traits.since_format()).max(self.name.since_format())
    }
}

/// A merge patch (RFC 7396) for a key's metadata. A label set to `None` is removed.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeyPatch {
    pub description: Option<String>,
    pub labels: BTreeMap<Label, Option<Label>>,
    /// Removes all labels before `labels` are set.
    pub clear_labels: bool,
    #[serde(with = "given")]
    pub rotation_period: Option<Option<Span>>,
    pub deletion_protection: Option<bool>,
}

/// Adds a new version to a key and makes it primary.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateKey {
    pub target: KeyChangeTarget,
    /// The key's latest version when the rotation was prepared. The change is rejected if there is
    /// a newer one.
    pub from: Version,
    pub wrapped: WrappedMaterial,
}

/// Re-enables a disabled or suspended key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EnableKey {
    pub target: KeyChangeTarget,
}

/// Disables a key, which blocks all cryptographic operations with it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DisableKey {
    pub target: KeyChangeTarget,
}

/// Schedules a key's destruction. If `after` is `None`, the cluster's default waiting period
/// applies.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ScheduleKeyDestruction {
    pub target: KeyChangeTarget,
    pub after: Option<Span>,
}

/// Cancels a key's scheduled destruction and leaves the key disabled.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CancelKeyDestruction {
    pub target: KeyChangeTarget,
}

/// Re-enables a disabled or suspended key version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EnableVersion {
    pub target: KeyChangeTarget,
    pub version: Version,
}

/// Disables one version of a key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DisableVersion {
    pub target: KeyChangeTarget,
    pub version: Version,
}

/// Schedules the destruction of one key version after a waiting period.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ScheduleVersionDestruction {
    pub target: KeyChangeTarget,
    pub version: Version,
    pub after: Option<Span>,
}

/// Cancels a key version's scheduled destruction and leaves the version disabled.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CancelVersionDestruction {
    pub target: KeyChangeTarget,
    pub version: Version,
}

/// Creates a key with lifecycle settings, such as dates and usage limits.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateKeyWith {
    pub key: CreateKey,
    pub life: LifecyclePatch,
}

/// Updates a key's metadata and the lifecycle settings that state format 4 added.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AmendKey {
    pub target: KeyChangeTarget,
    pub patch: KeyPatch,
    pub life: LifecyclePatch,
}

/// Changes the lifecycle state of a key, or of one key version if `version` is set, for example by
/// suspending it. The command returns the updated key or version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct TakeStep {
    pub target: KeyChangeTarget,
    pub version: Option<Version>,
    pub step: LifecycleStep,
}

/// Makes an existing version the key's primary version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetPrimary {
    pub target: KeyChangeTarget,
    pub version: Version,
}

/// Creates and returns a temporary wrapping key, to which the caller encrypts the material to
/// import.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginImport {
    pub target: KeyChangeTarget,
    pub import_key: CreateKey,
}

/// Imports external key material into a key version. The version must be one of these: an existing
/// version that is waiting for material, one that already has the same material, or the key's next
/// new version.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ImportMaterial {
    pub target: KeyChangeTarget,
    /// The single-use wrapping key of this import, which this change destroys.
    pub import_key: KeyId,
    pub version: Version,
    pub wrapped: WrappedMaterial,
    pub imported: ImportMetadata,
}

/// Restores a single key from its backup.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RestoreKey {
    pub key: Key,
    pub usage: Usage,
    /// All versions of the key with their usage counters, in ascending order.
    pub versions: Vec<(KeyVersion, Usage)>,
    /// Whether the key backup provably comes from this cluster, or from a cluster related to it by
    /// a restore. Only such a backup may add versions to an existing key.
    pub is_of_lineage: bool,
}

/// Stores a key version's certificate chain, as concatenated DER certificates.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct StoreChain {
    pub target: KeyChangeTarget,
    pub version: Version,
    pub chain: Vec<u8>,
}

/// Starts a two-step key rotation by adding a key version without making it primary. [`SetPrimary`]
/// is the second step.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct StageVersion(pub RotateKey);

/// Rotates a key and keeps the date of its next automatic rotation, as AWS KMS does.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateOnDemand(pub RotateKey);

/// Records that a key's owner accepts the risk from all HSM losses, cluster restores and recoveries
/// so far. The key is then no longer reported as needing attention because of them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AcceptExposure {
    pub target: KeyChangeTarget,
    /// Why the key's owner accepts the risk of continuing to use the key. This text is used only
    /// for the audit log.
    pub reason: String,
}

/// Creates a KMIP object or, if `public` is set, both objects of a key pair.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateObject {
    pub object: NewObject,
    pub public: Option<NewObject>,
}

/// A KMIP object to create. It is pre-active until its activation date or an explicit activation.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NewObject {
    pub key: CreateKey,
    pub life: LifecyclePatch,
    pub properties: KmipProperties,
    pub attributes: Vec<Attribute>,
    /// The object that gives up its names, and is linked to the new one as its replacement.
    pub replaces: Option<KeyName>,
}

/// Replaces a key's attributes and links, and updates its dates and restrictions with them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetAttributes {
    pub target: KeyChangeTarget,
    pub attributes: Vec<Attribute>,
    pub restrictions: Option<Restrictions>,
    pub life: LifecyclePatch,
}

/// Deactivates a key, even a pre-active one, or marks it as compromised, and stores the reason.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeObject {
    pub target: KeyChangeTarget,
    pub step: LifecycleStep,
    pub reason: Attribute,
}

/// Restores a single key from a backup that includes attributes.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RestoreKeyWith {
    pub restore: RestoreKey,
    pub attributes: KeyAttributes,
}

/// Creates or updates a key in one step, as the requests of Vault's transit API and a migration from
/// Vault need. The parts are applied in the order of the fields.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PutTransitKey {
    pub target: KeyChangeTarget,
    /// The key to create as `target`. Its material and its rotation period are ignored.
    pub new: Option<CreateKey>,
    pub transit: TransitProperties,
    /// The key's next versions. The last one becomes primary.
    pub versions: Vec<KeyVersion>,
    /// Schedules the destruction of all versions before this one.
    pub destroy_before: Option<Version>,
    pub patch: KeyPatch,
    pub life: LifecyclePatch,
}

/// Deletes the imported material of the primary version at once. The same material can be imported again.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteMaterial {
    pub target: KeyChangeTarget,
}
