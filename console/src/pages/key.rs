//! One key: its settings, versions, usage, who can use it, and its recent activity.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use futures_util::try_join;
use maud::{Markup, html};
use model_types::{NodeId, Right, action_label};
use serde_json::json;
use wire::{
    AuditEntries, Grants, Key, KeyLink, KeyState, Permitted, PermittedSubject, Policies,
    PrincipalNames, Purpose, Version, Versions, Word,
};

use super::{access_scope, approvals, grants, key_actions, past_access, policies, try_key};
use crate::api::Result;
use crate::charts;
use crate::components::{audit_table, badge, pager, principal, time, time_or_never, tone};
use crate::context::{Context, Output, PAGE_SIZE_MAX};
use crate::format::{count, duration, number, timestamp, words};
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

const VERSIONS_SHOWN: usize = 20;
const SUBJECTS_SHOWN: usize = 20;

/// The subjects that may use a key, each with the actions that it may perform.
#[derive(Default)]
struct Users {
    /// The map key is the subject, the source of its access, and whether
    /// that access is conditional.
    subjects: BTreeMap<(String, String, bool), (PermittedSubject, Vec<String>)>,
    is_incomplete: bool,
}

/// The API route of the key that the request names.
pub(super) fn api_url(context: &Context) -> Url {
    Url::api(context.parameter("namespace"), "keys").join(context.parameter("key_name"))
}

pub(super) fn page_url(context: &Context) -> Url {
    Url::key_page(context.parameter("namespace"), context.parameter("key_name"))
}

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let namespace = context.parameter("namespace");
    let key: Key = context.api.get(api_url(context)).await?;
    let search = history_of(&key, Url::api(namespace, "audit/entries"))
        .query("reads", "false")
        .query("page_size", "10");
    let (requests, versions, users, access, activity) = try_join!(
        approvals::open_for_key(context, namespace, &key.name),
        versions(context),
        users(context, &key),
        policies_and_grants(context, &key),
        context.get_if::<AuditEntries>(context.may_in_namespace(Right::ReadAudit), search),
    )?;
    let actors =
        activity.iter().flat_map(|activity| &activity.entries).map(|entry| &entry.principal);
    let subjects = users
        .iter()
        .flat_map(|users| users.subjects.keys().take(SUBJECTS_SHOWN))
        .map(|(id, ..)| id);
    let names = context
        .names(actors.chain(subjects).chain(&key.owner).map(String::as_str).collect())
        .await?;
    let content = html! {
        p.breadcrumb {
            a href="/ui/keys" { "Keys" } " / "
            a href=(Url::new("/ui/keys").query("namespace", namespace)) { (namespace) }
        }
        .heading {
            h1 { (key.name) " " (badge(key.state)) }
            .actions {
                @if !try_key::operations(context, &key).is_empty() {
                    a.button href=(Url::key_page(namespace, &key.name).join("try")) { "Try" }
                }
                @if key.state != KeyState::Destroyed && context.may_on_key(Right::UpdateKey) {
                    a.button href=(page_url(context).join("edit")) { "Edit" }
                }
                (key_actions::buttons(context, &key))
            }
        }
        (key_actions::confirmation(context)) (access_scope::confirmation(context))
        @if let Some(compromise) = &key.compromised {
            p.notice.bad { "Marked as compromised " (time(context, compromise.at)) ": " (compromise.reason) }
        }
        @for warning in &key.warnings { p.notice.bad { "This key needs attention: " (warning) } }
        @if key.backed_up == Some(false) {
            p.notice.warn { "This key has new material that cannot be used until it is backed up." }
        }
        @if let Some(at) = key.destroy_at {
            p.notice.bad { "This key will be destroyed " (time(context, at)) ", on " (timestamp(at)) " UTC." }
        }
        @if key.state == KeyState::Destroyed { (destroyed_notice(context, &key)) }
        (requests)
        section.card { h2 { "Details" } (details(context, &names, &key)) }
        @if let Some(link) = &key.link { section.card { h2 { "Link" } (link_details(link)) } }
        @if !versions.is_empty() { section.card { h2 { "Versions" } (timeline(context, &key, &versions)) } }
        @if let Some(users) = &users {
            section.card { h2 { "Who can use it" } (users_table(context, &names, users)) }
        }
        @if context.may_on_key(Right::WhoCan) {
            section.card { h2 { "Who could use it in the past" } (past_access::form(context, &key)) }
        }
        (access)
        @if let Some(activity) = &activity {
            section.card {
                .heading {
                    h2 { "Recent activity" }
                    a href=(history_of(&key, Url::new("/ui/audit").query("namespace", namespace))) { "All records" }
                }
                (audit_table(context, &names, namespace, &activity.entries, "The recent audit log has no use or change of this key."))
            }
        }
    };
    Ok(Page::new(key.name, content).into())
}

