//! Writes a cluster's configuration as files, and lists what they cannot express. It performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use model_types::Namespace;
use serde_json::{Value, json};
use wire::{Span, Time};

use super::fields::{self, Fields};
use super::kind::{Collection, Kind, ObjectId, includes};
use super::plan::is_unfinished;
use super::references;
use super::state::{ClusterState, StoredObject};

const CLUSTER_FILE: &str = "cluster.toml";

/// What no export contains.
const NEVER_EXPORTED: &str = "key material and versions, tokens, machine secrets, access keys, client certificates, grants, \
    ACME bindings, OpenID keys, attributes, revocations, witnesses, operators, recovery kits and members";

#[derive(Debug, Default)]
pub(super) struct Export {
    /// The content of each file, by its name.
    pub(super) files: BTreeMap<String, String>,
    pub(super) omissions: Vec<String>,
}

/// The fields of one entry, and what was left out of it.
struct ExportedEntry {
    fields: Fields,
    omissions: Vec<String>,
}

impl ExportedEntry {
    /// Removes a field, and gives the reason if it was there.
    fn omit(&mut self, path: &str, reason: &str) {
        if let Some(value) = self.fields.remove(path) {
            self.omissions.push(format!("`{path}` = {value} {reason}"));
        }
    }
}

pub(super) fn export(state: &ClusterState, now: Time) -> Export {
    let mut export = Export { omissions: vec![NEVER_EXPORTED.to_owned()], ..Export::default() };
    let mut skipped = BTreeSet::new();
    for (id, stored) in &state.objects {
        let needs_skipped =
            dependencies(state, id, stored).into_iter().find(|needed| skipped.contains(needed));
        let reason = reason_to_skip(state, id, stored).map(str::to_owned);
        if let Some(reason) = reason.or_else(|| Some(format!("it needs {}", needs_skipped?))) {
            export.omissions.push(format!("{id}: {reason}"));
            skipped.insert(id.clone());
            continue;
        }
        let entry = entry(state, id, stored, now);
        export.omissions.extend(entry.omissions.iter().map(|omission| format!("{id}: {omission}")));
        let file = id
            .affected_namespace()
            .map_or(CLUSTER_FILE.to_owned(), |name| format!("namespace-{name}.toml"));
        let text = export.files.entry(file).or_default();
        text.push_str(if text.is_empty() { "" } else { "\n" });
        text.push_str(&to_toml(id, &entry.fields));
    }
    export
}

fn dependencies(state: &ClusterState, id: &ObjectId, stored: &StoredObject) -> Vec<ObjectId> {
    let mut needed = references::named_objects(&id.collection, &stored.fields);
    needed.extend(id.collection.parent_id());
    let keys = Collection { kind: Kind::Key, ..id.collection.clone() };
    needed.extend((id.kind() == Kind::Alias).then(|| keys.object(stored.text("key"))));
    needed.extend((id.kind() == Kind::Ca).then(|| id.ca_key()));
    needed.retain(|needed| state.objects.contains_key(needed));
    needed
}

fn reason_to_skip(
    state: &ClusterState,
    id: &ObjectId,
    stored: &StoredObject,
) -> Option<&'static str> {
    let subject = stored.text("subject");
    let has_subject = stored.fields.keys().any(|path| path.starts_with("subject."));
    let ca = match id.kind() {
        Kind::Ca => Some(id.clone()),
        Kind::Profile => id.collection.parent_id(),
        _ => id.owning_ca().filter(|_| stored.text("purpose") == "certificate_authority"),
    };
    match id.kind() {
        Kind::Key if matches!(stored.text("state"), "destroyed" | "destruction_scheduled") => {
            Some("it is destroyed, or scheduled for destruction")
        }
        Kind::Key if is_unfinished(stored) => Some("`apply` has not finished creating it"),
        Kind::Key
            if stored.text("state") == "pre_active"
                && !stored.fields.contains_key("activate_at") =>
        {
            Some("it waits to be activated by hand")
        }
        Kind::Key if matches!(stored.text("purpose"), "opaque" | "public_only") => {
            Some("it consists of data that a client has stored")
        }
        Kind::Key if stored.text("origin") == "linked" => {
            Some("it is linked to a private key in a signing token")
        }
        Kind::Key | Kind::Ca
            if ca.as_ref().is_some_and(|ca| !has_reproducible_parents(state, ca)) =>
        {
            Some("a CA above it is external, linked or destroyed")
        }
        Kind::Profile
            if has_subject
                && ca
                    .and_then(|ca| state.objects.get(&ca))
                    .is_some_and(|ca| ca.response["external"] == true) =>
        {
            Some("its external CA must get a certificate first")
        }
        Kind::Machine if id.name.starts_with("acme-") => Some("it belongs to an ACME binding"),
        Kind::Binding if !is_portable(state, subject, &stored.fields) => {
            Some("its subject exists only in this cluster")
        }
        Kind::Policy if id.name.starts_with(model_types::AWS_POLICY_PREFIX) => {
            Some("it is part of an AWS key policy, without which the key may allow more")
        }
        Kind::Policy if stored.response["is_unreadable"] == true => {
            Some("this release cannot read it")
        }
        _ => None,
    }
}

