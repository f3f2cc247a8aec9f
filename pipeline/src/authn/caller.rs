//! An authenticated caller and the roles that are bound directly to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use identity::Identity;
use model::IssuerConfig;
use model::{Principal, SessionOrigin, TokenDetails};
use model_types::issuer::{IssuerKind, UNKNOWN_GROUPS};
use model_types::{AuthMethod, Namespace, Revision, Roles, Scope, Time, TokenId, TokenRole};
use policy::PrincipalKind;
use policy::UnknownGroups;

/// The authenticated sender of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    pub principal: Principal,
    /// The caller as a Cedar principal, for policy evaluation.
    pub subject: Arc<policy::Caller>,
    /// The API token or session token that the caller presented.
    pub token: Option<(TokenId, Arc<TokenDetails>)>,
    /// The JWT or client certificate that the caller presented.
    pub verified: Option<Arc<VerifiedCredential>>,
    /// The kind and the id of the registered certificate or access key that the caller presented.
    pub credential: Option<(&'static str, String)>,
    /// Whether the caller presented a registered certificate, as KMIP clients do. Its restrictions
    /// apply in every protocol.
    pub has_registered_certificate: bool,
    /// If the caller presented a child token, the identity of the token that it was derived from. A
    /// request is allowed only if that parent would be allowed too.
    pub parent: Option<Arc<Caller>>,
    /// When the caller's credential expires.
    pub expires_at: Option<Time>,
    pub(crate) bound_roles: Arc<DirectRoles>,
}

/// A JWT or client certificate that was verified against a configured issuer.
#[derive(Debug)]
pub struct VerifiedCredential {
    pub identity: Identity,
    pub origin: SessionOrigin,
    pub(crate) principal: Principal,
    pub(crate) subject: Arc<policy::Caller>,
    /// The revision of the issuer's configuration and keys when the credential was verified. If the
    /// issuer has changed since, the credential must be verified again.
    pub(crate) revision: Revision,
    pub(crate) groups_recorded: AtomicBool,
}

/// The roles bound directly to one principal, by scope.
#[derive(Debug, Default)]
pub(crate) struct DirectRoles {
    cluster: Roles,
    namespaces: BTreeMap<Namespace, Roles>,
}

impl Caller {
    /// Whether the profile lists this caller or one of its groups. Its parent tokens do not count.
    pub fn is_listed_in(&self, profile: &model::CertificateProfile) -> bool {
        profile.requesters.iter().any(|requester| match requester {
            model::RoleHolder::Principal(principal) => *principal == self.principal,
            model::RoleHolder::Group(issuer, name) => {
                self.subject.groups().contains(&format!("{issuer}/{name}"))
            }
        })
    }

    /// Returns the caller's groups as a grant or an approval stores them: without `<issuer>/`, and
    /// with [`UNKNOWN_GROUPS`] if there may be others.
    pub fn stored_groups(&self) -> Vec<String> {
        let marker = self.subject.has_unknown_groups().then_some(UNKNOWN_GROUPS);
        let known = self.subject.groups().iter().filter_map(|id| Some(id.split_once('/')?.1));
        marker.into_iter().chain(known).map(str::to_owned).collect()
    }

    /// The principal from which this caller's token descends, or else the caller itself.
    pub fn first_ancestor(&self) -> &Self {
        self.with_ancestors().last().unwrap_or(self)
    }

    /// A caller without a credential or a role. No real service has its id, which lacks an issuer.
    pub(crate) fn anonymous() -> Self {
        let id = "anonymous".to_owned();
        let subject = policy::Caller::new(
            PrincipalKind::Service,
            id.clone(),
            String::new(),
            Vec::new(),
            AuthMethod::Certificate,
            false,
        );
        Self {
            principal: Principal::Unrecognized(id),
            subject: Arc::new(subject),
            token: None,
            verified: None,
            credential: None,
            has_registered_certificate: false,
            parent: None,
            expires_at: None,
            bound_roles: Arc::default(),
        }
    }

    /// The roles bound directly to the caller, not through groups: first cluster-wide, then in
    /// `namespace`.
    pub(crate) fn direct_roles(&self, namespace: Option<&Namespace>) -> [Roles; 2] {
        let namespace_roles = namespace.and_then(|it| self.bound_roles.namespaces.get(it));
        [self.bound_roles.cluster, namespace_roles.copied().unwrap_or_default()]
    }

