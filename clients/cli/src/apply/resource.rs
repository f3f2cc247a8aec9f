//! Describes a kind of object: its routes, its fields and its own rules. Each file in `kinds` has one such description.

use std::fmt::Display;
use std::mem::discriminant;

use model_types::Right;
use serde_json::Value;

use super::export::ExportedEntry;
use super::fields::{self, Fields};
use super::id::Collection;
use super::kinds::Kind;
use super::plan::{Difference, Undeclared};
use super::references::Replace;
use super::state::StoredObject;
use super::validate::FieldError;

type ConvertFile = fn(&str) -> Result<Value, String>;

pub(super) struct Resource {
    /// The name of the kind in files.
    pub(super) section: &'static str,
    /// The last part of the route that lists the kind.
    pub(super) route: &'static str,
    /// The member of the list response that has the objects.
    pub(super) list_member: &'static str,
    /// The field with the object's name, in requests and responses.
    pub(super) name_field: Option<&'static str>,
    pub(super) owner: Owner,
    /// The kind to which objects of this kind can be attached.
    pub(super) parent: Option<Kind>,
    /// Whether the API creates and replaces the whole object with `PUT`.
    pub(super) is_replaced: bool,
    /// The permissions to create, update and delete an object, in that order, for predicting approvals. The list ends
    /// early if `apply` never takes the remaining actions, or if they never need approval.
    pub(super) rights: &'static [Right],
    /// The namespace's quota that counts these objects.
    pub(super) quota: Option<&'static str>,
    /// The most objects that a collection can have.
    pub(super) limit: fn(&Collection) -> Option<usize>,
    /// The fields that a file can manage. A field inside a table is listed only if it has rules of its own.
    pub(super) fields: &'static [Field],
    /// Checks an entry of the given namespace with the API's request type, and returns its fields as that type writes them.
    pub(super) parse: fn(&Fields, Option<&str>) -> Result<Fields, FieldError>,
    /// Corrects the fields that were taken from a response.
    pub(super) read: fn(&Value, &mut Fields),
    /// Rejects a change that is impossible, or that `apply` must not make.
    pub(super) check: fn(&mut Difference<'_, '_>) -> Result<(), FieldError>,
    /// Whether an object is drift if the files lack it.
    pub(super) gives_access: fn(&StoredObject) -> bool,
    /// Why pruning keeps an object. `None` removes it.
    pub(super) reason_to_keep: fn(Undeclared<'_>) -> Option<&'static str>,
    /// Removes what a file cannot express, or fails with the reason to leave the whole object out.
    pub(super) export: fn(&mut ExportedEntry<'_>) -> Result<(), &'static str>,
}

/// What the objects of a kind belong to.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Owner {
    Cluster,
    Namespace,
    /// The entry's `scope` decides.
    Either,
}

/// A field's path, type and rules. The rules of a table also apply to the fields inside it.
pub(super) struct Field(pub(super) &'static str, pub(super) Type, pub(super) &'static [Rule]);

#[derive(Clone, Copy, Debug)]
pub(super) enum Type {
    Text,
    /// An enumeration. The argument is any valid value, which serves as a placeholder when an entry omits the field.
    Word(&'static str),
    Flag,
    Number,
    Duration,
    Timestamp,
    List,
    Table,
}

#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// A new object must have the field. A field inside a table is required only if that table is present.
    Required,
    NotEmpty,
    /// `"none"` or `null` removes the field.
    Removable,
    /// The field cannot change once the object exists.
    Immutable,
    /// The API accepts the field only in an update.
    UpdateOnly,
    /// The API never returns the field.
    WriteOnly,
    /// The field must be in a file of its own.
    Secret,
    /// The field decides about access, so a stored value is drift if the files omit it.
    Access,
    /// The cluster stores this value if a request omits the field, so it is not drift.
    DefaultsTo(&'static str),
    /// An approval rule for this permission also covers a change of the field.
    Like(Right),
    /// The field has the name of an object of this kind, in the same namespace.
    NameOf(Kind),
    /// `FIELD_file` can name a file, whose text the function converts.
    FromFile(ConvertFile),
    /// The function checks a text, or each text in a list, and rewrites it as the cluster will store it.
    Normalized(fn(&str) -> Result<String, String>),
    /// The function says whether the declared fields and the stored ones agree about this field.
    Compared(fn(&Fields, &Fields) -> bool),
    /// The function visits the machines and keys that the value refers to.
    Refers(fn(&mut Value, &mut Replace<'_>)),
}

impl Resource {
    pub(super) const DEFAULT: Self = Self {
        section: "",
        route: "",
        list_member: "",
        name_field: Some("name"),
        owner: Owner::Namespace,
        parent: None,
        is_replaced: false,
        rights: &[],
        quota: None,
        limit: |_| None,
        fields: &[],
        parse: |fields, _| Ok(fields.clone()),
        read: |_, _| {},
        check: |_| Ok(()),
        gives_access: |_| false,
        reason_to_keep: |_| Some("`apply` never removes this kind"),
        export: |_| Ok(()),
    };

    /// The rules of a field, and of the table that contains it.
    pub(super) fn rules(&self, path: &str) -> impl Iterator<Item = Rule> {
        let applies = move |field: &&Field| [path, fields::top_level(path)].contains(&field.0);
        self.fields.iter().filter(applies).flat_map(|field| field.2.iter().copied())
    }

    /// Whether a field has a rule. Use this for the rules that have no argument.
    pub(super) fn has(&self, path: &str, rule: Rule) -> bool {
        self.rules(path).any(|own| discriminant(&own) == discriminant(&rule))
    }

    /// The names of the fields that are not inside a table.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.fields.iter().map(|field| field.0).filter(|path| !path.contains('.'))
    }

    /// The fields that can be given as `FIELD_file`, with the function that converts the file's text.
    pub(super) fn file_fields(&self) -> impl Iterator<Item = (&'static str, ConvertFile)> + use<> {
        self.fields.iter().flat_map(|Field(path, _, rules)| {
            rules.iter().filter_map(|rule| match rule {
                Rule::FromFile(convert) => Some((*path, *convert)),
                _ => None,
            })
        })
    }

    /// Rewrites a value as the cluster will store it. This also finds the mistakes that a dry run cannot find while the
    /// object's key, CA or machine does not exist.
    pub(super) fn normalize(&self, path: &str, mut value: Value) -> Result<Value, String> {
        for rule in self.rules(path) {
            match (rule, &mut value) {
                (Rule::NotEmpty, value) if fields::is_empty(value) => {
                    return Err("must not be empty".into());
                }
                (Rule::NameOf(kind), Value::String(name)) => kind.check_name(name)?,
                (Rule::Normalized(rewrite), Value::String(text)) => *text = rewrite(text)?,
                (Rule::Normalized(rewrite), list @ Value::Array(_)) => {
                    *list = fields::strings(list).map(rewrite).collect::<Result<_, _>>()?;
                }
                _ => {}
            }
        }
        Ok(value)
    }
}

/// Converts the error of a parser for [`Rule::Normalized`].
pub(super) fn message<T>(result: Result<T, impl Display>) -> Result<T, String> {
    result.map_err(|reason| reason.to_string())
}
