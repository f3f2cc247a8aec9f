//! Warns about principals, groups, issuers and keys in a policy that cannot match anything.

use model::{CredentialRules, IssuerConfig, Principal, Records, StateReadError, view};
use model_types::issuer::{IssuerKind, SubjectType};
use model_types::{Name, Scope};
use pipeline::{MACHINE_ISSUER, parse_policy_principal};
use policy::{PrincipalKind, Referent};

/// A warning that explains why a name in a policy cannot match any caller.
struct NoMatch(String);

pub(super) struct ReferenceChecker<'a> {
    records: &'a dyn Records,
    scope: &'a Scope,
    issuers: Vec<(Name, IssuerConfig)>,
}

impl<'a> ReferenceChecker<'a> {
    pub(super) fn new(records: &'a dyn Records, scope: &'a Scope) -> Result<Self, StateReadError> {
        let mut issuers = Vec::new();
        for issuer in view::issuers(records)? {
            let config = view::issuer_body(records, &issuer)?.config;
            issuers.push((issuer.name, config));
        }
        Ok(Self { records, scope, issuers })
    }

    pub(super) fn warning(&self, referent: &Referent) -> Result<Option<String>, StateReadError> {
        let Self { records, scope, .. } = *self;
        Ok(match referent {
            Referent::Principal(kind, id) => self.principal_warning(*kind, id)?,
            Referent::Group { id, member_kind } => match self.resolve(id, *member_kind) {
                Ok((issuer, config, group)) => group_warning(issuer, config, group),
                Err(NoMatch(warning)) => Some(warning),
            },
            Referent::Issuer(name) => self.issuer(name).err().filter(|_| name != MACHINE_ISSUER).map(|it| it.0),
            Referent::Subject(text) => self.resolve(text, None).ok().map(|(_, _, subject)| {
                format!("principal.subject does not include the issuer: write {subject:?}")
            }),
            Referent::Namespace(name) => {
                // Warn about a missing namespace only in cluster-wide policies. Otherwise a tenant
                // could use the warning to learn which other namespaces exist.
                let is_missing = *scope == Scope::Cluster && view::namespace(records, name)?.is_none();
                is_missing.then(|| format!("the namespace {name} does not exist"))
            }
            Referent::Key(id) => {
                let is_in_scope = view::key_by_id(records, *id)?.is_some_and(|key| match scope {
                    Scope::Cluster => true,
                    Scope::Namespace(namespace) => key.namespace == *namespace,
                    Scope::Key(namespace, name) => key.namespace == *namespace && key.name == *name,
                });
                (!is_in_scope).then(|| format!("no key in the scope {scope} has the id {id}"))
            }
            Referent::ResourceName(name) => {
                let exists = match scope {
                    // For a cluster-wide policy, assume that the named key exists. Checking would
                    // mean searching up to 10,000 namespaces.
                    Scope::Cluster => true,
                    Scope::Namespace(own) => own == name.as_str() || view::key(records, own, name)?.is_some(),
                    Scope::Key(_, own) => own == name,
                };
                (!exists).then(|| format!("no key in the scope {scope} has the name {name}"))
            }
            Referent::SecondFactor => (!self.issuers.iter().any(|(_, it)| reports_mfa(it))).then(|| {
                "context.mfa is false for every caller, because no issuer has --mfa-amr or --mfa-acr".into()
            }),
        })
    }

    fn principal_warning(
        &self,
        kind: PrincipalKind,
        id: &str,
    ) -> Result<Option<String>, StateReadError> {
        Ok(if let Some(Principal::Token(id)) = parse_policy_principal(kind, id) {
            if view::token_details(self.records, id)?.is_some_and(|it| it.session.is_some()) {
                Some("this is a session: name the User or Service that logged in".into())
            } else {
                view::token(self.records, id)?
                    .is_none()
                    .then(|| format!("no token has the id {id}"))
            }
        } else if let Some(Principal::Machine(id)) = parse_policy_principal(kind, id) {
            view::machine(self.records, id)?
                .is_none()
                .then(|| format!("no machine has the id {id}"))
        } else {
            match self.resolve(id, Some(kind)) {
                Ok((issuer, config, subject)) => subject_prefix(config)
                    .filter(|prefix| !subject.starts_with(prefix))
                    .map(|prefix| {
                        format!("each subject of the issuer {issuer} begins with {prefix:?}")
                    }),
                Err(NoMatch(warning)) => Some(warning),
            }
        })
    }

    /// Splits `<issuer>/<name>`, and checks that the issuer has principals of this kind.
    fn resolve<'i>(
        &self,
        id: &'i str,
        kind: Option<PrincipalKind>,
    ) -> Result<(&'i str, &IssuerConfig, &'i str), NoMatch> {
        let Some((issuer, name)) = id.split_once('/').filter(|(issuer, _)| !issuer.is_empty())
        else {
            return Err(NoMatch(format!(
                "{id:?} matches no caller without its issuer: write \"<issuer>/{id}\""
            )));
        };
        let config = self.issuer(issuer)?;
        let actual = match config.subject_type {
            SubjectType::User => PrincipalKind::User,
            SubjectType::Service => PrincipalKind::Service,
        };
        if let Some(kind) = kind.filter(|kind| *kind != actual) {
            return Err(NoMatch(format!(
                "each caller from the issuer {issuer} is a {actual:?}, not a {kind:?}"
            )));
        }
        if name.is_empty() || name.contains('*') || name.trim() != name {
            return Err(NoMatch(format!(
                "{name:?} is compared exactly, including spaces and without wildcards"
            )));
        }
        Ok((issuer, config, name))
    }

    fn issuer(&self, name: &str) -> Result<&IssuerConfig, NoMatch> {
        let stored = self.issuers.iter().find(|(own, _)| own == name).map(|(_, config)| config);
        stored.ok_or_else(|| {
            NoMatch(format!("no issuer has the name {name:?}, so this matches no caller"))
        })
    }
}

fn group_warning(issuer: &str, config: &IssuerConfig, group: &str) -> Option<String> {
    let is_from_subject = config.patterns.values().any(|it| it == group)
        || (config.kind == IssuerKind::Kubernetes && group.starts_with("ns:"));
    let options = config.options();
    if is_from_subject {
        None
    } else if config.jwts().is_none_or(|it| it.rules.groups_claim.is_none()) {
        Some(format!(
            "the issuer {issuer} puts no caller in the group {group:?}: it reads no groups claim, \
             and none of its patterns has that group"
        ))
    } else if !identity::passes_group_filter(options, group) {
        Some(format!("the --groups-filter of the issuer {issuer} drops the group {group:?}"))
    } else {
        None
    }
}

fn subject_prefix(config: &IssuerConfig) -> Option<&'static str> {
    if let CredentialRules::Certificates(rules) = &config.vouches {
        return rules.trust_domain.is_some().then_some("spiffe://");
    }
    (config.kind == IssuerKind::Kubernetes).then_some("system:serviceaccount:")
}

fn reports_mfa(config: &IssuerConfig) -> bool {
    config.jwts().is_some_and(|it| !it.rules.mfa_amr.is_empty() || !it.rules.mfa_acr.is_empty())
}
