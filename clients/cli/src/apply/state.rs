//! The objects that a cluster has, in the same form as the declarations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::declaration::binding_name;
use super::fields::{self, Fields};
use super::kind::{Collection, Kind, ObjectId, includes};
use super::references::Directory;

#[derive(Debug, Default)]
pub(super) struct ClusterState {
    pub(super) objects: BTreeMap<ObjectId, StoredObject>,
    pub(super) directory: Directory,
    /// The principals of access keys and client certificates. They are read only for pruning.
    pub(super) credential_holders: BTreeSet<String>,
    /// The collections that the caller may not list.
    pub(super) hidden: BTreeSet<Collection>,
    /// The issuers that a restore has suspended. They are read only if an issuer differs.
    pub(super) suspended_issuers: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub(super) struct StoredObject {
    /// The fields that a file can manage, with names in place of known ids.
    pub(super) fields: Fields,
    /// The object as the API returned it.
    pub(super) response: Value,
}

impl ClusterState {
    /// Adds an object from a response. Add machines and keys before the objects that refer to them.
    pub(super) fn insert(&mut self, collection: &Collection, response: Value) {
        let stored = StoredObject::new(collection.kind, response, &self.directory);
        let name = match collection.kind.schema().name_field {
            Some(field) => stored.text(field).to_owned(),
            None if collection.kind == Kind::Binding => binding_name(&stored.fields),
            None => String::new(),
        };
        let id = collection.clone().object(&name);
        if matches!(collection.kind, Kind::Machine | Kind::Key) {
            self.directory.insert(&id, stored.text("id"));
        }
        self.objects.insert(id, stored);
    }

    /// Translates the references in all objects again, after the directory has grown.
    pub(super) fn refresh_names(&mut self) {
        let has_references = |id: &ObjectId, _: &mut StoredObject| {
            !matches!(id.kind(), Kind::Key | Kind::Machine | Kind::Namespace)
        };
        for (id, stored) in self.objects.extract_if(.., has_references).collect::<Vec<_>>() {
            self.insert(&id.collection, stored.response);
        }
    }

    pub(super) fn in_collection(
        &self,
        collection: &Collection,
    ) -> impl Iterator<Item = (&ObjectId, &StoredObject)> {
        let from_first = self.objects.range(collection.clone().object("")..);
        from_first.take_while(move |(id, _)| id.collection == *collection)
    }

    /// The namespace, if it exists and the caller may see it.
    pub(super) fn namespace(&self, name: &str) -> Option<&StoredObject> {
        self.objects.get(&ObjectId::namespace(name))
    }
}

impl StoredObject {
    pub(super) fn new(kind: Kind, mut response: Value, directory: &Directory) -> Self {
        // A key's history is most of its response, and a namespace can have many keys.
        if let Some(members) = response.as_object_mut() {
            members.remove("transitions");
        }
        let schema = kind.schema();
        let mut members = response.as_object().cloned().unwrap_or_default();
        members.retain(|name, value| {
            includes(schema.fields, name) && !includes(schema.write_only, name) && !value.is_null()
        });
        let mut fields = fields::flatten(members);
        fields
            .extend(response.get("url_sha256").map(|digest| ("url_sha256".into(), digest.clone())));
        fields.remove("rotation.next_at");
        fields.remove("audit.witnesses_required");
        // An issuer with `keys_state` fetches its keys, so they are not configuration.
        if response.get("keys_state").is_some() {
            fields.remove("keys");
        }
        // Responses omit these defaults.
        let default = match (kind, fields::text(&fields, "kind")) {
            (Kind::Key, _) => Some(("protection", "software")),
            (Kind::Sink, "syslog") => Some(("transport.framing", "octet-counting")),
            _ => None,
        };
        if let Some((path, value)) = default {
            fields.entry(path.to_owned()).or_insert_with(|| value.into());
        }
        directory.name_stored(kind, &mut fields);
        Self { fields, response }
    }

    /// A text member of the response, such as `state`. It is empty if the member is absent.
    pub(super) fn text(&self, member: &str) -> &str {
        self.response[member].as_str().unwrap_or_default()
    }
}