    /// The details of the caller's token or session, if the caller presented one.
    pub fn details(&self) -> Option<&TokenDetails> {
        self.token.as_ref().map(|(_, details)| &**details)
    }

    /// Iterates over this caller and its chain of parent tokens.
    pub fn with_ancestors(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |caller| caller.parent.as_deref())
    }

    /// The caller's session id, MFA status and credential, as extra fields for audit records.
    pub(crate) fn audit_details(&self) -> Vec<(String, String)> {
        let session = self.token.as_ref().filter(|(_, details)| details.session.is_some());
        let session = session.map(|(id, _)| ("session".to_owned(), id.to_string()));
        let mfa = self.subject.mfa().then(|| ("mfa".to_owned(), "true".to_owned()));
        let credential = self.credential.clone().map(|(kind, id)| (kind.to_owned(), id));
        session.into_iter().chain(mfa).chain(credential).collect()
    }
}

impl FromIterator<(Scope, TokenRole)> for DirectRoles {
    fn from_iter<I: IntoIterator<Item = (Scope, TokenRole)>>(bindings: I) -> Self {
        let mut bound_roles = Self::default();
        for (scope, role) in bindings {
            let roles = match scope {
                Scope::Cluster => &mut bound_roles.cluster,
                Scope::Namespace(name) => bound_roles.namespaces.entry(name).or_default(),
                Scope::Key(..) => continue,
            };
            *roles = *roles | Roles::from_iter([role]);
        }
        bound_roles
    }
}

/// The reserved issuer name under which machine identities appear in policies.
pub const MACHINE_ISSUER: &str = "machine";

/// Converts a principal without groups to its form in Cedar policies. `name` is a token's name.
pub(crate) fn subject(
    principal: &Principal,
    name: &str,
    method: AuthMethod,
    mfa: bool,
) -> Arc<policy::Caller> {
    let (kind, id) = policy_principal(principal);
    Arc::new(policy::Caller::new(kind, id, name.to_owned(), Vec::new(), method, mfa))
}

/// Like [`subject`], for a principal of the issuer with `config`. `groups` is a stored list.
pub(crate) fn issued_subject(
    principal: &Principal,
    config: &IssuerConfig,
    groups: &[String],
    method: AuthMethod,
    mfa: bool,
) -> Arc<policy::Caller> {
    let (kind, id) = policy_principal(principal);
    let prefix = format!("{}/", principal.issuer().map_or("", |issuer| issuer.as_str()));
    let qualify = |group: &String| format!("{prefix}{group}");
    let known = groups.iter().filter(|group| *group != UNKNOWN_GROUPS).map(qualify).collect();
    let unknown = groups.iter().any(|group| group == UNKNOWN_GROUPS).then(|| UnknownGroups {
        by_subject: config.patterns.values().map(qualify).collect(),
        has_namespace_groups: config.kind == IssuerKind::Kubernetes,
        prefix: prefix.clone(),
    });
    let caller = policy::Caller::new(kind, id, String::new(), known, method, mfa);
    Arc::new(caller.with_unknown_groups(unknown))
}

/// Returns the kind and id of a principal's Cedar entity.
pub fn policy_principal(principal: &Principal) -> (PrincipalKind, String) {
    match principal {
        Principal::Token(id) => (PrincipalKind::Token, id.to_string()),
        Principal::User(issuer, subject) => (PrincipalKind::User, format!("{issuer}/{subject}")),
        Principal::Service(issuer, subject) => {
            (PrincipalKind::Service, format!("{issuer}/{subject}"))
        }
        Principal::Machine(id) => (PrincipalKind::Service, format!("{MACHINE_ISSUER}/{id}")),
        Principal::Cluster | Principal::Unrecognized(_) => (PrincipalKind::Token, String::new()),
    }
}

/// Converts a Cedar entity kind and id back to a principal.
pub fn parse_policy_principal(kind: PrincipalKind, id: &str) -> Option<Principal> {
    let machine = id.strip_prefix(MACHINE_ISSUER).and_then(|rest| rest.strip_prefix('/'));
    Principal::parse(&match (kind, machine) {
        (PrincipalKind::Token, _) => format!("token:{id}"),
        (PrincipalKind::User, _) => format!("user:{id}"),
        (PrincipalKind::Service, Some(id)) => format!("machine:{id}"),
        (PrincipalKind::Service, None) => format!("service:{id}"),
    })
}