/// Adds filters for `key` to an audit search. Records about grants and policies have the key's name
/// but not its id, so the search uses the name, starting at the key's creation. If a newer key has
/// taken the name, the search uses the id instead.
fn history_of(key: &Key, search: Url) -> Url {
    match key.former_name {
        Some(_) => search.query("key", &key.id),
        None => search.query("key", &key.name).query("from", &key.created_at.to_string()),
    }
}

async fn policies_and_grants(context: &Context, key: &Key) -> Result<Markup> {
    let may = |right| key.state != KeyState::Destroyed && context.may_on_key(right);
    let url = context.with_parameters(api_url(context).join("grants"), &["page_token"]);
    let (attached, granted) = try_join!(
        context.get_if::<Policies>(may(Right::ListPolicies), api_url(context).join("policies")),
        context.get_if::<Grants>(may(Right::ListGrants), url.query("page_size", "20")),
    )?;
    let grants =
        grants::list(context, granted.as_ref().map_or(&[], |listed| &listed.grants)).await?;
    Ok(html! {
        @if let Some(listed) = &attached {
            section.card {
                .heading { h2 { "Policies" } (access_scope::add_button(context, "policies")) }
                (policies::list(context, &listed.policies))
            }
        }
        @if let Some(listed) = &granted {
            section.card {
                .heading { h2 { "Grants" } (access_scope::add_button(context, "grants")) }
                (grants)
                (pager(context, &page_url(context), listed.next_page_token.as_deref()))
            }
        }
    })
}

fn destroyed_notice(context: &Context, key: &Key) -> Markup {
    let dispatcher = context.request.console.gateway.dispatcher();
    let list = |nodes: &[u64]| {
        let labels = nodes.iter().map(|id| dispatcher.node_label(NodeId(*id)).to_string());
        labels.collect::<Vec<_>>().join(", ")
    };
    html! {
        p.notice.warn {
            "This key is destroyed, and cannot be used. "
            @if let Some(remains) = &key.remains {
                @let purging: Vec<_> = remains.kept_by.iter().copied().filter(|id| !remains.old_data.contains(id)).collect();
                @let places = [
                    (&purging, "Wrapped copies are still in the log and snapshots of ", ", and are purged within a day. "),
                    (&remains.old_data, "An operator must delete the replica.before-* directories of ", ". "),
                    (&remains.unknown, "", " did not respond, and may still have copies. "),
                    (&remains.removed, "Wipe the disks of ", ", which left the cluster without confirming a purge. "),
                ];
                @for (nodes, before, after) in places { @if !nodes.is_empty() { (before) (list(nodes)) (after) } }
                @if places.iter().all(|(nodes, ..)| nodes.is_empty()) { "Every member reports that its files hold no copy. " }
            }
            @if key.link.is_some() {
                "Destroying it only unlinked it: the cluster did not erase the private key in the signing token."
            } @else {
                "Backups that were made while it existed still contain it. "
                code { "strongroom key erasure" } " lists the known ones in a destruction certificate."
            }
        }
    }
}

/// The newest versions, oldest first.
async fn versions(context: &Context) -> Result<Vec<Version>> {
    let mut all = Vec::new();
    let mut token = context.may_on_key(Right::ListVersions).then(String::new);
    while let Some(after) = token {
        let url = api_url(context)
            .join("versions")
            .query("page_size", PAGE_SIZE_MAX)
            .query("page_token", &after);
        let Versions { versions, next_page_token } = context.api.get(url).await?;
        all.extend(versions);
        all.drain(..all.len().saturating_sub(VERSIONS_SHOWN));
        token = next_page_token;
    }
    Ok(all)
}