/// Whether `apply` can create every CA above this one.
fn has_reproducible_parents(state: &ClusterState, ca: &ObjectId) -> bool {
    let mut current = ca.clone();
    for _ in 0..state.objects.len() {
        let Some(stored) = state.objects.get(&current) else { return false };
        let key = state.objects.get(&current.ca_key());
        let key_state = key.map(|key| key.text("state"));
        if current != *ca
            && (stored.response["external"] == true
                || key.is_some_and(|key| key.text("origin") == "linked")
                || matches!(key_state, Some("destroyed" | "destruction_scheduled")))
        {
            return false;
        }
        let Some(parent) = stored.response["parent"].as_str() else { return true };
        current.name = parent.to_owned();
    }
    false
}

/// Whether another cluster can have the principal or group `subject`, which is part of `fields`.
fn is_portable(state: &ClusterState, subject: &str, fields: &Fields) -> bool {
    match subject.split_once(':') {
        Some(("token", _)) | None => false,
        Some(("machine", _)) => [Kind::Binding, Kind::Profile]
            .iter()
            .all(|kind| references::unnamed(*kind, fields).is_empty()),
        Some((_, name)) => {
            let issuer = name.split('/').next().unwrap_or_default();
            state.objects.contains_key(&Collection::new(Kind::Issuer, None).object(issuer))
        }
    }
}

fn entry(state: &ClusterState, id: &ObjectId, stored: &StoredObject, now: Time) -> ExportedEntry {
    let kind = id.kind();
    let mut entry = ExportedEntry { fields: stored.fields.clone(), omissions: Vec::new() };
    // Of the empty values, only those that differ from a default must be written.
    entry.fields.retain(|path, value| {
        let is_significant = ["labels", "kmip", "options.require_verified_email"]
            .iter()
            .any(|field| includes(field, path));
        !fields::is_empty(value) || is_significant
    });
    match kind {
        Kind::Settings => settings(&mut entry),
        Kind::Key => key(&mut entry, stored, now),
        Kind::Sink => sink(&mut entry, id),
        Kind::Issuer if stored.fields.contains_key("options.client_secret") => {
            entry.fields.remove("options.client_secret");
            entry.omissions.push(
                "`options.client_secret`, which belongs in `options.client_secret_file`".into(),
            );
        }
        Kind::Namespace if stored.text("state") == "frozen" => {
            entry.omissions.push("it is frozen".into());
        }
        Kind::Ca => entry
            .omissions
            .push("its certificates and their lifetime; another cluster creates a new CA".into()),
        Kind::Profile
            if !fields::strings(&stored.response["requesters"])
                .all(|subject| is_portable(state, subject, &stored.fields)) =>
        {
            entry.omit("requesters", "has a principal that exists only in this cluster");
        }
        Kind::Policy | Kind::ApprovalRule => {
            let text = fields::nest(&entry.fields).to_string();
            if !references::unnamed(kind, &entry.fields).is_empty()
                || text.contains("Token::")
                || text.contains("\"token:")
            {
                entry
                    .omissions
                    .push("it is written with ids that exist only in this cluster".into());
            }
        }
        Kind::Namespace
        | Kind::Machine
        | Kind::Issuer
        | Kind::Alias
        | Kind::Binding
        | Kind::Profile => {}
    }
    entry
}

