//! Decides which requests wait for a CPU slot (docs/operating/load.md).

use model_types::{Action, RequestKind, Right};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Scheduling {
    Immediate,
    /// Other callers in the namespace cannot delay the request.
    CredentialQueue,
    BothQueues,
}

impl Scheduling {
    pub(super) fn of(action: Action, is_dry_run: bool) -> Self {
        match action.kind() {
            RequestKind::CryptoOperation if is_dry_run => Self::BothQueues,
            // A cryptographic operation estimates its own cost.
            RequestKind::CryptoOperation | RequestKind::Public => Self::Immediate,
            RequestKind::Local
            | RequestKind::Read
            | RequestKind::Change
            | RequestKind::NonIdempotent => {
                if ends_access(action) || is_cheap(action) {
                    Self::Immediate
                } else if helps_in_incident(action)
                    || action.right().is_some_and(Right::is_cluster_scoped)
                {
                    Self::CredentialQueue
                } else {
                    Self::BothQueues
                }
            }
        }
    }
}

/// These must work even for the credential that floods the node.
fn ends_access(action: Action) -> bool {
    use Action as A;
    action.guarded_right().is_some_and(Right::revokes)
        || matches!(
            action,
            A::Logout
                | A::RevokeToken
                | A::RevokeJoinToken
                | A::RetireGrant
                | A::DeleteIssuer
                | A::RevokeIssued
                | A::RevokeThroughAcme
                | A::FreezeNamespace
                | A::RemoveNode
        )
}

/// Frequent requests whose work has a small bound.
fn is_cheap(action: Action) -> bool {
    use Action as A;
    matches!(
        action,
        A::Login
            | A::Authenticate
            | A::CatchUp
            | A::ShowSelf
            | A::ShowCluster
            | A::Record
            | A::CreateKey
            | A::ShowKey
            | A::ShowPublicKey
            | A::ShowTransitKey
    )
}

/// The lookups and approvals that precede a revocation, and the changes that restrict access.
fn helps_in_incident(action: Action) -> bool {
    use Action as A;
    matches!(
        action,
        A::ListTokens
            | A::ShowToken
            | A::ShowPrincipalNames
            | A::ListBindings
            | A::ListGrants
            | A::ListMachines
            | A::ShowMachine
            | A::ListAccessKeys
            | A::ListClientCertificates
            | A::RequestApproval
            | A::ListApprovals
            | A::ShowApproval
            | A::ApproveRequest
            | A::ExecuteApproval
            | A::ShowNamespace
            | A::UpdateNamespace
            | A::PutPolicy
    )
}

#[test]
fn no_action_that_ends_access_waits() {
    let words =
        ["Revoke", "Disable", "Suspend", "Compromise", "Freeze", "Retire", "Refuse", "RemoveNode"];
    let ends_access =
        |action: &&Action| words.iter().any(|word| format!("{action:?}").starts_with(word));
    let actions: Vec<_> = Action::ALL.iter().filter(ends_access).collect();
    assert!(actions.len() > 15, "{actions:?}");
    for action in actions {
        assert_eq!(Scheduling::of(*action, false), Scheduling::Immediate, "{action:?}");
    }
    assert_eq!(Scheduling::of(Action::WhoCan, false), Scheduling::BothQueues);
    assert_eq!(Scheduling::of(Action::CordonNode, false), Scheduling::CredentialQueue);
}
