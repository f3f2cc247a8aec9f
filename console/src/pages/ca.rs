//! The list of certificate authorities (CAs), and the page of one.

use maud::{Markup, html};
use model_types::Right;
use wire::{
    AuditEntries, CaVersion, CertificateAuthorities, CertificateAuthority, CurrentCertificates,
    LoggedCertificate, Profile, Profiles, Time,
};

use crate::api::Result;
use crate::components::{badge, key_link, pager, principal, select, time, verbatim};
use crate::context::{Context, Output, needs};
use crate::format::number;
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

const DAY: u64 = 86_400_000;
/// How long before a CA expires the page warns about it. `strongroom doctor` uses the same period.
const CA_NOTICE: u64 = 90 * DAY;
const CERTIFICATE_NOTICE: u64 = 30 * DAY;
/// How many pages of the audit log are searched for expiring certificates.
const AUDIT_PAGES_MAX: u64 = 10;
const EXPIRING_SHOWN_MAX: usize = 100;

/// The API's URL of the CA that the request names.
pub(super) fn api_url(context: &Context) -> Url {
    Url::api(context.parameter("namespace"), "cas").join(context.parameter("ca"))
}

pub(super) fn page_url(namespace: &str, ca: &str) -> Url {
    Url::new("/ui/cas").join(namespace).join(ca)
}

pub(super) fn own_url(context: &Context) -> Url {
    page_url(context.parameter("namespace"), context.parameter("ca"))
}

pub(super) async fn profiles(context: &Context) -> Result<Vec<Profile>> {
    let page: Profiles =
        context.api.get(api_url(context).join("profiles").query("page_size", "1000")).await?;
    Ok(page.profiles)
}

pub(crate) async fn list(context: &Context) -> Result<Output> {
    let namespaces = context.namespaces_with(Right::ListKeys);
    let namespace = context.optional("namespace").or(namespaces.first().copied());
    let namespace = namespace.ok_or_else(|| needs(Right::ListKeys))?;
    let url = Url::api(namespace, "cas").query("page_token", context.parameter("page_token"));
    let page: CertificateAuthorities = context.api.get(url).await?;
    let columns = columns! { |ca: &CertificateAuthority|
        "Name" => { a href=(page_url(namespace, &ca.name)) { (ca.name) } }
        "Subject" => { (ca.subject) }
        "Signed by" => { (issuer(namespace, ca)) }
        "State" => { (badge(&ca.state)) }
        "Expires" => { (expiry(context, ca)) }
    };
    let content = html! {
        h1 { "Certificate authorities" }
        .actions {
            @if namespaces.len() > 1 {
                form.filters { (select(context, "Namespace", "namespace", verbatim(namespaces.iter().copied()))) button { "Show" } }
            }
            @if context.may_somewhere(Right::CreateKey) {
                a.button.primary href=(Url::new("/ui/cas/new").query("namespace", namespace)) { "Create a CA" }
            }
        }
        section.card {
            (table("Certificate authorities", &columns, &page.cas, "There are no CAs. An officer can create one."))
            (pager(context, &Url::new("/ui/cas").query("namespace", namespace), page.next_page_token.as_deref()))
        }
    };
    Ok(Page::new("Certificate authorities", content).into())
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
    let names = context
        .names(
            profiles.iter().flat_map(|profile| &profile.requesters).map(String::as_str).collect(),
        )
        .await?;
    let profile_columns = columns! { |profile: &Profile|
        "Name" => {
            @if context.may_on_key(Right::PutPolicy) { a href=(own_url(context).join("profile").query("edit", &profile.name)) { (profile.name) } }
            @else { (profile.name) }
        }
        "Names" => { @for name in profile.dns_names.iter().chain(&profile.ip_ranges).chain(&profile.uris).chain(&profile.subject.entries()) { div { (name) } } }
        "Usages" => { @for usage in &profile.usages { div { (usage) } } }
        "Longest lifetime" => { (profile.max_ttl) }
        "Requesters" => { @for requester in &profile.requesters { div { (principal(context, &names, requester)) } } }
    };
    let file = |key: &CaVersion, name| {
        api_url(context).join("versions").join(&key.version.to_string()).join(name)
    };
    let version_columns = columns! { |key: &CaVersion|
        "Version" => { (key.version) }
        "Expires" => { @if let Some(end) = key.not_after { (time(context, end)) } @else { "waits for its certificate" } }
        "Latest revocation list" => { @if let Some(at) = key.crl_issued_at { (time(context, at)) } }
        "Download" => {
            @if key.not_after.is_some() {
                a href=(file(key, "certificate")) download=(format!("{}.pem", ca.name)) { "certificate" } ", "
                a href=(file(key, "crl")) download=(format!("{}.crl", ca.name)) { "revocation list" }
            }
        }
    };
    let content = html! {
        h1 { (ca.name) " " (badge(&ca.state)) }
        @match context.parameter("done") {
            "revoke" => p.notice role="status" { "The certificate was revoked." },
            "profile" => p.notice role="status" { "The profile was saved." },
            _ => {},
        }
        p.actions {
            @if !profiles.is_empty() { a.button.primary href=(own_url(context).join("issue")) { "Issue a certificate" } }
            @if context.may_on_key(Right::PutPolicy) { a.button href=(own_url(context).join("profile")) { "Add a profile" } }
            @if context.may_on_key(Right::RevokeIssued) { a.button href=(own_url(context).join("revoke")) { "Revoke a certificate" } }
        }
        section.card {
            dl.facts {
                div { dt { "Subject" } dd { (ca.subject) } }
                div { dt { "Signed by" } dd { (issuer(namespace, &ca)) } }
                div { dt { "Expires" } dd { (expiry(context, &ca)) } }
                div { dt { "Key" } dd { (key_link(namespace, &ca.key)) ", " (ca.algorithm) } }
            }
        }
        @if let Some(expiring) = expiring { section.card { h2 { "Certificates that expire within 30 days" } (expiring) } }
        section.card {
            h2 { "Profiles" }
            (table("Profiles", &profile_columns, &profiles, "The CA issues nothing until an admin adds a profile."))
        }
        section.card { h2 { "Keys" } (table("Keys of the CA", &version_columns, &ca.versions, "")) }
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
        "Serial number" => { a href=(Url::new("/ui/audit").join(&certificate.leaf.to_string())) { code { (certificate.serial) } } }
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
    html! { (time(context, end)) @if end.0 <= context.now.0 + CA_NOTICE { " " span.badge.warn { "needs a new key" } } }
}
