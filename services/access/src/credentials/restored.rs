//! Lists and resumes the credentials that a restore has suspended, and lists the revocations that
//! a later restore must repeat.

use model::{CredentialId, ResumeCredentials, RoleHolder, SuspendedCredential, view};
use model_types::Namespace;
use model_types::limits::RESUMED_IDS_MAX;
use pipeline::{
    AuthorizationContext, ChangeResponse, Error, Page, ReadCluster, ReadResponse, RequestContext,
    paginate,
};
use values::certificates::RevokedCertificate;

use crate::escalation::EscalationCheck;
use crate::service::{AccessService, ListPage};
use crate::{messages, render, validate};

impl AccessService {
    /// Returns a page of the suspended credentials of all namespaces.
    pub async fn list_suspended(
        &self,
        request: &mut RequestContext,
        page: &Page,
    ) -> Result<ListPage<messages::SuspendedCredential>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let after = page.after.as_deref();
            if after.is_some_and(|id| CredentialId::parse(id).is_none()) {
                return Err(validate::page_token());
            }
            let found = view::suspended_credentials(authz, after, page.size + 1)?;
            let (found, next) = paginate(found, page, |credential| credential.id.to_string());
            let described = found.into_iter().map(|credential| describe(authz, credential));
            Ok((described.collect::<Result<_, _>>()?, next))
        };
        self.read(request, read).await
    }

    /// Resumes suspended credentials in one change, and returns their number.
    pub async fn resume_credentials(
        &self,
        request: &mut RequestContext,
        params: &messages::ResumeCredentials,
    ) -> Result<ChangeResponse<u64>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let change = parse_selection(params)?;
            if let ResumeCredentials::InNamespace(name) = &change
                && view::namespace(authz, name)?.is_none()
            {
                return Err(Error::NotFound(format!("the namespace {name}").into()));
            }
            EscalationCheck::new(authz)?.check_resumption(&change)?;
            Ok(change)
        };
        self.change(request, decide).await
    }

    /// Returns a page of the access tombstones. Pages are not read from one snapshot, so a
    /// credential that is revoked after the first page was read may still be listed as valid.
    pub async fn access_tombstones(
        &self,
        request: &mut RequestContext,
        page: &Page,
    ) -> Result<ReadResponse<messages::AccessTombstones>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let after = page.after.as_ref().map(hex::decode).transpose();
            let after = after.map_err(|_| validate::page_token())?;
            let (list, next) = view::access_tombstones(authz, after.as_deref(), page.size)?;
            let revoked = list.revoked_principals.iter().map(|(principal, not_before)| {
                messages::RevokePrincipal {
                    principal: principal.to_string(),
                    not_before: Some(render::time(*not_before)),
                }
            });
            let refused =
                list.denied_credentials.iter().map(|(digest, until)| messages::RefuseCredential {
                    sha256: hex::encode(digest),
                    until: render::time(*until),
                });
            let certificate = |revocation: &model::Revocation| RevokedCertificate {
                warnings: Vec::new(),
                key_id: revocation.key.to_string(),
                serial: revocation.serial.to_string(),
                revoked_at: render::time(revocation.at),
                reason: revocation.reason,
            };
            Ok(messages::AccessTombstones {
                at: render::time(list.at),
                valid: list.valid.iter().map(hex::encode).collect(),
                revoked_principals: revoked.collect(),
                refused_credentials: refused.collect(),
                revoked_certificates: list.revoked_certificates.iter().map(certificate).collect(),
                public_key_hashes: list.public_key_hashes.iter().map(hex::encode).collect(),
                rules: list.rules.map(Vec::from_iter),
                restrictions: list.restrictions.map(render_restrictions),
                next_page_token: next.map(hex::encode),
            })
        };
        self.requests.read::<ReadCluster, _>(request, read).await
    }
}

