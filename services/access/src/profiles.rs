//! Manages who may get certificates from a CA: its profiles and their ACME bindings.
//!
//! For the escalation check, the right to get certificates counts as the role `user` on the CA's key.

use model::{
    AcmeBinding, CaName, CertificateProfile, CreateAcmeBinding, CreateMachine, DeleteAcmeBinding,
    DeleteProfile, Principal, PutProfile, view,
};
use model_types::{
    CertificateUsage, KeyId, MachineId, Name, NameRules, PROFILE_ENTRIES_MAX, Scope, Span,
    TokenRole, ca_key_name,
};
use pipeline::{
    AuthorizationContext, ChangeResponse, Error, Page, ReadKeys, ReadResponse, RequestContext,
    paginate,
};
use values::certificates as messages;

use crate::credentials::sessions::SESSION_TTL_MAX;
use crate::escalation::EscalationCheck;
use crate::service::{AccessService, ListPage};
use crate::{render, validate};

const TTL_MAX: Span = Span::from_hours(24 * 3_660);
/// Every issuance reads its profile, so a profile must stay small.
const LIST_BYTES_MAX: usize = 16 << 10;

impl AccessService {
    pub async fn put_profile(
        &self,
        request: &mut RequestContext,
        (ca, name): (&Name, &Name),
        new: &messages::PutProfile,
    ) -> Result<ChangeResponse<messages::Profile>, Error> {
        let mut stored = None;
        let decide = |authz: &AuthorizationContext<'_>| {
            let key = find_ca(authz, ca)?;
            let present = view::profile(authz, key, name)?;
            let escalation = EscalationCheck::new(authz)?;
            let requesters = parse_list("requesters", &new.requesters, |text| {
                let holder = validate::holder(authz, "requesters", text)?;
                validate::check_exists(authz, "requesters", &holder)?;
                escalation.check_binding(&holder, TokenRole::User, &key_scope(authz, ca))?;
                Ok(holder)
            })?;
            let mut usages = CertificateUsage::ALL.to_vec();
            usages.retain(|usage| new.usages.contains(usage));
            if usages.is_empty() {
                let message = "`usages` must have `server`, `client` or both";
                return Err(Error::invalid_field("usages", message));
            }
            // Widening a profile also widens its ACME accounts, and the caller may control one of
            // them.
            for binding in view::acme_bindings(authz, key, name, None, usize::MAX)? {
                let holder = model::RoleHolder::Principal(Principal::Machine(binding.id));
                escalation.check_binding(&holder, TokenRole::User, &key_scope(authz, ca))?;
            }
            stored = Some(key);
            Ok(PutProfile {
                ca: ca_name(authz, ca),
                name: name.clone(),
                requesters,
                names: name_rules(new)?,
                usages,
                max_ttl: validate::span("max_ttl", Some(new.max_ttl), TTL_MAX, TTL_MAX)?,
                expected: authz
                    .request()
                    .precondition
                    .expected(present.map(|found| found.revision)),
            })
        };
        self.change(request, decide).await?.try_map(|()| {
            let read = |key| self.local.read(|view| view::profile(view, key, name));
            let profile = stored.map(read).transpose()?.flatten();
            Ok(render_profile(&profile.ok_or_else(|| profile_not_found(name))?))
        })
    }

    pub async fn list_profiles(
        &self,
        request: &mut RequestContext,
        ca: &Name,
        page: &Page,
    ) -> Result<ListPage<messages::Profile>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let found =
                view::profiles(authz, find_ca(authz, ca)?, page.after.as_deref(), page.size + 1)?;
            let profiles = found.iter().map(render_profile).collect();
            Ok(paginate(profiles, page, |profile: &messages::Profile| profile.name.clone()))
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    pub async fn show_profile(
        &self,
        request: &mut RequestContext,
        path: (&Name, &Name),
    ) -> Result<ReadResponse<messages::Profile>, Error> {
        let read =
            |authz: &AuthorizationContext<'_>| Ok(render_profile(&find_profile(authz, path)?));
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    pub async fn delete_profile(
        &self,
        request: &mut RequestContext,
        path @ (ca, _): (&Name, &Name),
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let CertificateProfile { name, revision, .. } = find_profile(authz, path)?;
            let expected = authz.request().precondition.expected(Some(revision));
            Ok(DeleteProfile { ca: ca_name(authz, ca), name, expected })
        };
        self.change(request, decide).await
    }

    /// Returns the new binding's id. The key service derives its secret.
    pub async fn create_acme_binding(
        &self,
        request: &mut RequestContext,
        path @ (ca, _): (&Name, &Name),
        new: &messages::CreateAcmeBinding,
    ) -> Result<ChangeResponse<MachineId>, Error> {
        let id = MachineId(self.local.environment().random_id()?);
        let decide = |authz: &AuthorizationContext<'_>| {
            let profile = find_profile(authz, path)?;
            let name = validate::name("name", &new.name)?;
            let dns_names = parse_list("dns_names", &new.dns_names, dns_pattern)?;
            if dns_names.is_empty() {
                return Err(Error::invalid_field("dns_names", "`dns_names` must not be empty"));
            }
            if let Some(outside) = dns_names.iter().find(|name| !profile.names.covers(name)) {
                let message = format!("the profile {} does not allow {outside}", profile.name);
                return Err(Error::ForbiddenBySetting(message));
            }
            let escalation = EscalationCheck::new(authz)?;
            escalation.check_role(TokenRole::User, &key_scope(authz, ca))?;
            let machine = CreateMachine {
                id,
                namespace: authz.request().namespace.clone(),
                name: validate::name(
                    "name",
                    &format!("acme-{:.40}-{:.8}", name.as_str(), id.to_string()),
                )?,
                session_ttl: SESSION_TTL_MAX,
                source: Vec::new(),
                persons: escalation.inherited_persons(),
            };
            Ok(CreateAcmeBinding {
                ca: ca_name(authz, ca),
                profile: profile.name,
                name,
                dns_names,
                machine,
            })
        };
        Ok(self.change(request, decide).await?.map(|id| MachineId(id.0)))
    }

    pub async fn list_acme_bindings(
        &self,
        request: &mut RequestContext,
        path: (&Name, &Name),
        page: &Page,
    ) -> Result<ListPage<messages::AcmeBinding>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let CertificateProfile { key, name, .. } = find_profile(authz, path)?;
            let found =
                view::acme_bindings(authz, key, &name, page.after.as_deref(), page.size + 1)?;
            let bindings = found.into_iter().map(render_binding).collect();
            Ok(paginate(bindings, page, |binding: &messages::AcmeBinding| binding.name.clone()))
        };
        self.read(request, read).await
    }

    pub async fn delete_acme_binding(
        &self,
        request: &mut RequestContext,
        path: (&Name, &Name),
        name: &Name,
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let profile = find_profile(authz, path)?;
            let binding = view::acme_binding_named(authz, profile.key, &profile.name, name)?;
            let missing = || Error::NotFound(format!("the ACME binding {name}").into());
            Ok(DeleteAcmeBinding { id: binding.ok_or_else(missing)?.id })
        };
        self.change(request, decide).await
    }
}

