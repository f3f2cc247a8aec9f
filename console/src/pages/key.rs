//! One key: its settings, versions, usage, who can use it, and its recent activity.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use futures_util::try_join;
use maud::{Markup, html};
use model_types::{NodeId, Right};
use serde_json::json;
use wire::{
    AuditEntries, Key, KeyState, Permitted, PermittedSubject, PrincipalNames, Purpose, Version,
    Versions, Word,
};

use super::{key_actions, try_key};
use crate::api::Result;
use crate::charts;
use crate::components::{audit_table, badge, principal, time, time_or_never, tone};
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
    subjects: BTreeMap<String, (PermittedSubject, Vec<Right>)>,
    is_incomplete: bool,
}

/// The API route of the key that the request names.
pub(super) fn api_url(context: &Context) -> Url {
    Url::api(context.parameter("namespace"), "keys").join(context.parameter("key_name"))
}

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let namespace = context.parameter("namespace");
    let key: Key = context.api.get(api_url(context)).await?;
    let search = Url::api(namespace, "audit/entries")
        .query("key", &key.id)
        .query("reads", "false")
        .query("page_size", "10");
    let (versions, users, activity) = try_join!(
        versions(context),
        users(context, &key),
        context.get_if::<AuditEntries>(context.may_in_namespace(Right::ReadAudit), search),
    )?;
    let actors = activity.iter().flat_map(|it| &it.entries).map(|it| &it.principal);
    let subjects = users.iter().flat_map(|it| it.subjects.keys().take(SUBJECTS_SHOWN));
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
                (key_actions::buttons(context, &key))
            }
        }
        (key_actions::confirmation(context))
        @if let Some(compromise) = &key.compromised {
            p.notice.bad { "Marked as compromised " (time(context, compromise.at)) ": " (compromise.reason) }
        }
        @for warning in &key.warnings { p.notice.bad { "This key needs attention: " (warning) } }
        @if let Some(at) = key.destroy_at {
            p.notice.bad { "This key will be destroyed " (time(context, at)) ", on " (timestamp(at)) " UTC." }
        }
        @if key.state == KeyState::Destroyed { (destroyed_notice(context, &key)) }
        section.card { h2 { "Details" } (details(context, &names, &key)) }
        @if !versions.is_empty() { section.card { h2 { "Versions" } (timeline(context, &key, &versions)) } }
        @if let Some(users) = &users {
            section.card { h2 { "Who can use it" } (users_table(context, &names, users)) }
        }
        @if let Some(activity) = &activity {
            section.card {
                .heading {
                    h2 { "Recent activity" }
                    a href=(Url::new("/ui/audit").query("namespace", namespace).query("key", &key.id)) { "All records" }
                }
                (audit_table(context, &names, namespace, &activity.entries, "The recent audit log has no use or change of this key."))
            }
        }
    };
    Ok(Page::new(key.name, content).into())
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
                @if !remains.kept_by.is_empty() { "Wrapped copies are still in the log and snapshots of " (list(&remains.kept_by)) ". " }
                @if !remains.unknown.is_empty() { (list(&remains.unknown)) " did not respond, and may still have copies. " }
            }
            "Backups that were made while it existed still contain it."
        }
    }
}

/// The newest versions, oldest first.
async fn versions(context: &Context) -> Result<Vec<Version>> {
    let (mut all, mut token) =
        (Vec::new(), context.may_on_key(Right::ListVersions).then(String::new));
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
    let (url, rights) =
        (Url::api(context.parameter("namespace"), "who-can"), main_rights(&key.purpose));
    let calls: Vec<_> = rights
        .iter()
        .map(|right| {
            context
                .api
                .post::<Permitted>(url.clone(), json!({"action": right.as_str(), "key": key.name}))
        })
        .collect();
    let mut users = Users::default();
    for (right, permitted) in rights.iter().zip(try_join_all(calls).await?) {
        users.is_incomplete |= permitted.is_cut;
        for subject in permitted.subjects {
            let (_, rights) =
                users.subjects.entry(subject.subject.clone()).or_insert((subject, Vec::new()));
            if !rights.contains(right) {
                rights.push(*right);
            }
        }
    }
    Ok(Some(users))
}

/// The actions that matter most for a key of this purpose.
fn main_rights(purpose: &Word<Purpose>) -> &'static [Right] {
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
                    } @else { "manual" }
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

fn timeline(context: &Context, key: &Key, versions: &[Version]) -> Markup {
    let whole = (versions[0].created_at, context.now);
    let most_uses = versions.iter().map(|it| it.usage.uses).max().unwrap_or(0);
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
    let columns = columns! { |(subject, rights): &(PermittedSubject, Vec<Right>)|
        "Principal or group" => { (principal(context, names, &subject.subject)) }
        "May" => {
            (rights.iter().map(|it| it.as_str()).collect::<Vec<_>>().join(", "))
            @if subject.conditional { " " (badge("conditional")) }
        }
        "Through" => {
            @if let Some(role) = &subject.role { "role " (role) }
            @else if subject.via == "grant" { "grant " (subject.by) }
            @else { "policy " (subject.by) }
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
