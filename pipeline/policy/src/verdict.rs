//! Combines the matching policies and the caller's roles into an access decision.

use std::fmt;
use std::sync::Arc;

use model_types::{Roles, ScopeLevel, TokenRole};

use crate::attributes::AttributeSet;
use crate::key_policy::{KeyPolicy, KeyPolicyDecision, KeyPolicyRuling};
use crate::query::AccessQuery;
use crate::resource::LEVELS;
use crate::rules::{MatchKind, Matches, PolicyMatch, Rules};

/// The policies that match a request. This is independent of roles, so cached values stay valid
/// when role bindings change.
#[derive(Debug, Default)]
pub(crate) struct MatchSet {
    pub(crate) entries: Vec<MatchEntry>,
    /// The number of statements that failed to evaluate, plus unparsable policies.
    pub(crate) erred: u32,
    /// For each scope level (cluster, namespace, key), whether any policy permits the request.
    permits: [bool; 3],
    forbids: [bool; 3],
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct MatchEntry {
    pub(crate) level: ScopeLevel,
    /// The policy's position in the list of policies of the cluster, namespace or key that it is
    /// attached to.
    pub(crate) policy: usize,
    pub(crate) kind: MatchKind,
}

impl MatchSet {
    pub(crate) fn new(mut entries: Vec<MatchEntry>, erred: u32) -> Self {
        // Sort and deduplicate the matches, so that each policy is reported at most once as
        // permitting and once as forbidding. If one `forbid` in a policy matched and another failed
        // to evaluate, the failure sorts first and is kept.
        entries.sort_unstable();
        entries.dedup_by_key(|item| (item.level, item.policy, item.kind == MatchKind::Permits));
        let mut permits = [false; 3];
        let mut forbids = [false; 3];
        for item in &entries {
            match item.kind {
                MatchKind::Permits => permits[item.level as usize] = true,
                MatchKind::Fails | MatchKind::Forbids => forbids[item.level as usize] = true,
            }
        }
        Self { entries, erred, permits, forbids }
    }
}

/// An access decision, with the roles and policies that determined it.
#[derive(Clone)]
#[must_use]
pub struct Verdict {
    pub is_allowed: bool,
    /// The caller's roles for this resource, including those from groups.
    pub roles: Roles,
    /// The request attributes, such as the AAD, that this decision may depend on: those read by any
    /// Cedar statement whose principal, action and resource match the request.
    pub mentions: AttributeSet,
    /// The number of statements that Cedar evaluated for this decision. 0 if everything was cached.
    pub evaluated: u32,
    /// The number of failed statements and unparsable policies, whether or not they affected the
    /// decision.
    pub erred: u32,
    /// Whether a cross-check with Cedar's full authorizer contradicted the cached result. The
    /// request is then denied.
    pub is_mismatch: bool,
    /// The key's AWS policy, and what it says about the request.
    key_policy: Option<(Arc<KeyPolicy>, KeyPolicyRuling)>,
    outcome: Option<Arc<MatchSet>>,
    matches: [Option<Matches>; 3],
    /// For each scope level (cluster, namespace, key), whether a `permit` takes effect.
    permits: [bool; 3],
    forbids: [bool; 3],
}

impl Verdict {
    pub(crate) fn by_roles(query: &AccessQuery<'_>) -> Self {
        Self::new(query, None, AttributeSet::default(), 0)
    }

    pub(crate) fn new(
        query: &AccessQuery<'_>,
        outcome: Option<Arc<MatchSet>>,
        mentions: AttributeSet,
        evaluated: u32,
    ) -> Self {
        let is_access_control = query.right.is_access_control();
        let is_policy_only = query.is_policy_only();
        let mut permits = [false; 3];
        let mut forbids = [false; 3];
        let mut matches = [None, None, None];
        // The loop visits the cluster, the namespace and the key in that order. At the start of
        // each iteration, `roles` holds the caller's roles from the levels already visited.
        let mut roles = Roles::default();
        for level in LEVELS.into_iter().filter(|level| *level <= query.resource.level()) {
            let at = level as usize;
            let rules = query.rules_at(level);
            if let Some(outcome) = &outcome {
                let is_exempt =
                    is_access_control && (query.is_recovery || roles.contains(TokenRole::Admin));
                permits[at] = outcome.permits[at] && (level == ScopeLevel::Key || !is_policy_only);
                forbids[at] = outcome.forbids[at] && !is_exempt;
                let deciding = rules.filter(|_| permits[at] || forbids[at]);
                matches[at] = deciding.map(|rules| Arc::clone(&rules.matches));
            }
            if let Some(own) = query.direct_roles.get(at) {
                let group_roles = rules.map(|rules| rules.roles_of(query.caller));
                roles = roles | *own | group_roles.unwrap_or_default();
            }
        }
        let is_by_role =
            !is_policy_only && roles.iter().any(|role| query.ownership.grants(role, query.right));
        Self {
            is_allowed: (is_by_role || permits.contains(&true)) && !forbids.contains(&true),
            roles,
            mentions: mentions.public(),
            evaluated,
            erred: outcome.as_ref().map_or(0, |outcome| outcome.erred),
            is_mismatch: false,
            key_policy: None,
            outcome,
            matches,
            permits,
            forbids,
        }
    }

