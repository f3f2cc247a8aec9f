//! The list of certificate authorities (CAs), and the page of one.

use maud::{Markup, html};
use model_types::Right;
use wire::{
    AuditEntries, CaVersion, CertificateAuthorities, CertificateAuthority, CurrentCertificates,
    InventoryKey, KeyProblem, LoggedCertificate, Profile, Time,
};

use super::attention::{problem_badge, state_badge};
use crate::api::Result;
use crate::components::{breadcrumb, key_link, other_roles, pager, time, verbatim};
use crate::context::{Context, Output, needs};
use crate::form::{Field, Form, correctable, error_of};
use crate::format::number;
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

const DAY: u64 = 86_400_000;
const CERTIFICATE_NOTICE: u64 = 30 * DAY;
/// How many pages of the audit log are searched for expiring certificates.
const AUDIT_PAGES_MAX: u64 = 10;
const EXPIRING_SHOWN_MAX: usize = 100;

const TASKS: [(&str, Right); 3] = [
    ("Seeing the certificates that expire", Right::ReadAudit),
    ("Revoking any certificate", Right::RevokeIssued),
    ("Changing the profiles, which name who may request a certificate,", Right::PutPolicy),
];

/// The API's URL of the CA that the request names.
pub(super) fn api_url(context: &Context) -> Url {
    Url::api(context.namespace(), "cas").join(context.parameter("ca"))
}

pub(super) fn page_url(namespace: &str, ca: &str) -> Url {
    Url::new("/ui/cas").join(namespace).join(ca)
}

pub(super) fn own_url(context: &Context) -> Url {
    page_url(context.namespace(), context.parameter("ca"))
}

pub(super) async fn profiles(context: &Context) -> Result<Vec<Profile>> {
    context.api.all(api_url(context).join("profiles"), "profiles").await
}

/// The keys whose names contain `part`. A CA has the problems of its key.
async fn keys(context: &Context, namespace: &str, part: &str) -> Result<Vec<InventoryKey>> {
    context
        .api
        .all(Url::new("/v1/inventory").query("namespace", namespace).query("search", part), "keys")
        .await
}

/// Returns the problems of a CA and of its key. Both report `cannot_sign`, which is listed once.
fn problems_of(keys: &[InventoryKey], ca: &CertificateAuthority) -> Vec<KeyProblem> {
    let of_key = keys.iter().filter(|key| key.name == ca.key).flat_map(|key| &key.problems);
    let is_new =
        |problem: &&KeyProblem| ca.problems.iter().all(|own| own.finding != problem.finding);
    ca.problems.iter().chain(of_key.filter(is_new)).cloned().collect()
}

/// Without the permission, requesters may still revoke their own certificates, even if the CA cannot issue.
pub(super) fn may_revoke(context: &Context, profiles: &[Profile]) -> bool {
    let is_own = |requester: &String| {
        // Only the API knows a group's members, so any user of its issuer may be one.
        let issuer = requester.strip_prefix("group:").and_then(|group| group.split_once('/'));
        let id = issuer.map_or_else(|| requester.clone(), |(issuer, _)| format!("issuer:{issuer}"));
        context.permissions.depends_on.contains(&id)
    };
    context.may_on_key(Right::RevokeIssued)
        || profiles.iter().flat_map(|profile| &profile.requesters).any(is_own)
}