fn settings(entry: &mut ExportedEntry) {
    const SIGNED: &str = "needs the operators' signatures";
    if entry.fields.contains_key("development")
        && fields::get(&entry.fields, "min_rotation_period") == "1s"
    {
        entry.omit("min_rotation_period", "is the default of a development cluster");
    }
    entry.omit("development", SIGNED);
    entry.omit("minting", SIGNED);
    entry.omit("backup_before_use", "needs a recovery kit and a backup destination");
    if fields::quantity(fields::get(&entry.fields, "min_destruction_after"))
        < Some(Span::from_hours(24).0)
    {
        entry.omit("min_destruction_after", SIGNED);
        entry.omit("destruction_after", "may be below the minimum of another cluster");
    }
    if fields::quantity(fields::get(&entry.fields, "audit.retention")).is_some() {
        entry.omit("audit.retention", SIGNED);
    }
}

fn key(entry: &mut ExportedEntry, stored: &StoredObject, now: Time) {
    entry.fields.remove("exportable");
    if stored.text("state") != "pre_active" {
        entry.fields.remove("activate_at");
    }
    for path in ["decrypt_from", "protect_from"] {
        if fields::quantity(fields::get(&entry.fields, path)) <= Some(1) {
            entry.fields.remove(path);
        }
        entry.omit(path, "refers to versions");
    }
    entry.omit("material_expires_at", "refers to imported material");
    for path in ["deactivate_at", "expires_at"] {
        if fields::quantity(fields::get(&entry.fields, path)) <= Some(now.0) {
            entry.omit(path, "is in the past");
        }
    }
    if !matches!(stored.text("state"), "enabled" | "pre_active" | "pending_import") {
        entry.omissions.push(format!("it is {}", stored.text("state")));
    }
    entry.omissions.extend(stored.response.get("tags").map(|_| "its AWS tags".to_owned()));
}

fn sink(entry: &mut ExportedEntry, id: &ObjectId) {
    let kind = fields::text(&entry.fields, "kind").to_owned();
    entry.fields.remove("url_sha256");
    let url = fields::text(&entry.fields, "options.url");
    let has_secret_url =
        wire::is_redacted_url(url) || (!url.is_empty() && wire::redact_url(url) != url);
    if has_secret_url {
        entry.fields.remove("options.url");
    }
    let has_header = entry.fields.contains_key("transport.header");
    for (secret, is_set) in
        [("url", has_secret_url), ("secret", kind == "webhook"), ("authorization", has_header)]
    {
        let file = format!("secrets/{}.{secret}", id.name);
        if is_set {
            entry.omissions.push(format!("`options.{secret}`, which you must put in {file}"));
            entry.fields.insert(format!("options.{secret}_file"), file.into());
        }
    }
    if kind == "otlp" && !has_header {
        entry.omissions.push("`options.authorization`, if it has one".into());
    }
}

fn to_toml(id: &ObjectId, fields: &Fields) -> String {
    let kind = id.kind();
    let collection = &id.collection;
    let mut members = Vec::new();
    match collection.namespace.as_deref() {
        None if kind.has_scope() => members.push(("scope", json!("cluster"))),
        None | Some(Namespace::DEFAULT) => {}
        Some(namespace) => members.push(("namespace", json!(namespace))),
    }
    members.extend(
        collection.parent_id().map(|parent| (parent.kind().schema().section, json!(parent.name))),
    );
    members.extend(kind.schema().name_field.map(|field| (field, json!(id.name))));
    let mut nested = fields::nest(fields);
    members.extend(
        kind.schema()
            .fields
            .split(' ')
            .filter_map(|field| Some((field, nested.get_mut(field)?.take()))),
    );
    let header = if kind == Kind::Settings { format!("[{kind}]") } else { format!("[[{kind}]]") };
    let lines =
        members.into_iter().map(|(name, value)| format!("{name} = {}\n", toml_value(value)));
    format!("{header}\n{}", lines.collect::<String>())
}

fn toml_value(value: Value) -> String {
    match value {
        // TOML's own numbers end at 2^63 - 1, but the parser of `apply` reads larger ones.
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => toml::Value::String(text).to_string(),
        Value::Array(items) => {
            format!("[{}]", items.into_iter().map(toml_value).collect::<Vec<_>>().join(", "))
        }
        Value::Object(members) => {
            let member = |(name, value): (String, Value)| {
                let is_bare = !name.is_empty()
                    && name
                        .bytes()
                        .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
                format!(
                    "{} = {}",
                    if is_bare { name } else { json!(name).to_string() },
                    toml_value(value)
                )
            };
            let members = members.into_iter().filter(|(_, value)| !value.is_null()).map(member);
            format!("{{ {} }}", members.collect::<Vec<_>>().join(", "))
        }
    }
}
