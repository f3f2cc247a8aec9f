//! A test fixture that owns all inputs of an access query, so that tests can modify them.

use std::collections::BTreeMap;
use std::sync::Arc;

use model_types::{
    Algorithm, AuthMethod, KeyId, KeyName, Label, Name, Namespace, Protection, Purpose, Revision,
    Right, Roles, Scope, ScopeLevel, Time, TokenRole,
};

use crate::{
    AccessQuery, Caller, Context, KeyFacts, NamespaceFacts, Policy, PolicyMatch, PrincipalKind,
    Resource, Rules, Verdict, decide, reference,
};

pub(super) const TOKEN: &str = "0123456789abcdef0123456789abcdef";
pub(super) const KEY: &str = "abababababababababababababababab";

/// A test request. By default, Alice (group `corp/ops`) encrypts with key `pan` (label `env=prod`)
/// in namespace `shop` (label `tier=gold`).
pub(super) struct Case {
    pub(super) caller: Caller,
    pub(super) direct_roles: [Roles; 2],
    pub(super) is_recovery: bool,
    pub(super) right: Right,
    pub(super) level: ScopeLevel,
    pub(super) is_absent: bool,
    pub(super) is_policy_only: bool,
    pub(super) key_revision: Revision,
    pub(super) key_labels: BTreeMap<Label, Label>,
    pub(super) namespace_labels: BTreeMap<Label, Label>,
    pub(super) rules: [Option<Rules>; 3],
    pub(super) context: Context<'static>,
    names: (Namespace, KeyName),
}

impl Case {
    pub(super) fn new() -> Self {
        Self {
            caller: caller(PrincipalKind::User, "corp/alice", &["corp/ops"]),
            direct_roles: Default::default(),
            is_recovery: false,
            right: Right::Encrypt,
            level: ScopeLevel::Key,
            is_absent: false,
            is_policy_only: false,
            key_revision: Revision(0),
            key_labels: labels("env", "prod"),
            namespace_labels: labels("tier", "gold"),
            rules: [None, Some(Rules::new(Revision(1), vec![], vec![])), None],
            context: Context {
                source: Some([10, 1, 2, 3].into()),
                now: Time(1_800_000_000_750),
                version: 1,
                ..Context::default()
            },
            names: (Namespace::new("shop").unwrap(), KeyName::new("pan").unwrap()),
        }
    }

    /// Replaces a scope's policies with `texts`, naming them `p0`, `p1` and so on.
    pub(super) fn put(&mut self, level: ScopeLevel, texts: &[&str]) -> &mut Self {
        let policies = texts.iter().enumerate().map(|(at, text)| policy(level, at, text));
        self.rules[level as usize] = Some(Rules::new(Revision(1), policies.collect(), vec![]));
        self
    }

    pub(super) fn query(&self) -> AccessQuery<'_> {
        let name = &self.names.0;
        let labels = &self.namespace_labels;
        let namespace = NamespaceFacts { name, is_frozen: false, labels };
        let key = KeyFacts {
            former_name: None,
            id: KeyId::parse(KEY).unwrap(),
            name: &self.names.1,
            algorithm: Algorithm::Aes256Gcm,
            purpose: Purpose::EncryptDecrypt,
            is_exportable: false,
            protection: Protection::Software,
            created_at: Time(1_700_000_000_123),
            labels: &self.key_labels,
            is_policy_only: self.is_policy_only,
            revision: self.key_revision,
        };
        let resource = match self.level {
            ScopeLevel::Cluster => Resource::Cluster,
            ScopeLevel::Namespace => Resource::Namespace(namespace),
            ScopeLevel::Key if self.is_absent => Resource::AbsentKey(namespace, key.name),
            ScopeLevel::Key => Resource::Key(namespace, key),
        };
        AccessQuery {
            caller: &self.caller,
            direct_roles: self.direct_roles,
            is_recovery: self.is_recovery,
            ownership: crate::Ownership::Irrelevant,
            right: self.right,
            resource,
            rules: self.rules.each_ref().map(Option::as_ref),
            context: self.context,
        }
    }

    /// Decides the request and asserts that Cedar's full authorizer agrees.
    #[track_caller]
    pub(super) fn verdict(&self) -> Verdict {
        let verdict = decide(&self.query());
        assert!(reference::agrees(&self.query(), &verdict), "{verdict:?}");
        verdict
    }

    /// Summarizes the decision, such as `deny +p0 -cluster/p1 !key/p0`. `+` marks a permit, `-` a
    /// forbid, and `!` a forbid that failed to evaluate.
    #[track_caller]
    pub(super) fn summary(&self) -> String {
        let verdict = self.verdict();
        let name = |sign, item: &PolicyMatch| {
            format!(" {}{}", if item.erred { '!' } else { sign }, item.policy.audit_name())
        };
        let mut text = String::from(if verdict.is_allowed { "allow" } else { "deny" });
        text.extend(verdict.permits().map(|item| name('+', item)));
        text.extend(verdict.forbids().map(|item| name('-', item)));
        text
    }

    pub(super) fn holds(&self, condition: &str) -> Option<bool> {
        policy(ScopeLevel::Cluster, 0, &when("permit", condition)).statements()[0]
            .conditions_hold(&self.query())
    }
}

pub(super) fn scope(level: ScopeLevel) -> Scope {
    let namespace = Namespace::new("shop").unwrap();
    match level {
        ScopeLevel::Cluster => Scope::Cluster,
        ScopeLevel::Namespace => Scope::Namespace(namespace),
        ScopeLevel::Key => Scope::Key(namespace, KeyName::new("pan").unwrap()),
    }
}

pub(super) fn policy(level: ScopeLevel, number: usize, text: &str) -> Arc<Policy> {
    Arc::new(Policy::parse(scope(level), Name::new(format!("p{number}")).unwrap(), text))
}

/// Builds a statement that applies to every request for which `condition` is true.
pub(super) fn when(effect: &str, condition: &str) -> String {
    format!("{effect}(principal, action, resource) when {{ {condition} }};")
}

pub(super) fn caller(kind: PrincipalKind, id: &str, groups: &[&str]) -> Caller {
    let groups = groups.iter().map(ToString::to_string).collect();
    let name = if kind == PrincipalKind::Token { "ci" } else { "" };
    Caller::new(kind, id.into(), name.into(), groups, AuthMethod::Jwt, true)
}

pub(super) fn labels(name: &str, value: &str) -> BTreeMap<Label, Label> {
    [(Label::name(name).unwrap(), Label::value(value).unwrap())].into()
}

pub(super) fn only(role: TokenRole) -> Roles {
    Roles::from_iter([role])
}