pub(crate) async fn list(context: &Context) -> Result<Output> {
    let namespaces = context.namespaces_with(Right::ListKeys);
    let namespace = context.optional("namespace").or(namespaces.first().copied());
    let namespace = namespace.ok_or_else(|| needs(Right::ListKeys))?;
    let url = Url::api(namespace, "cas").query("page_token", context.parameter("page_token"));
    let result = correctable(context.api.get::<CertificateAuthorities>(url).await)?;
    let keys = keys(context, namespace, "ca-").await?;
    let filters = Form::filters(context, "Show").fields([Field::select(
        "namespace",
        "Namespace",
        verbatim(namespaces),
    )
    .initial(namespace)]);
    let columns = columns! { |ca: &CertificateAuthority|
        "Name" => { a href=(page_url(namespace, &ca.name)) { (ca.name) } }
        "Subject" => { (ca.subject) }
        "Signed by" => { (issuer(namespace, ca)) }
        "State" => { @let problems = problems_of(&keys, ca); (state_badge(&ca.state, &problems)) " " @for problem in &problems { (problem_badge(problem)) } }
        "Expires" => { (expiry(context, ca)) }
    };
    let content = html! {
        .heading {
            h1 { "Certificate authorities" }
            .actions { @if context.may_in(namespace, Right::CreateKey) { (filters.link("Create a CA", "/ui/cas/new")) } }
        }
        (filters.inline(error_of(&result)))
        @if let Ok(page) = &result {
            section.card {
                (table("Certificate authorities", &columns, &page.cas, "There are no CAs."))
                (pager(context, &Url::new("/ui/cas").query("namespace", namespace), page.next_page_token.as_deref()))
            }
        }
        @if !context.has_role_in(namespace, Right::CreateKey) { p.small.muted { "Creating a CA needs the role officer." } }
    };
    Ok(Page::new("Certificate authorities", content).with_status_of(error_of(&result)).into())
}

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let namespace = context.parameter("namespace");
    let ca: CertificateAuthority = context.api.get(api_url(context)).await?;
    let profiles = profiles(context).await?;
    let expiring = if context.may_in_namespace(Right::ReadAudit) {
        Some(expiring(context, &ca).await?)
    } else {
        None
    };
    let problems = problems_of(&keys(context, namespace, &ca.key).await?, &ca);
    let profile_table = super::profiles::list(context, &profiles).await?;
    let file = |key: &CaVersion, name| {
        api_url(context).join("versions").join(&key.version.to_string()).join(name)
    };
    let version_columns = columns! { |key: &CaVersion|
        "Version" => { (key.version) }
        "Expires" => { @if let Some(end) = key.not_after { (time(context, end)) } @else { "waits for its certificate" } }
        "Latest revocation list" => { @if let Some(at) = key.crl_issued_at { (time(context, at)) } }
        "Download" => {
            @if key.not_after.is_some() {
                a href=(file(key, "certificate")) download=(format!("{}-v{}.pem", ca.name, key.version)) { "certificate" } ", "
                a href=(file(key, "crl")) download=(format!("{}-v{}.crl", ca.name, key.version)) { "revocation list" }
            }
        }
    };
    let content = html! {
        (breadcrumb(context, &[("Certificate authorities", Url::new("/ui/cas").query("namespace", namespace))]))
        .heading {
            h1 { (ca.name) " " (state_badge(&ca.state, &problems)) }
            .actions {
                @if profiles.iter().any(|profile| profile.may_request) { a.button.primary href=(own_url(context).join("issue")) { "Issue a certificate" } }
                @if context.may_on_key(Right::PutPolicy) { a.button href=(super::profiles::form_url(context, &ca.name)) { "Add a profile" } }
                @if may_revoke(context, &profiles) { a.button href=(own_url(context).join("revoke")) { "Revoke a certificate" } }
            }
        }
        (super::key_details::problems(&problems))
        section.card {
            dl.facts {
                div { dt { "Subject" } dd { (ca.subject) } }
                div { dt { "Signed by" } dd { (issuer(namespace, &ca)) } }
                div { dt { "Expires" } dd { (expiry(context, &ca)) } }
                div { dt { "Key" } dd { (key_link(context, namespace, &ca.key)) ", " (ca.algorithm) } }
                div { dt { "Created" } dd { (time(context, ca.created_at)) } }
                @if !ca.constraints.is_empty() { div { dt { "Constraints" } @for constraint in &ca.constraints { dd { (constraint) } } } }
            }
        }
        @if let Some(expiring) = expiring { section.card { h2 { "Certificates that expire within 30 days" } (expiring) } }
        section.card { h2 { "Profiles" } (profile_table) }
        section.card { h2 { "Keys" } (table("Keys of the CA", &version_columns, &ca.versions, "")) }
        (other_roles(context, &TASKS))
    };
    Ok(Page::new(ca.name.clone(), content).into())
}

async fn expiring(context: &Context, ca: &CertificateAuthority) -> Result<Markup> {
    let search = || {
        let url = Url::api(context.parameter("namespace"), "audit").join("entries");
        url.query("key", &ca.key).query("reads", "false").query("page_size", "1000")
    };
    let mut current = CurrentCertificates::default();
    let mut next = Some(String::new());
    for _ in 0..AUDIT_PAGES_MAX {
        let Some(token) = &next else { break };
        let page: AuditEntries = context.api.get(search().query("page_token", token)).await?;
        let has_creation = current.add_until_creation(&ca.key, &page.entries);
        next = page.next_page_token.filter(|_| !has_creation);
    }
    let mut found = current.expiring(&(context.now..=Time(context.now.0 + CERTIFICATE_NOTICE)));
    let is_partial = next.is_some() || found.len() > EXPIRING_SHOWN_MAX;
    found.truncate(EXPIRING_SHOWN_MAX);
    let columns = columns! { |certificate: &LoggedCertificate|
        "Names" => { (certificate.names.join(", ")) }
        "Profile" => { (certificate.profile) }
        "Expires" => { (time(context, certificate.not_after)) }
        "Serial number" => { a href=(Url::new("/ui/audit").join(&certificate.leaf.to_string()).query("namespace", context.namespace())) { code { (certificate.serial) } } }
    };
    Ok(html! {
        (table("Expiring certificates", &columns, &found, "None, apart from those that were renewed or revoked."))
        @if is_partial {
            p.small {
                "This shows at most " (EXPIRING_SHOWN_MAX) " certificates from the newest " (number(AUDIT_PAGES_MAX * 1_000))
                " audit records. " code { "strongroom ca expiring " (ca.name) } " lists all."
            }
        }
    })
}

fn issuer(namespace: &str, ca: &CertificateAuthority) -> Markup {
    html! {
        @if let Some(parent) = &ca.parent { a href=(page_url(namespace, parent)) { (parent) } }
        @else if ca.external { "an external CA" } @else { "itself" }
    }
}

fn expiry(context: &Context, ca: &CertificateAuthority) -> Markup {
    let Some(end) = ca.not_after else { return html! { "waits for its certificate" } };
    html! { (time(context, end)) @if ca.expires_soon { " " span.badge.warn { "needs a new key" } } }
}
