//! What can be permitted, to whom, and what each permit is good for.

use std::collections::BTreeSet;

use terms::{Action, TokenRole};

/// The roles that allow something.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Duties {
    /// None where nobody has to be known.
    pub roles: &'static [TokenRole],
    /// Else any of them is enough.
    pub needs_all: bool,
}

impl Duties {
    const NONE: Self = Self { roles: &[], needs_all: false };

    pub fn allow(self, held: &BTreeSet<TokenRole>) -> bool {
        let (mut roles, is_held) = (self.roles.iter(), |role| held.contains(role));
        if self.needs_all { roles.all(is_held) } else { roles.any(is_held) }
    }
}

mod sealed {
    pub trait Sealed {}
}

/// Something a caller may be allowed to do. The table below is complete: no other crate adds to it.
pub trait Verb: sealed::Sealed {
    const DUTIES: Duties;
}

macro_rules! verbs {
    ($($(#[$doc:meta])* $verb:ident: $($role:ident)|+ $(& $also:ident)?;)*) => {
        $(
            $(#[$doc])*
            #[derive(Debug)]
            pub enum $verb {}
            impl sealed::Sealed for $verb {}
            impl Verb for $verb {
                const DUTIES: Duties = Duties {
                    roles: &[$(TokenRole::$role,)+ $(TokenRole::$also)?],
                    needs_all: !<[TokenRole]>::is_empty(&[$(TokenRole::$also)?]),
                };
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
    /// To take material out of the cluster, however it is protected on the way.
    ExportKeys: Officer & User;
    /// And to hash: neither touches a key.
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

/// A verb whose permit has keys unwrapped.
pub trait Unwraps: Verb {}

impl Unwraps for UseKeys {}
impl Unwraps for ExportKeys {}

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

/// The duties that allow an action.
///
/// For those who are told of it: a service asks for its permit by itself. Whether the two say the same is
/// tested on a cluster (`chaos-tests/tests/stories/openapi.rs`).
pub const fn duties(action: Action) -> Duties {
    match action {
        Action::Live
        | Action::Ready
        | Action::Settled
        | Action::Health
        | Action::Openapi
        | Action::ShowJwks => Duties::NONE,
        Action::Authenticate | Action::Record => BeKnown::DUTIES,
        Action::ListKeys
        | Action::ShowKey
        | Action::ListVersions
        | Action::ShowPublicKey
        | Action::ListCertificates
        | Action::ShowBackupRecipient => ReadKeys::DUTIES,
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
        | Action::CancelVersionDestruction
        | Action::ActivateKey
        | Action::SuspendKey
        | Action::DeactivateKey
        | Action::CompromiseKey
        | Action::ActivateVersion
        | Action::SuspendVersion
        | Action::DeactivateVersion
        | Action::CompromiseVersion
        | Action::SetPrimary
        | Action::StoreCertificate
        | Action::MakeImportParameters
        | Action::ImportKey
        | Action::RestoreKey => ChangeKeys::DUTIES,
        Action::Encrypt
        | Action::Decrypt
        | Action::DecryptAny
        | Action::Reencrypt
        | Action::MakeDataKey
        | Action::Sign
        | Action::Verify
        | Action::Mac
        | Action::VerifyMac
        | Action::Agree
        | Action::Encapsulate
        | Action::Decapsulate
        | Action::Derive
        | Action::MakeDataKeyPair
        | Action::Wrap
        | Action::Unwrap
        | Action::MakeCsr
        | Action::SignCertificate => UseKeys::DUTIES,
        Action::ExportKey | Action::BackUpKey => ExportKeys::DUTIES,
        Action::DrawRandom | Action::Hash => DrawRandom::DUTIES,
        Action::ListTokens | Action::ListSeenTokens => ReadTokens::DUTIES,
        Action::CreateToken | Action::RevokeToken => ChangeTokens::DUTIES,
        Action::ShowCluster
        | Action::ListJoinTokens
        | Action::ListJoins
        | Action::ListExposedVersions
        | Action::ShowCa
        | Action::ShowOperators
        | Action::ListTombstones
        | Action::ShowSettings => ReadCluster::DUTIES,
        Action::ListRecoveryKits => ReadEscrow::DUTIES,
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
        | Action::DropRecoveryKit => ChangeCluster::DUTIES,
        Action::ListSinks | Action::ShowSink | Action::ListWitnesses => ReadSinks::DUTIES,
        Action::MakeBackup => MakeBackup::DUTIES,
        Action::ShowAudit
        | Action::SearchAudit
        | Action::ShowAuditEntry
        | Action::ProveAuditEntry
        | Action::TailAudit
        | Action::ShowCheckpoint
        | Action::ShowTile
        | Action::ProveConsistency
        | Action::ShowAuditSigners
        | Action::TagText => ReadAudit::DUTIES,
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
            ("changes keys", ChangeKeys::DUTIES.roles),
            ("uses keys", UseKeys::DUTIES.roles),
            ("changes tokens", ChangeTokens::DUTIES.roles),
            ("changes the cluster", ChangeCluster::DUTIES.roles),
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
