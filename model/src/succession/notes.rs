//! What a restore or recovery must tell its operator. "The list" is the tombstone list that was given
//! to the restore, and "the state" is the content of the backup.

use std::collections::BTreeSet;

use model_types::{KeyId, KeyName, Name, Namespace, Scope, TokenRole, Version};

use crate::RoleHolder;
use crate::keys::Key;
use crate::machine::{Changes, tables};

/// Something that a restore or recovery did or could not do, and that its operator may not expect.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum SuccessionNote {
    /// The tombstone list is older than the backup, or from another cluster. The restore added its
    /// restrictions, but cancelled no destruction.
    ListNotNewer,
    /// The list has no complete record of credentials that is newer than the state.
    AccessNotCovered,
    /// The list is from before release 0.5, and has no policies, profiles, machines or kits.
    RulesNotCovered,
    /// The list is from before release 0.6, and has no [`crate::ListedRestrictions`].
    RestrictionsNotCovered,
    /// A key's protective setting was turned on, because the list has it.
    SettingRestored {
        key: KeyReference,
        setting: &'static str,
    },
    /// The `forbid` statements of a listed policy were stored as the policy `id`.
    ForbidRestored {
        scope: Scope,
        id: Name,
        listed_id: Name,
    },
    /// There was no room for a listed `forbid` policy, so its namespace was frozen.
    ForbidOverQuota {
        scope: Scope,
        listed_id: Name,
    },
    /// The list reports an erasure, but does not prove that it concerned all of this material.
    /// The key or version is disabled, unless it stays scheduled for destruction.
    ErasureUnproven {
        key: KeyReference,
        /// The versions for which the list does prove it.
        erased: Vec<Version>,
        stays_scheduled: bool,
    },
    /// The list shows that a scheduled destruction was cancelled. The key or version is disabled.
    DestructionCancelled(KeyReference),
    /// The list reports a scheduled destruction that may have been cancelled. The key or version is
    /// disabled instead.
    DestructionNotScheduled(KeyReference),
    /// The list is about another version with the same number, so this one is unchanged.
    OtherVersion(KeyReference),
    /// A rule was removed or restricted, because the list shows that it had been deleted or changed.
    RevocationRepeated(RepeatedRevocation),
    /// The list shows that this policy had been deleted or changed. It stays, because it forbids.
    ForbidKept(String),
    /// The list shows that the AWS policy of this key had been deleted or changed. It stays in force.
    KeyPolicyKept(Scope),
    /// The list shows that these kinds of rule differed, but does not contain the rules.
    RulesDiffer(BTreeSet<String>),
    /// The list has dropped the last recovery kit that the state had.
    NoKitLeft,
    Dropped(DroppedRecords, usize),
}

/// The access that a restore removed, because the list lacks it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RepeatedRevocation {
    Binding {
        holder: RoleHolder,
        role: TokenRole,
        scope: Scope,
    },
    Kit {
        name: String,
    },
    FrozenNamespace(Namespace),
    Policy {
        scope: Scope,
        id: Name,
        text: String,
    },
    Machine {
        namespace: Namespace,
        name: Name,
    },
    /// `ca` includes the namespace, here and below.
    Profile {
        ca: String,
        name: Name,
    },
    Requesters {
        ca: String,
        profile: Name,
        holders: Vec<RoleHolder>,
        acme_bindings: Vec<Name>,
    },
    AcmeBinding {
        ca: String,
        name: Name,
    },
    OpenidKey {
        namespace: Namespace,
        key: KeyId,
    },
}

/// Names a key, or one of its versions.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyReference {
    pub namespace: Namespace,
    pub name: KeyName,
    pub version: Option<Version>,
}

/// A kind of record that users must create again after a restore or recovery.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DroppedRecords {
    AccessKeys,
    AcmeBindings,
    ApprovalRequests,
    PreferredZone,
}

impl KeyReference {
    pub(crate) fn new(key: &Key, version: Option<Version>) -> Self {
        Self { namespace: key.namespace.clone(), name: key.name.clone(), version }
    }
}

/// Returns a note for each kind of [`DroppedRecords`] that `changes` deletes, with their number.
pub(super) fn dropped(changes: &Changes) -> impl Iterator<Item = SuccessionNote> + '_ {
    let kinds = [
        (DroppedRecords::AccessKeys, tables::ACCESS_KEY),
        (DroppedRecords::AcmeBindings, tables::ACME_BINDING),
        (DroppedRecords::ApprovalRequests, tables::APPROVAL),
        (DroppedRecords::PreferredZone, tables::PREFERRED_ZONE),
    ];
    kinds.into_iter().filter_map(|(kind, table)| {
        let writes = changes.range(vec![table]..vec![table + 1]);
        let count = writes.filter(|(_, value)| value.is_none()).count();
        (count > 0).then_some(SuccessionNote::Dropped(kind, count))
    })
}