async fn users(context: &Context, key: &Key) -> Result<Option<Users>> {
    if key.state == KeyState::Destroyed || !context.may_on_key(Right::WhoCan) {
        return Ok(None);
    }
    let url = Url::api(context.parameter("namespace"), "who-can");
    let main = main_rights(&key.purpose);
    // Each permission, and the main one that makes it not worth showing.
    let equivalents = [
        (Right::ReencryptFrom, Right::Decrypt),
        (Right::Unwrap, Right::Decrypt),
        (Right::BackUpKey, Right::ExportKey),
    ];
    let equivalents = equivalents.into_iter().filter(|(_, like)| main.contains(like));
    let rights: Vec<_> = main.iter().map(|right| (*right, *right)).chain(equivalents).collect();
    let calls: Vec<_> = rights
        .iter()
        .map(|(right, _)| {
            context
                .api
                .post::<Permitted>(url.clone(), json!({"action": right.as_str(), "key": key.name}))
        })
        .collect();
    let mut users = Users::default();
    for ((right, like), permitted) in rights.iter().zip(try_join_all(calls).await?) {
        users.is_incomplete |= permitted.is_cut;
        for subject in permitted.subjects {
            let row = (
                subject.subject.clone(),
                format!("{} {}", subject.scope, subject.by),
                subject.conditional,
            );
            let actions = if subject.actions.is_empty() {
                vec![right.to_string()]
            } else {
                subject.actions.clone()
            };
            let (_, listed) = users.subjects.entry(row).or_insert((subject, Vec::new()));
            for action in actions {
                if !listed.contains(&action)
                    && (right == like || !listed.contains(&like.to_string()))
                {
                    listed.push(action);
                }
            }
        }
    }
    Ok(Some(users))
}

/// The actions that matter most for a key of this purpose.
pub(super) fn main_rights(purpose: &Word<Purpose>) -> &'static [Right] {
    let Word::Known(purpose) = purpose else { return &[] };
    match purpose {
        Purpose::EncryptDecrypt | Purpose::Raw => {
            &[Right::Encrypt, Right::Decrypt, Right::ExportKey]
        }
        Purpose::SignVerify => &[Right::Sign, Right::ExportKey],
        Purpose::SignAndEncrypt => &[Right::Sign, Right::Decrypt, Right::ExportKey],
        Purpose::Mac => &[Right::Mac, Right::ExportKey],
        Purpose::KeyAgreement => &[Right::Agree, Right::ExportKey],
        Purpose::Encapsulate => &[Right::Decapsulate, Right::ExportKey],
        Purpose::Wrap => &[Right::Wrap, Right::Unwrap, Right::ExportKey],
        Purpose::Derive => &[Right::Derive, Right::ExportKey],
        Purpose::Opaque => &[Right::ExportKey],
        Purpose::PublicOnly => &[Right::Verify],
        Purpose::CertificateAuthority => &[Right::SignCertificate, Right::RevokeIssued],
    }
}

fn details(context: &Context, names: &PrincipalNames, key: &Key) -> Markup {
    html! {
        @if !key.description.is_empty() { p { (key.description) } }
        dl.facts {
            div { dt { "Algorithm" } dd { (key.algorithm) " (" (words(&key.purpose)) ")" } }
            div { dt { "Created" } dd { (time(context, key.created_at)) } }
            @if let Some(owner) = &key.owner { div { dt { "Owner" } dd { (principal(context, names, owner)) } } }
            div {
                dt { "Rotation" }
                dd {
                    @if let Some(rotation) = &key.rotation {
                        "every " (duration(rotation.period)) ", next " (time(context, rotation.next_at))
                        @if let Some(after) = rotation.retire_after { "; a replaced version is disabled after " (duration(after)) }
                    } @else if key.link.is_some() { "by linking another object" } @else { "manual" }
                }
            }
            div { dt { "Usage" } dd { (count(key.usage.uses, "operation")) ", " (count(key.usage.bytes, "byte")) } }
            div { dt { "Last used" } dd { (time_or_never(context, key.usage.last_used_at)) } }
            div { dt { "Protection" } dd { (key.protection) @if key.deletion_protection { ", cannot be destroyed" } } }
            div { dt { "Exportable" } dd { @if key.exportable { "yes" } @else { "no" } } }
            @if let Some(derivation) = &key.derivation { div { dt { "Derivation" } dd { (derivation) } } }
            div { dt { "Id" } dd { code { (key.id) } } }
            @if !key.aliases.is_empty() { div { dt { "Aliases" } dd { (key.aliases.join(", ")) } } }
            @if !key.tags.is_empty() {
                div { dt { "Tags" } dd { @for (name, value) in &key.tags { span.badge.neutral { (name) "=" (value) } " " } } }
            }
            @if !key.labels.is_empty() {
                div {
                    dt { "Labels" }
                    dd {
                        @for (name, value) in &key.labels {
                            a.badge.neutral href=(Url::new("/ui/keys").query("label", &format!("{name}={value}"))) {
                                (name) "=" (value)
                            }
                            " "
                        }
                    }
                }
            }
        }
    }
}

