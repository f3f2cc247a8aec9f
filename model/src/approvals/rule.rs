//! Approval rules, and which of them apply to a request.

use std::collections::BTreeSet;

use model_types::{AuthMethod, Name, Namespace, Revision, Right, Scope, Span, TokenRole};
use serde::{Deserialize, Serialize};

use super::view;
use crate::machine::{Principal, Records, StateReadError};

/// Makes some operations in the cluster or in one namespace wait for approval.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApprovalRule {
    pub revision: Revision,
    pub id: Name,
    /// The names of permissions, or of groups of them.
    pub operations: Vec<String>,
    pub quorum: Quorum,
    /// The principals that need no approval for particular keys.
    pub exempt: Vec<(Principal, Vec<Scope>)>,
}

/// How many people must approve, who they may be, and how long they have.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Quorum {
    pub approvals: u8,
    /// A group as `<issuer>/<name>`. Without a group or a role, the permission `approve` is needed.
    pub group: Option<String>,
    pub role: Option<TokenRole>,
    pub method: Option<AuthMethod>,
    pub mfa: bool,
    pub expires_after: Span,
}

/// The properties of a request that decide which approval rules apply to it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ApprovalSubject {
    /// The namespace that the request is addressed to, if any.
    pub namespace: Option<Namespace>,
    /// The permissions that the request uses, by name, and the resources that it uses them on. Side
    /// effects are listed too: an `update_key` that leads to a key's destruction adds
    /// `schedule_key_destruction`.
    pub uses: Vec<(String, Scope)>,
    /// The scope whose approval rules the request changes.
    pub changes_rules_of: Option<Scope>,
    /// The request gives its caller a machine's permissions that they lack, which needs another admin's
    /// approval even if there is no rule.
    pub needs_second_admin: bool,
}

impl Quorum {
    pub const APPROVALS_MAX: u8 = 8;
    pub const EXPIRY_DEFAULT: Span = Span::from_hours(24);
    pub const EXPIRY_MAX: Span = Span::from_hours(30 * 24);

    const SECOND_ADMIN: Self = Self {
        approvals: 1,
        group: None,
        role: Some(TokenRole::Admin),
        method: None,
        mfa: false,
        expires_after: Self::EXPIRY_DEFAULT,
    };
}

impl ApprovalRule {
    fn applies(&self, subject: &ApprovalSubject, requester: &Principal) -> bool {
        let is_exempt = |scope| {
            self.exempt
                .iter()
                .any(|(principal, keys)| principal == requester && keys.contains(scope))
        };
        let covers = |right: &str| {
            self.operations
                .iter()
                .flat_map(|it| Right::covered_by(it))
                .any(|it| it.as_str() == right)
        };
        subject.uses.iter().any(|(right, scope)| covers(right) && !is_exempt(scope))
    }
}

impl ApprovalSubject {
    /// The scope in which approvers must have their role. It contains all that the request affects.
    pub fn scope(&self) -> Scope {
        let own = self.namespace.clone().map(Scope::Namespace);
        own.filter(|own| self.uses.iter().all(|(_, scope)| own.contains(scope)))
            .unwrap_or(Scope::Cluster)
    }

    /// The quorums that must all approve the request under the current rules.
    pub fn quorums(
        &self,
        records: &dyn Records,
        requester: &Principal,
    ) -> Result<Vec<Quorum>, StateReadError> {
        let mut quorums: Vec<_> =
            self.needs_second_admin.then_some(Quorum::SECOND_ADMIN).into_iter().collect();
        let affected = self.uses.iter().filter_map(|(_, scope)| scope.namespace());
        let namespaces: BTreeSet<_> = affected.chain(&self.namespace).cloned().collect();
        for scope in
            [Scope::Cluster].into_iter().chain(namespaces.into_iter().map(Scope::Namespace))
        {
            let rules = view::approval_rules(records, &scope)?;
            // A change to the rules must satisfy the strictest rule. Otherwise one person could
            // remove a rule first, and then act alone.
            let strictest = rules
                .iter()
                .map(|it| it.quorum.approvals)
                .max()
                .filter(|_| self.changes_rules_of.as_ref() == Some(&scope));
            let applies = |rule: &ApprovalRule| {
                Some(rule.quorum.approvals) == strictest || rule.applies(self, requester)
            };
            quorums.extend(rules.into_iter().filter(applies).map(|it| it.quorum));
        }
        Ok(quorums)
    }
}
