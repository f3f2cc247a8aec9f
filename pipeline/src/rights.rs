//! The kinds of permits: for which rights each is given, and what it is good for.

use model_types::{Right, RightGroup};

mod sealed {
    pub trait Sealed {}
}

/// A kind of permit. The table below is complete: no other crate adds to it.
pub trait Verb: sealed::Sealed {
    /// Of the rights for which such a permit is given.
    const GROUPS: &'static [RightGroup];
    /// Whether it can be spent on a commit.
    const CHANGES: bool;

    /// A verb that asks for another kind of permit than its action has is a fault of ours.
    fn covers(right: Option<Right>) -> bool {
        right.map_or(Self::GROUPS.is_empty(), |right| right.is_in(Self::GROUPS))
    }
}

macro_rules! verbs {
    ($($(#[$doc:meta])* $verb:ident, changes = $changes:literal: $($group:ident)|*;)*) => {
        $(
            $(#[$doc])*
            #[derive(Debug)]
            pub enum $verb {}

            impl sealed::Sealed for $verb {}

            impl Verb for $verb {
                const GROUPS: &'static [RightGroup] = &[$(RightGroup::$group),*];
                const CHANGES: bool = $changes;
            }
        )*
    };
}

verbs! {
    /// To be known, and nothing else.
    BeKnown, changes = false: ;
    ReadKeys, changes = false: ReadKeys;
    ChangeKeys, changes = true: ManageKeys | RevokeKeys;
    /// To have keys unwrapped, and to encrypt and decrypt with them.
    UseKeys, changes = false: UseKeys;
    /// To take material out of the cluster, however it is protected on the way.
    ExportKeys, changes = false: ExportKeys;
    /// And to hash: neither touches a key.
    DrawRandom, changes = false: UseKeys;
    ReadAccess, changes = false: ReadAccess;
    ChangeAccess, changes = true: ManageAccess | RevokeAccess;
    ReadCluster, changes = false: ReadCluster;
    /// To see the KEK as it is wrapped to recovery kits.
    ReadEscrow, changes = false: RunCluster;
    ChangeCluster, changes = true: RunCluster | ManageAudit;
    MakeBackup, changes = false: RunCluster;
    ReadAudit, changes = false: ReadAuditLog;
    /// And witnesses. A URL is often a credential.
    ReadSinks, changes = false: ManageAudit;
}

/// A verb whose permit has keys unwrapped.
pub trait Unwraps: Verb {}

impl Unwraps for UseKeys {}
impl Unwraps for ExportKeys {}

/// A verb whose permit may be had without `Lane::release`: all but the uses.
pub trait Direct: Verb {}

impl Direct for BeKnown {}
impl Direct for ReadKeys {}
impl Direct for ChangeKeys {}
impl Direct for ReadAccess {}
impl Direct for ChangeAccess {}
impl Direct for ReadCluster {}
impl Direct for ReadEscrow {}
impl Direct for ChangeCluster {}
impl Direct for MakeBackup {}
impl Direct for ReadAudit {}
impl Direct for ReadSinks {}

/// What a right lets its holder commit: changes of this group.
pub trait Permits<Group>: Verb {}

macro_rules! permits {
    ($($verb:ident: $($group:ident)|+;)*) => {
        $($(impl Permits<model::$group> for $verb {})+)*
    };
}

permits! {
    ChangeKeys: KeyChange;
    ChangeAccess: AccessChange | NamespaceChange | PolicyChange | IssuerChange;
    ChangeCluster: KekChange | MemberChange | JoinChange | KitChange | AuthorityChange
        | ExposureChange | ClusterChange | AuditChange | SinkChange | WitnessChange;
}

#[cfg(test)]
mod tests {
    use model_types::TokenRole;

    use super::*;

    /// Duties are apart: no single role both makes keys and uses them, or runs the cluster too.
    #[test]
    fn no_role_has_two_duties() {
        // Several may revoke a grant, or draw random bytes.
        let is_shared = |right: Right| right.revokes() || right == Right::DrawRandom;
        let roles = |covers: fn(Option<Right>) -> bool| -> Vec<_> {
            let duties = || Right::ALL.iter().filter(|it| covers(Some(**it)) && !is_shared(**it));
            TokenRole::ALL.iter().copied().filter(|role| duties().any(|it| role.has(*it))).collect()
        };
        assert_eq!(roles(ChangeKeys::covers), [TokenRole::Officer]);
        assert_eq!(roles(UseKeys::covers), [TokenRole::User]);
        assert_eq!(roles(ExportKeys::covers), []);
        assert_eq!(roles(ChangeCluster::covers), [TokenRole::Operator]);
        assert_eq!(roles(ChangeAccess::covers), [TokenRole::Operator, TokenRole::Admin]);
    }
}
