//! Translates between the ids of machines and keys, which the cluster stores, and their names, which files use.
//!
//! A plan has only qualified names, such as `shop/etl`. They become ids just before a request is sent, because an
//! earlier step may create the machine or key.

use std::collections::BTreeMap;

use model_types::{KeyId, MachineId};
use serde_json::Value;

use super::cedar;
use super::fields::Fields;
use super::kind::{Collection, Kind, ObjectId};

/// Starts a stored reference that matches nothing: text that is not an id, or the id of a revoked machine.
const UNRESOLVED: char = '?';

/// Called with [`Kind::Machine`] or [`Kind::Key`], and the text of a reference. Returns its replacement, if any.
type Replace<'a> = dyn FnMut(Kind, &str) -> Option<String> + 'a;

/// The ids of the machines and keys that were read from the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Directory {
    ids: BTreeMap<ObjectId, String>,
    names: BTreeMap<String, String>,
}

impl Directory {
    pub(super) fn insert(&mut self, object: &ObjectId, id: &str) {
        self.ids.insert(object.clone(), id.to_owned());
        self.names.insert(id.to_owned(), qualified_name(object));
    }

    /// Notes that no machine has this id any more.
    pub(super) fn insert_revoked(&mut self, id: &str) {
        self.names.insert(id.to_owned(), format!("{UNRESOLVED}{id}"));
    }

    /// Replaces the known ids in the fields of a stored object by names.
    pub(super) fn name_stored(&self, kind: Kind, fields: &mut Fields) {
        replace_all(kind, fields, &mut |_, text| {
            if is_id(text) {
                self.names.get(text).cloned()
            } else {
                Some(format!("{UNRESOLVED}{text}"))
            }
        });
    }

    /// Qualifies the names in the fields of a declared object, and replaces the known ids by names.
    pub(super) fn name_declared(&self, collection: &Collection, fields: &mut Fields) {
        replace_all(
            collection.kind,
            fields,
            &mut |kind, text| match target(kind, text, collection) {
                Some(object) => Some(qualified_name(&object)),
                None => self.names.get(text).cloned(),
            },
        );
    }

    /// Replaces names by ids. Returns whether all were known; the others become an id that nothing has.
    pub(super) fn resolve(&self, collection: &Collection, fields: &mut Fields) -> bool {
        let mut is_complete = true;
        replace_all(collection.kind, fields, &mut |kind, text| {
            if let Some(original) = text.strip_prefix(UNRESOLVED) {
                return Some(original.to_owned());
            }
            let id = self.ids.get(&target(kind, text, collection)?);
            is_complete &= id.is_some();
            Some(id.cloned().unwrap_or_else(|| KeyId([0; 16]).to_string()))
        });
        is_complete
    }
}

/// The machines and keys that the fields name.
pub(super) fn named_objects(collection: &Collection, fields: &Fields) -> Vec<ObjectId> {
    let references = all(collection.kind, fields).into_iter();
    references.filter_map(|(kind, text)| target(kind, &text, collection)).collect()
}

/// The references to machines and keys that are not names: ids, and text that matches nothing.
pub(super) fn unnamed(kind: Kind, fields: &Fields) -> Vec<String> {
    let texts = all(kind, fields).into_iter().map(|(_, text)| text);
    texts.filter(|text| is_unnamed(text)).collect()
}

/// Whether the Cedar string literal `token` is a reference that matches nothing.
pub(super) fn is_unresolved_literal(token: &str) -> bool {
    let text = token.trim_matches('"');
    text.strip_prefix("machine/").unwrap_or(text).starts_with(UNRESOLVED)
}

fn is_unnamed(text: &str) -> bool {
    is_id(text) || text.starts_with(UNRESOLVED)
}

fn is_id(text: &str) -> bool {
    MachineId::parse(text).is_some()
}

fn qualified_name(object: &ObjectId) -> String {
    format!("{}/{}", object.collection.home(), object.name)
}

/// The object that `text` names, as `NAME` or `NAMESPACE/NAME`, from within `collection`.
fn target(kind: Kind, text: &str, collection: &Collection) -> Option<ObjectId> {
    let (namespace, name) = text.split_once('/').unwrap_or((collection.home(), text));
    (!is_unnamed(text)).then(|| Collection::new(kind, Some(namespace)).object(name))
}

fn all(kind: Kind, fields: &Fields) -> Vec<(Kind, String)> {
    let mut references = Vec::new();
    replace_all(kind, &mut fields.clone(), &mut |kind, text| {
        references.push((kind, text.to_owned()));
        None
    });
    references
}

fn replace_all(kind: Kind, fields: &mut Fields, replace: &mut Replace<'_>) {
    for (path, value) in fields {
        match (kind, path.as_str(), value) {
            (Kind::Policy, "text", Value::String(policy)) => {
                *policy = cedar::replace_entities(policy, &mut |entity, id| match entity {
                    "Key" => replace(Kind::Key, id),
                    "Service" => replace_machine("machine/", id, replace),
                    _ => None,
                });
            }
            (Kind::Binding, "subject", subject) => replace_principal(subject, replace),
            (Kind::Profile, "requesters", Value::Array(requesters)) => {
                for requester in requesters {
                    replace_principal(requester, replace);
                }
            }
            (Kind::ApprovalRule, "exempt", Value::Array(exemptions)) => {
                for principal in
                    exemptions.iter_mut().filter_map(|entry| entry.get_mut("principal"))
                {
                    replace_principal(principal, replace);
                }
            }
            (Kind::Sink, "filter.principal", Value::String(list)) => {
                let mut terms: Vec<_> = list.split(',').map(Value::from).collect();
                for term in &mut terms {
                    replace_principal(term, replace);
                }
                *list = terms.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",");
            }
            _ => {}
        }
    }
}

fn replace_principal(principal: &mut Value, replace: &mut Replace<'_>) {
    if let Some(new) =
        principal.as_str().and_then(|text| replace_machine("machine:", text.trim(), replace))
    {
        *principal = new.into();
    }
}

fn replace_machine(prefix: &str, text: &str, replace: &mut Replace<'_>) -> Option<String> {
    Some(format!("{prefix}{}", replace(Kind::Machine, text.strip_prefix(prefix)?)?))
}
