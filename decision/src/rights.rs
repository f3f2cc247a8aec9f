//! What can be permitted, to whom, and what each permit is good for.

use terms::{Action, TokenRole};

mod sealed {
    pub trait Sealed {}
}

/// Something a caller may be allowed to do. The table below is complete: no other crate adds to it.
pub trait Verb: sealed::Sealed {
    const ALLOWED: &'static [TokenRole];
}

macro_rules! verbs {
    ($($(#[$doc:meta])* $verb:ident: $($role:ident)|+;)*) => {
        $(
            $(#[$doc])*
            #[derive(Debug)]
            pub enum $verb {}
            impl sealed::Sealed for $verb {}
            impl Verb for $verb {
                const ALLOWED: &'static [TokenRole] = &[$(TokenRole::$role),+];
            }
        )*
    };
}

verbs! {
    /// To be known, and nothing else.
    BeKnown: Operator | Officer | User | Auditor;
    ReadKeys: Officer | User | Auditor;
    ChangeKeys: Officer;
    /// To have keys unwrapped, and to encrypt and decrypt with them.
    UseKeys: User;
    DrawRandom: Officer | User;
    ReadTokens: Operator | Auditor;
    ChangeTokens: Operator;
    ReadCluster: Operator | Auditor;
    /// To see the KEK as it is wrapped to recovery kits.
    ReadEscrow: Operator;
    ChangeCluster: Operator;
    MakeBackup: Operator;
    ReadAudit: Auditor;
    /// And witnesses. A URL is often a credential.
    ReadSinks: Operator;
}

/// A verb whose permit may be had without `Lane::release`: all but the uses.
pub trait Direct: Verb {}

impl Direct for BeKnown {}
impl Direct for ReadKeys {}
impl Direct for ChangeKeys {}
impl Direct for ReadTokens {}
impl Direct for ChangeTokens {}
impl Direct for ReadCluster {}
impl Direct for ReadEscrow {}
impl Direct for ChangeCluster {}
impl Direct for MakeBackup {}
impl Direct for ReadAudit {}
impl Direct for ReadSinks {}

/// The duties that allow an action, any of which is enough. None where nobody has to be known.
///
/// For those who are told of it: a service asks for its permit by itself. Whether the two say the same is
/// tested on a cluster (`chaos-tests/tests/stories/openapi.rs`).
pub const fn duties(action: Action) -> &'static [TokenRole] {
    match action {
        Action::Live | Action::Ready | Action::Settled | Action::Health | Action::Openapi => &[],
        Action::Authenticate | Action::Record => BeKnown::ALLOWED,
        Action::ListKeys | Action::ShowKey | Action::ListVersions => ReadKeys::ALLOWED,
        Action::CreateKey
        | Action::UpdateKey
        | Action::RotateKey
        | Action::DisableKey
        | Action::EnableKey
        | Action::ScheduleKeyDestruction
        | Action::CancelKeyDestruction
        | Action::DisableVersion
        | Action::EnableVersion
        | Action::ScheduleVersionDestruction
        | Action::CancelVersionDestruction => ChangeKeys::ALLOWED,
        Action::Encrypt
        | Action::Decrypt
        | Action::DecryptAny
        | Action::Reencrypt
        | Action::MakeDataKey => UseKeys::ALLOWED,
        Action::DrawRandom => DrawRandom::ALLOWED,
        Action::ListTokens | Action::ListSeenTokens => ReadTokens::ALLOWED,
        Action::CreateToken | Action::RevokeToken => ChangeTokens::ALLOWED,
        Action::ShowCluster
        | Action::ListJoinTokens
        | Action::ListJoins
        | Action::ListExposedVersions
        | Action::ShowCa
        | Action::ShowOperators
        | Action::ListTombstones
        | Action::ShowSettings => ReadCluster::ALLOWED,
        Action::ListRecoveryKits => ReadEscrow::ALLOWED,
        Action::CreateJoinToken
        | Action::RevokeJoinToken
        | Action::GrantJoins
        | Action::ApproveJoin
        | Action::RemoveNode
        | Action::CordonNode
        | Action::UncordonNode
        | Action::TransferLeader
        | Action::RotateKek
        | Action::RotateCa
        | Action::DropFormerCa
        | Action::RotateOperators
        | Action::MakeSnapshot
        | Action::UpdateSettings
        | Action::PinRecoveryKit
        | Action::CreateSink
        | Action::UpdateSink
        | Action::DeleteSink
        | Action::UpdateWitnesses
        | Action::PruneAudit
        | Action::DropRecoveryKit => ChangeCluster::ALLOWED,
        Action::ListSinks | Action::ShowSink | Action::ListWitnesses => ReadSinks::ALLOWED,
        Action::MakeBackup => MakeBackup::ALLOWED,
        Action::ShowAudit
        | Action::SearchAudit
        | Action::ShowAuditEntry
        | Action::ProveAuditEntry
        | Action::TailAudit
        | Action::ShowCheckpoint
        | Action::ShowTile
        | Action::ProveConsistency
        | Action::ShowAuditSigners
        | Action::TagText => ReadAudit::ALLOWED,
    }
}

/// What a right lets its holder commit: changes of this group.
pub trait Permits<Group>: Verb {}

macro_rules! permits {
    ($($verb:ident: $($group:ident)|+;)*) => {
        $($(impl Permits<domain::$group> for $verb {})+)*
    };
}

permits! {
    ChangeKeys: KeyChange;
    ChangeTokens: AccessChange;
    ChangeCluster: KekChange | MemberChange | JoinChange | KitChange | AuthorityChange
        | ExposureChange | ClusterChange | AuditChange | SinkChange | WitnessChange;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Duties are apart: no single role both makes keys and uses them, or runs the cluster too.
    #[test]
    fn no_role_has_two_duties() {
        let duties: [(&str, &[TokenRole]); 4] = [
            ("changes keys", ChangeKeys::ALLOWED),
            ("uses keys", UseKeys::ALLOWED),
            ("changes tokens", ChangeTokens::ALLOWED),
            ("changes the cluster", ChangeCluster::ALLOWED),
        ];
        for (duty, allowed) in duties {
            assert!(!allowed.contains(&TokenRole::Auditor), "an auditor {duty}");
            for (other, others) in duties {
                let keys = |name: &str| name.ends_with("keys");
                if duty != other && (keys(duty) || keys(other)) {
                    assert!(allowed.iter().all(|role| !others.contains(role)), "{duty}, {other}");
                }
            }
        }
    }
}
