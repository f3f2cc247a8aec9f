//! Decides a request of which only a part is known, such as any decryption by any member of a group.
//!
//! The evaluator of real requests runs twice: once with everything unknown assumed in the caller's
//! favour, and once with it assumed against them. Access is conditional if the two results differ.

use std::sync::Arc;

use model_types::{AuthMethod, AwsAction};

use crate::attributes::AttributeSet;
use crate::caller::{Caller, PrincipalKind};
use crate::context::Context;
use crate::head::PrincipalMatcher;
use crate::key_policy::{KeyPolicy, KeyPolicyDecision, KeyPolicyRuling};
use crate::query::AccessQuery;
use crate::rules::MatchKind;
use crate::slice::match_kind;
use crate::statement::{Effect, Statement};
use crate::verdict::{MatchEntry, MatchSet, Verdict};

/// Whether something is true for none, some or all of the possible requests. `min` and `max` are the
/// logical "and" and "or".
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Certainty {
    Never,
    Conditional,
    Always,
}

impl From<bool> for Certainty {
    fn from(is_true: bool) -> Self {
        if is_true { Self::Always } else { Self::Never }
    }
}

impl std::ops::Not for Certainty {
    type Output = Self;

    fn not(self) -> Self {
        match self {
            Self::Never => Self::Always,
            Self::Conditional => Self::Conditional,
            Self::Always => Self::Never,
        }
    }
}

/// Combines the results of all possible cases.
impl FromIterator<bool> for Certainty {
    fn from_iter<I: IntoIterator<Item = bool>>(cases: I) -> Self {
        let agree = |one, other| if one == other { one } else { Self::Conditional };
        cases.into_iter().map(Self::from).reduce(agree).unwrap_or(Self::Never)
    }
}

/// Whether the unknown parts of a request are assumed in the caller's favour or against them.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Case {
    Best,
    Worst,
}

/// The caller of a hypothetical request: one principal, or an unspecified member of a set such as a
/// group.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct PartialCaller {
    pub principals: PrincipalMatcher,
    /// The Cedar ids of all the caller's groups, if they are known.
    pub groups: Option<Vec<String>>,
    pub mfa: Option<bool>,
    /// A token's name, and empty for other principals. If it is `None`, conditions that read the
    /// principal are not evaluated.
    pub name: Option<String>,
}

impl PartialCaller {
    pub fn any_of(principals: PrincipalMatcher) -> Self {
        Self { principals, groups: None, mfa: None, name: None }
    }

    /// Returns a copy whose id matches no policy statement. Its results can be cached for all
    /// callers of the same kind and issuer that no statement names.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        let mut principals = self.principals.clone();
        if let PrincipalMatcher::One(_, id) | PrincipalMatcher::Group(_, id) = &mut principals {
            *id = format!("{}/\0", issuer(id).unwrap_or_default());
        }
        let groups = self.groups.as_ref().map(|_| Vec::new());
        Self { principals, groups, mfa: self.mfa, name: None }
    }

    /// A value for [`AccessQuery::caller`], with placeholders for the unknown parts.
    pub fn placeholder(&self) -> Caller {
        let id = if let PrincipalMatcher::One(_, id) = &self.principals { id } else { "" };
        Caller::new(
            kind(&self.principals).unwrap_or(PrincipalKind::User),
            id.to_owned(),
            self.name.clone().unwrap_or_default(),
            self.groups.clone().unwrap_or_default(),
            AuthMethod::Token,
            self.mfa.unwrap_or(false),
        )
    }

    /// Whether a statement's principal constraint matches this caller.
    pub fn matches(&self, constraint: &PrincipalMatcher) -> Certainty {
        use PrincipalMatcher::{All, Any, Group, One, Unsatisfiable};
        let has_kind = match (kind(constraint), kind(&self.principals)) {
            (None, _) => Certainty::Always,
            (Some(wanted), Some(own)) => (wanted == own).into(),
            (Some(_), None) => Certainty::Conditional,
        };
        has_kind.min(match (constraint, &self.principals, &self.groups) {
            // Tokens are in no group.
            (Unsatisfiable, ..)
            | (_, Unsatisfiable, _)
            | (All(PrincipalKind::Token), Group(..), _)
            | (Group(..), All(PrincipalKind::Token), _) => Certainty::Never,
            (Any | All(_), ..) => Certainty::Always,
            (_, Any | All(_), _) => Certainty::Conditional,
            (One(_, wanted), One(_, own), _) => (wanted == own).into(),
            (Group(_, wanted), Group(_, own), _) if wanted == own => Certainty::Always,
            (Group(_, wanted), _, Some(groups)) => groups.contains(wanted).into(),
            // A group's members all come from its own issuer.
            (One(_, wanted) | Group(_, wanted), One(_, own) | Group(_, own), _) => {
                Certainty::Conditional.min((issuer(wanted) == issuer(own)).into())
            }
        })
    }

    fn known_attributes(&self) -> AttributeSet {
        let known =
            |is_known: bool, attribute| if is_known { attribute } else { AttributeSet::default() };
        known(self.name.is_some(), AttributeSet::PRINCIPAL)
            | known(self.mfa.is_some(), AttributeSet::MFA)
    }
}

/// An access query whose context is unknown. If its key is absent, it stands for any key of the
/// namespace.
#[derive(Clone, Copy, Debug)]
pub struct PartialQuery<'a> {
    pub query: AccessQuery<'a>,
    pub caller: &'a PartialCaller,
    pub key_policy: Option<&'a Arc<KeyPolicy>>,
}