fn render_restrictions(listed: model::ListedRestrictions) -> values::access::ListedRestrictions {
    let key = |key: model::KeyRestrictions| values::access::KeyRestrictions {
        key_id: key.key.to_string(),
        policy_only: key.is_policy_only,
        deletion_protection: key.deletion_protection,
    };
    let policy = |policy: model::ForbidPolicy| values::access::ForbidPolicy {
        namespace: policy.namespace.map(String::from),
        key_id: policy.key.map(|id| id.to_string()),
        id: policy.id.to_string(),
        // The operators who read the list may not read policies, so it has only what a restore uses.
        text: policy::Policy::parse(model_types::Scope::Cluster, policy.id, &policy.text)
            .forbids_text(),
    };
    let machine = |machine: model::MachineRestrictions| values::access::MachineRestrictions {
        namespace: machine.namespace.to_string(),
        name: machine.name.to_string(),
        ids: machine.ids.iter().map(ToString::to_string).collect(),
        banned_until: machine.banned_until.map(render::time),
    };
    values::access::ListedRestrictions {
        machines: listed.machines.into_iter().map(machine).collect(),
        keys: listed.keys.into_iter().map(key).collect(),
        policies: listed.policies.into_iter().map(policy).collect(),
        revoked_bootstrap_keys: listed.revoked_bootstrap_keys.iter().map(hex::encode).collect(),
    }
}

fn parse_selection(params: &messages::ResumeCredentials) -> Result<ResumeCredentials, Error> {
    match (&params.ids[..], &params.namespace, params.all) {
        ([], None, true) => Ok(ResumeCredentials::All),
        ([], Some(name), false) => Namespace::new(name.as_str())
            .map(ResumeCredentials::InNamespace)
            .map_err(|reason| validate::invalid(format!("`namespace` {reason}"))),
        (ids, None, false) if ids.len() > RESUMED_IDS_MAX => Err(validate::invalid(format!(
            "`ids` must have at most {RESUMED_IDS_MAX} entries: to resume more at once, revoke \
             the unwanted credentials and then resume a namespace or all"
        ))),
        (ids @ [_, ..], None, false) => {
            let ids = ids.iter().map(|id| CredentialId::parse(id)).collect::<Option<_>>();
            ids.map(ResumeCredentials::Listed).ok_or_else(|| {
                validate::invalid(
                    "each of `ids` must be token:ID, secret:ID, certificate:ID, grant:ID, acme:ID \
                     or issuer:NAME",
                )
            })
        }
        _ => Err(validate::invalid("give exactly one of `ids`, `namespace` and `all`")),
    }
}

fn describe(
    authz: &AuthorizationContext<'_>,
    credential: SuspendedCredential,
) -> Result<messages::SuspendedCredential, Error> {
    let SuspendedCredential { id, scope, principal, operations, .. } = &credential;
    let access = match (id, principal) {
        (CredentialId::Grant(_), _) | (_, None) => {
            operations.iter().map(|operation| format!("{operation}@{scope}")).collect()
        }
        (_, Some(principal)) => {
            let bindings = view::bindings_of(authz, &RoleHolder::Principal(principal.clone()))?;
            bindings.iter().map(|binding| format!("{}@{}", binding.role, binding.scope)).collect()
        }
    };
    let mut depends_on = Vec::new();
    for other in &credential.depends_on {
        if view::is_suspended(authz, other)? {
            depends_on.push(other.to_string());
        }
    }
    let last_used_at = match id {
        CredentialId::Token(id) | CredentialId::Secret(id) | CredentialId::Certificate(id) => {
            view::token_use(authz, *id)?
        }
        CredentialId::Grant(_) | CredentialId::Issuer(_) | CredentialId::AcmeAccount(_) => None,
    };
    Ok(messages::SuspendedCredential {
        id: id.to_string(),
        namespace: scope.namespace().map(ToString::to_string),
        principal: principal.as_ref().map(ToString::to_string),
        name: credential.name,
        access,
        depends_on,
        created_at: credential.created_at.map(render::time),
        expires_at: credential.expires_at.map(render::time),
        last_used_at: last_used_at.map(render::time),
    })
}