fn link_details(link: &KeyLink) -> Markup {
    html! {
        p { "The private key stays in a signing token, and is not in the cluster's backups. This is the link of the primary version." }
        dl.facts {
            div { dt { "Signing token" } dd { (link.token) } }
            div { dt { "Object" } dd { (link.object) } }
            div { dt { "Object id" } dd { code { (link.object_id) } } }
            div { dt { "Public key hash" } dd { code { (link.public_key_hash) } } }
            div { dt { "Device" } dd { (link.device_model) ", serial number " (link.device_serial) } }
            div { dt { "The device's claims (not verified)" } dd { (link.device_claims) } }
        }
    }
}

fn timeline(context: &Context, key: &Key, versions: &[Version]) -> Markup {
    let whole = (versions[0].created_at, context.now);
    let most_uses = versions.iter().map(|version| version.usage.uses).max().unwrap_or(0);
    let axis = format!("Timeline, from {} UTC to now", &timestamp(whole.0)[..16]);
    let end = |index: usize| versions.get(index + 1).map_or(context.now, |next| next.created_at);
    let columns = columns! { |(index, version): (usize, &Version)|
        "Version", "nowrap" => {
            (version.version) " "
            @if version.version == key.primary_version { (badge("primary")) }
        }
        "State" => { (badge(version.state)) @if version.exposed_at.is_some() { " " (badge("exposed")) } }
        "Created" => { (time(context, version.created_at)) }
        &axis, "wide" => { (charts::interval((version.created_at, end(index)), whole, tone(version.state.as_str()))) }
        "Operations" => { (number(version.usage.uses)) (charts::bar(version.usage.uses, most_uses, "neutral")) }
        "Last used" => { (time_or_never(context, version.usage.last_used_at.or(version.last_used_at))) }
    };
    html! {
        (table("Versions", &columns, versions.iter().enumerate().rev(), ""))
        @if versions.len() == VERSIONS_SHOWN && versions[0].version > 1 {
            p.muted { "These are the newest versions. " code { "strongroom key versions" } " lists all." }
        }
    }
}

fn users_table(context: &Context, names: &PrincipalNames, users: &Users) -> Markup {
    let columns = columns! { |(subject, rights): &(PermittedSubject, Vec<String>)|
        "Principal or group" => { (principal(context, names, &subject.subject)) }
        "May" => {
            (rights.iter().map(|right| action_label(right.as_str())).collect::<Vec<_>>().join(", "))
            @if subject.conditional { " " (badge("conditional")) }
        }
        "Through" => {
            @match &subject.source {
                Some(Word::Known(source)) => (source.label()),
                Some(Word::Unknown(source)) => (source),
                None => (if subject.role.is_some() { "role" } else { &subject.via }),
            }
            " " (subject.role.as_ref().unwrap_or(&subject.by))
            span.muted { " at " (subject.scope) }
        }
    };
    let rows = users.subjects.values().take(SUBJECTS_SHOWN);
    html! {
        (table("Who can use the key", &columns, rows, "No role or policy lets anyone use this key."))
        @if users.is_incomplete || users.subjects.len() > SUBJECTS_SHOWN {
            p.muted { "There are more. " code { "strongroom who-can" } " lists them." }
        }
    }
}
