//! Which operations can be put under an approval rule.

use crate::{Action, Right, RightGroup, words};

words! {
    /// The state of a request that needs approval.
    ApprovalState {
        Pending = "pending",
        /// Enough people have approved, and the requester can execute the request.
        Approved = "approved",
        Executed = "executed",
        Rejected = "rejected",
        Cancelled = "cancelled",
        Expired = "expired",
    }
}

impl Right {
    /// Whether a rule can require approval for this permission. Reads, revocations, cryptographic
    /// operations and the upkeep of the cluster never wait for one.
    pub fn can_need_approval(self) -> bool {
        use RightGroup::{DelegateKeys, ExportKeys, ManageAccess, ManageAudit, ManageKeys};
        let never = [
            Self::DrawRandom,
            Self::ImportParameters,
            Self::DeleteIssuer,
            Self::RefreshIssuer,
            Self::ListAuditSinks,
            Self::ListAuditWitnesses,
        ];
        self == Self::UpdateSettings
            || (self.is_in(&[ManageKeys, ExportKeys, DelegateKeys, ManageAccess, ManageAudit])
                && !never.contains(&self))
    }

    /// The permissions that a rule covers if it lists `operation`, which is a permission or a group of
    /// them: those, and all others that share an effect with one. Empty if `operation` is unknown, or
    /// cannot need approval.
    pub fn covered_by(operation: &str) -> impl Iterator<Item = Self> {
        let right = operation.parse::<Self>().ok();
        let group = operation.parse::<RightGroup>().ok();
        let is_named =
            move |it: &Self| Some(*it) == right || group.is_some_and(|group| it.is_in(&[group]));
        let effects: Vec<_> =
            Self::ALL.iter().copied().filter(is_named).flat_map(Self::effects).collect();
        let is_covered =
            move |it: &Self| is_named(it) || effects.iter().any(|effect| it.has_effect(**effect));
        Self::ALL.iter().copied().filter(move |it| it.can_need_approval() && is_covered(it))
    }
}

impl Action {
    /// Whether some request with this action can need approval.
    pub fn can_need_approval(self) -> bool {
        self.right().is_some_and(Right::can_need_approval)
            || self.further_effects().iter().any(|effect| effect.can_need_approval())
    }
}

#[test]
fn a_rule_covers_equivalents_but_never_a_revocation_or_a_read() {
    let covered = |operation| Right::covered_by(operation).collect::<Vec<_>>();
    assert_eq!(
        covered("schedule_version_destruction"),
        [Right::ScheduleKeyDestruction, Right::ScheduleVersionDestruction]
    );
    assert_eq!(covered("export_keys"), covered("back_up_key"));
    assert!(covered("create_binding").contains(&Right::PutPolicy));
    for operation in
        ["disable_key", "revoke_access", "delete_issuer", "encrypt", "read_keys", "nonsense"]
    {
        assert_eq!(covered(operation), [], "{operation}");
    }
    assert!(Right::ALL.iter().all(|it| !it.can_need_approval() || !(it.revokes() || it.reads())));
}