fn ca_name(authz: &AuthorizationContext<'_>, name: &Name) -> CaName {
    CaName { namespace: authz.request().namespace.clone(), name: name.clone() }
}

fn key_scope(authz: &AuthorizationContext<'_>, ca: &Name) -> Scope {
    Scope::Key(authz.request().namespace.clone(), ca_key_name(ca))
}

/// Returns the id of the CA's key.
fn find_ca(authz: &AuthorizationContext<'_>, name: &Name) -> Result<KeyId, Error> {
    let ca = view::ca(authz, &authz.request().namespace, name)?;
    Ok(ca.ok_or_else(|| Error::NotFound(format!("the CA {name}").into()))?.key)
}

fn find_profile(
    authz: &AuthorizationContext<'_>,
    (ca, name): (&Name, &Name),
) -> Result<CertificateProfile, Error> {
    view::profile(authz, find_ca(authz, ca)?, name)?.ok_or_else(|| profile_not_found(name))
}

fn profile_not_found(name: &Name) -> Error {
    Error::NotFound(format!("the profile {name}").into())
}

fn name_rules(new: &messages::PutProfile) -> Result<NameRules, Error> {
    Ok(NameRules {
        dns_names: parse_list("dns_names", &new.dns_names, dns_pattern)?,
        ip_ranges: parse_list("ip_ranges", &new.ip_ranges, |text| {
            text.parse().map_err(|reason| {
                Error::invalid_field("ip_ranges", format!("each of `ip_ranges` {reason}"))
            })
        })?,
        uris: parse_list("uris", &new.uris, |text| {
            NameRules::uri_pattern(text)
                .map_err(|error| Error::invalid_field("uris", format!("`uris`: {error}")))
        })?,
        wildcards: new.wildcards,
    })
}

fn dns_pattern(text: &str) -> Result<String, Error> {
    NameRules::dns_pattern(text)
        .map_err(|error| Error::invalid_field("dns_names", format!("`dns_names`: {error}")))
}

fn parse_list<T>(
    field: &str,
    texts: &[String],
    parse: impl Fn(&str) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    if texts.len() > PROFILE_ENTRIES_MAX
        || texts.iter().map(String::len).sum::<usize>() > LIST_BYTES_MAX
    {
        let message = format!(
            "`{field}` must have at most {PROFILE_ENTRIES_MAX} entries and {LIST_BYTES_MAX} bytes"
        );
        return Err(Error::invalid_field(field, message));
    }
    texts.iter().map(|text| parse(text)).collect()
}

fn render_profile(profile: &CertificateProfile) -> messages::Profile {
    messages::Profile {
        name: profile.name.to_string(),
        requesters: profile.requesters.iter().map(ToString::to_string).collect(),
        dns_names: profile.names.dns_names.clone(),
        ip_ranges: render::networks(&profile.names.ip_ranges),
        uris: profile.names.uris.clone(),
        wildcards: profile.names.wildcards,
        usages: profile.usages.iter().map(|usage| (*usage).into()).collect(),
        max_ttl: values::Span(profile.max_ttl.0),
        revision: profile.revision.0,
    }
}

fn render_binding(binding: AcmeBinding) -> messages::AcmeBinding {
    messages::AcmeBinding {
        name: binding.name.to_string(),
        kid: binding.id.to_string(),
        dns_names: binding.dns_names,
        principal: Principal::Machine(binding.id).to_string(),
        account: binding.account.as_str().into(),
        created_at: render::time(binding.created_at),
    }
}