impl PartialQuery<'_> {
    /// Whether the query's roles, or its `permit` statements for `grantee`, give access that the
    /// key's AWS policy accepts. This ignores `forbid` statements.
    pub fn is_permitted(&self, grantee: &PrincipalMatcher) -> Certainty {
        let verdicts = self.verdicts(&|statement| {
            statement.effect() == Effect::Permit && statement.principals() == grantee
        });
        let permitted: Certainty = verdicts.iter().map(|verdict| verdict.is_allowed).collect();
        let Some(key_policy) = self.key_policy else { return permitted };
        let [best, _] = verdicts;
        let denied = self.by_key_policy(true, &|decision| {
            !best.clone().with_ruling(key_policy, decision).is_allowed
        });
        permitted.min(!self.unless_exempt(denied))
    }

    /// Whether one of the query's Cedar policies forbids the request.
    pub fn is_forbidden(&self) -> Certainty {
        let under_name = |query| {
            let verdicts =
                Self { query, ..*self }.verdicts(&|statement| statement.effect() == Effect::Forbid);
            verdicts.iter().map(|verdict| verdict.forbids().next().is_some()).collect::<Certainty>()
        };
        let former = self.query.under_former_name().map_or(Certainty::Never, under_name);
        self.unless_exempt(under_name(self.query).max(former))
    }

    /// Whether the key's AWS policy gives the caller this ruling. For a set of principals, the
    /// result describes the members that the policy does not name. It is at most `Conditional` if a
    /// named member gets a different ruling.
    pub fn has_ruling(&self, ruling: KeyPolicyRuling) -> Certainty {
        let has_ruling = |decision: KeyPolicyDecision| decision.ruling == ruling;
        self.by_key_policy(false, &has_ruling).min(self.by_key_policy(true, &has_ruling))
    }

    /// Lowers the denial of an access control action to `Conditional`. Some admins and recovery
    /// tokens are exempt from such denials, and the query does not say whether the caller is one of
    /// them.
    fn unless_exempt(&self, denied: Certainty) -> Certainty {
        if self.query.right.is_access_control() {
            denied.min(Certainty::Conditional)
        } else {
            denied
        }
    }

    /// Applies `test` to each possible decision of the key's AWS policy.
    fn by_key_policy(
        &self,
        includes_named: bool,
        test: &dyn Fn(KeyPolicyDecision) -> bool,
    ) -> Certainty {
        let Some(key_policy) = self.key_policy else { return Certainty::Never };
        let named = key_policy
            .principals()
            .filter(|named| includes_named && self.caller.matches(named) == Certainty::Conditional);
        let named: Vec<_> =
            named.map(|named| PartialCaller::any_of(named.clone()).placeholder()).collect();
        let mut results = Vec::new();
        for caller in named.iter().chain([self.query.caller]) {
            for aws_action in AwsAction::needing(self.query.right).map(Some).chain([None]) {
                let context = Context { aws_action, ..self.query.context };
                let query = AccessQuery { caller, context, ..self.query };
                results.extend(
                    [Case::Best, Case::Worst]
                        .map(|case| test(key_policy.decide_assuming(&query, Some(case)))),
                );
            }
        }
        results.into_iter().collect()
    }

    /// Returns two verdicts from the selected statements. The first counts every statement that may
    /// match the request, and the second only those that certainly match.
    fn verdicts(&self, is_selected: &dyn Fn(&Statement) -> bool) -> [Verdict; 2] {
        let mut matches = Vec::new();
        for (level, rules) in self.query.scopes() {
            for (policy, parsed) in rules.policies().iter().enumerate() {
                let entry = |kind| MatchEntry { level, policy, kind };
                matches.push((entry(MatchKind::Fails), parsed.blocks(self.query.right).into()));
                for statement in
                    parsed.statements().iter().filter(|statement| is_selected(statement))
                {
                    matches.push((entry(match_kind(statement)), self.matches(statement)));
                }
            }
        }
        [Certainty::Conditional, Certainty::Always].map(|least| {
            let entries = matches.iter().filter(|(_, certainty)| *certainty >= least);
            let matches = MatchSet::new(entries.map(|(entry, _)| *entry).collect(), 0);
            Verdict::new(&self.query, Some(Arc::new(matches)), AttributeSet::default(), 0)
        })
    }

    fn matches(&self, statement: &Statement) -> Certainty {
        let is_any_key = self.query.resource.key().is_none();
        let resource = if is_any_key && statement.resources.names_key() {
            Certainty::Conditional
        } else {
            statement.matches_resource(&self.query.resource).into()
        };
        let head = resource
            .min(statement.matches_action(self.query.right).into())
            .min(self.caller.matches(statement.principals()));
        if head == Certainty::Never || !statement.is_conditional() {
            head
        } else if is_any_key || !self.caller.known_attributes().contains(statement.mentions()) {
            Certainty::Conditional
        } else {
            // As in a real request, a `forbid` that fails to evaluate applies.
            let holds = statement.conditions_hold(&self.query);
            head.min(holds.unwrap_or(statement.effect() == Effect::Forbid).into())
        }
    }
}

fn kind(principals: &PrincipalMatcher) -> Option<PrincipalKind> {
    match principals {
        PrincipalMatcher::All(kind) | PrincipalMatcher::One(kind, _) => Some(*kind),
        PrincipalMatcher::Group(kind, _) => *kind,
        PrincipalMatcher::Any | PrincipalMatcher::Unsatisfiable => None,
    }
}

fn issuer(id: &str) -> Option<&str> {
    id.split_once('/').map(|(issuer, _)| issuer)
}
