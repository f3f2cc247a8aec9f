//! Writes a cluster's configuration as files, and lists what they cannot express. It performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use model_types::Namespace;
use serde_json::{Value, json};
use wire::Time;

use super::configuration::ACCEPTED;
use super::fields::{self, Fields};
use super::id::{Collection, ObjectId};
use super::kinds::Kind;
use super::plan::unmanaged_access;
use super::references;
use super::resource::Owner;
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

/// An object that is being exported.
pub(super) struct ExportedEntry<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) now: Time,
    pub(super) id: &'a ObjectId,
    pub(super) stored: &'a StoredObject,
    /// The fields to write. They start as those that are not empty.
    pub(super) fields: Fields,
    pub(super) omissions: Vec<String>,
}

pub(super) fn export(state: &ClusterState, now: Time) -> Export {
    let mut export = Export { omissions: vec![NEVER_EXPORTED.to_owned()], ..Export::default() };
    let mut skipped = BTreeSet::new();
    let mut written = BTreeSet::new();
    for (id, stored) in &state.objects {
        let resource = id.kind().resource();
        let mut fields = stored.fields.clone();
        fields
            .retain(|path, value| !fields::is_empty(value) || fields::top_level(path) == "labels");
        let mut entry = ExportedEntry { state, now, id, stored, fields, omissions: Vec::new() };
        let mut needed = references::dependencies(&id.collection, &stored.fields);
        needed.extend((id.kind() == Kind::Ca).then(|| id.ca_key()));
        let needed = needed.into_iter().find(|needed| skipped.contains(needed));
        let reason = (resource.export)(&mut entry).err().map(str::to_owned);
        let needs_acceptance =
            if let Some(reason) = reason.or_else(|| Some(format!("it needs {}", needed?))) {
                export.omissions.push(format!("{id}: {reason}"));
                skipped.insert(id.clone());
                (resource.gives_access)(stored) || id.kind() == Kind::Alias
            } else {
                export
                    .omissions
                    .extend(entry.omissions.iter().map(|omission| format!("{id}: {omission}")));
                let namespace = id.affected_namespace();
                written.insert((id.kind(), namespace));
                export.append(file_of(namespace), &to_toml(id, &entry.fields));
                !unmanaged_access(id.kind(), &entry.fields, stored).is_empty()
            };
        if needs_acceptance {
            let comment = json!(id.to_string()).to_string().replace('\u{7f}', "");
            let path = json!(stored.path(id));
            let revision = stored.response["revision"].as_u64();
            let revision = revision.map_or_default(|revision| format!("revision = {revision}\n"));
            let text = format!("# {comment}\n[[{ACCEPTED}]]\npath = {path}\n{revision}");
            export.append(format!("{ACCEPTED}.toml"), &text);
        }
    }
    // Write an empty list for each kind that a scope lacks, or a later check would not compare that kind there. A list
    // that the caller may not read is not known to be empty.
    written.extend(state.hidden.iter().map(|hidden| (hidden.kind, hidden.namespace.as_deref())));
    let namespaces = Collection::new(Kind::Namespace, None);
    let namespaces = state.in_collection(&namespaces);
    for namespace in namespaces.map(|(id, _)| Some(id.name.as_str())).chain([None]) {
        let other_owner = if namespace.is_some() { Owner::Cluster } else { Owner::Namespace };
        let kinds = [Kind::Machine, Kind::Issuer, Kind::Binding, Kind::Policy, Kind::Profile];
        let empty = kinds.into_iter().filter(|kind| {
            kind.resource().owner != other_owner && !written.contains(&(*kind, namespace))
        });
        let lists: String = empty.flat_map(|kind| [kind.resource().section, " = []\n"]).collect();
        if let Some(text) = export.files.get_mut(&file_of(namespace)).filter(|_| !lists.is_empty())
        {
            text.insert_str(0, &format!("{lists}\n"));
        }
    }
    export
}

fn file_of(namespace: Option<&str>) -> String {
    namespace.map_or(CLUSTER_FILE.to_owned(), |name| format!("namespace-{name}.toml"))
}

impl Export {
    fn append(&mut self, file: String, entry: &str) {
        let text = self.files.entry(file).or_default();
        text.push_str(if text.is_empty() { "" } else { "\n" });
        text.push_str(entry);
    }
}

impl ExportedEntry<'_> {
    /// Removes a field, and gives the reason if it was there.
    pub(super) fn omit(&mut self, path: &str, reason: &str) {
        if let Some(value) = self.fields.remove(path) {
            self.omissions.push(format!("`{path}` = {value} {reason}"));
        }
    }

    /// Writes a field, or the fields of a table, even if empty, because their defaults are not.
    pub(super) fn keep_empty(&mut self, field: &str) {
        let stored = self.stored.fields.clone().into_iter();
        self.fields
            .extend(stored.filter(|(path, _)| [path, fields::top_level(path)].contains(&field)));
    }

    /// Reports it if the entry has the id of a token, machine or key, which no other cluster knows.
    pub(super) fn note_ids(&mut self) {
        let text = fields::nest(&self.fields).to_string();
        if self.has_unnamed() || text.contains("Token::") || text.contains("\"token:") {
            self.omissions.push("it is written with ids that exist only in this cluster".into());
        }
    }

    /// Whether another cluster can have `subject`, which is one of the entry's principals or groups.
    pub(super) fn is_portable(&self, subject: &str) -> bool {
        match super::subject::issuer_of(subject) {
            _ if super::subject::normalize(subject).is_err() => false,
            Some(name) => {
                self.state.objects.contains_key(&Collection::new(Kind::Issuer, None).object(name))
            }
            None => subject.starts_with("machine:") && !self.has_unnamed(),
        }
    }

    fn has_unnamed(&self) -> bool {
        !references::unnamed(self.id.kind(), &self.fields).is_empty()
    }
}

fn to_toml(id: &ObjectId, fields: &Fields) -> String {
    let kind = id.kind();
    let collection = &id.collection;
    let mut members = Vec::new();
    match collection.namespace.as_deref() {
        None if kind.resource().owner == Owner::Either => members.push(("scope", json!("cluster"))),
        None | Some(Namespace::DEFAULT) => {}
        Some(namespace) => members.push(("namespace", json!(namespace))),
    }
    members.extend(
        collection.parent_id().map(|parent| (parent.kind().resource().section, json!(parent.name))),
    );
    members.extend(kind.resource().name_field.map(|field| (field, json!(id.name))));
    let mut nested = fields::nest(fields);
    members.extend(
        kind.resource().names().filter_map(|field| Some((field, nested.get_mut(field)?.take()))),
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