    /// Returns the verdict under the key's former name instead, if a `forbid` applies by that name.
    /// A `permit` by that name belongs to the key that has the name now.
    pub(crate) fn with_former_name(self, query: &AccessQuery<'_>) -> Self {
        let Some(former) = query.under_former_name() else { return self };
        let verdict = crate::slice::decide_by_cedar(&former);
        if verdict.forbids.contains(&true) { verdict } else { self }
    }

    /// Adds the ruling of the key's AWS policy, if it has one.
    pub(crate) fn with_key_policy(self, query: &AccessQuery<'_>) -> Self {
        let Some(key_policy) = query.rules_at(ScopeLevel::Key).and_then(Rules::key_policy) else {
            return self;
        };
        self.with_ruling(key_policy, key_policy.decide(query))
    }

    pub(crate) fn with_ruling(
        mut self,
        key_policy: &Arc<KeyPolicy>,
        decision: KeyPolicyDecision,
    ) -> Self {
        let is_unforbidden = !self.is_mismatch && !self.forbids.contains(&true);
        match decision.ruling {
            KeyPolicyRuling::Denied => self.is_allowed = false,
            KeyPolicyRuling::Allowed => self.is_allowed = is_unforbidden,
            KeyPolicyRuling::Deferred => {}
            KeyPolicyRuling::NotAllowed => {
                // Without a statement for the root, the key is `policy_only`, so its own Cedar
                // policies can still permit the request.
                let is_permitted =
                    self.permits[ScopeLevel::Key as usize] && !key_policy.allows_root;
                self.permits = [false, false, is_permitted];
                self.is_allowed = is_permitted && is_unforbidden;
            }
        }
        self.mentions = self.mentions | decision.mentions;
        self.evaluated += decision.evaluated;
        self.key_policy = Some((Arc::clone(key_policy), decision.ruling));
        self
    }

    /// Whether the key has an AWS policy in which no `Allow` covers the request.
    pub fn is_outside_key_policy(&self) -> bool {
        self.key_policy_with(KeyPolicyRuling::NotAllowed).is_some()
    }

    fn key_policy_with(&self, wanted: KeyPolicyRuling) -> Option<&KeyPolicy> {
        self.key_policy
            .as_ref()
            .filter(|(_, ruling)| *ruling == wanted)
            .map(|(policy, _)| &**policy)
    }

    /// Returns the policies that forbid the request, each once, widest scope first.
    pub fn forbids(&self) -> impl Iterator<Item = &PolicyMatch> {
        self.matching(|item| item.kind != MatchKind::Permits && self.forbids[item.level as usize])
            .chain(self.key_policy_with(KeyPolicyRuling::Denied).map(|policy| &policy.forbid))
    }

    /// Returns the policies that permit the request, each once, widest scope first, even if a
    /// `forbid` overrides them.
    pub fn permits(&self) -> impl Iterator<Item = &PolicyMatch> {
        self.matching(|item| item.kind == MatchKind::Permits && self.permits[item.level as usize])
            .chain(self.key_policy_with(KeyPolicyRuling::Allowed).map(|policy| &policy.permit))
    }

    fn matching(
        &self,
        is_wanted: impl Fn(&&MatchEntry) -> bool,
    ) -> impl Iterator<Item = &PolicyMatch> {
        let entries = self.outcome.iter().flat_map(|outcome| &outcome.entries).filter(is_wanted);
        entries.filter_map(|item| {
            Some(&self.matches[item.level as usize].as_ref()?[item.policy][item.kind as usize])
        })
    }
}

impl fmt::Debug for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let permits: Vec<_> = self.permits().map(|item| item.policy.audit_name()).collect();
        let forbids: Vec<_> = self.forbids().map(|item| item.policy.audit_name()).collect();
        f.debug_struct("Verdict")
            .field("is_allowed", &self.is_allowed)
            .field("roles", &self.roles)
            .field("permits", &permits)
            .field("forbids", &forbids)
            .field("erred", &self.erred)
            .field("is_mismatch", &self.is_mismatch)
            .finish_non_exhaustive()
    }
}
