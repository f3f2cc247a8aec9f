//! Parses a TOML or JSON configuration file into its entries, and remembers the line of each field.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use toml::de::{DeTable, DeValue};

/// The deepest nesting of a JSON file. The files need seven levels.
const DEPTH_MAX: usize = 16;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Syntax {
    Toml,
    Json,
}

/// The entries under one top-level name, such as all `[[key]]` tables.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) name: String,
    pub(super) line: usize,
    pub(super) entries: Vec<Entry>,
}

/// One table of a section.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) line: usize,
    pub(super) members: Map<String, Value>,
    /// The line of each field, by a path such as `rotation` or `rotation.period`.
    pub(super) lines: BTreeMap<String, usize>,
}

#[derive(Debug, Eq, PartialEq)]
pub(super) struct SyntaxError {
    pub(super) line: usize,
    pub(super) message: String,
}

/// A value with the byte offset at which it starts.
struct Node {
    offset: usize,
    content: Content,
}

enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Table(Vec<(String, Node)>),
}

/// A message, and the byte offset that it is about.
type OffsetError = (usize, String);

pub(super) fn parse(text: &str, syntax: Syntax) -> Result<Vec<Section>, SyntaxError> {
    let line_ends: Vec<_> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let line = |offset: usize| line_ends.partition_point(|end| *end < offset) + 1;
    let root = match syntax {
        Syntax::Toml => parse_toml(text),
        Syntax::Json => {
            let raw = serde_json::from_str(text)
                .map_err(|error| SyntaxError { line: error.line(), message: json_error(&error) })?;
            json_node(text, raw, 0)
        }
    };
    root.and_then(|root| sections(root, &line))
        .map_err(|(offset, message)| SyntaxError { line: line(offset), message })
}

fn sections(root: Node, line: &dyn Fn(usize) -> usize) -> Result<Vec<Section>, OffsetError> {
    let Content::Table(members) = root.content else {
        return Err((root.offset, "the file must be an object, such as {\"key\": [...]}".into()));
    };
    let section = |(name, node): (String, Node)| {
        let offset = node.offset;
        let tables = if let Content::List(items) = node.content { items } else { vec![node] };
        let entries = tables.into_iter().map(|table| entry(&name, table, line));
        let entries = entries.collect::<Result<_, _>>()?;
        Ok(Section { name, line: line(offset), entries })
    };
    members.into_iter().map(section).collect()
}

fn entry(section: &str, node: Node, line: &dyn Fn(usize) -> usize) -> Result<Entry, OffsetError> {
    let Content::Table(members) = node.content else {
        return Err((node.offset, format!("`{section}` must be a list of tables")));
    };
    let mut lines = BTreeMap::new();
    for (name, member) in &members {
        lines.insert(name.clone(), line(member.offset));
        if let Content::Table(nested) = &member.content {
            let path = |inner: &str| format!("{name}.{inner}");
            lines.extend(nested.iter().map(|(inner, node)| (path(inner), line(node.offset))));
        }
    }
    Ok(Entry { line: line(node.offset), members: object(members), lines })
}

fn object(members: Vec<(String, Node)>) -> Map<String, Value> {
    members.into_iter().map(|(name, node)| (name, value(node))).collect()
}

fn value(node: Node) -> Value {
    match node.content {
        Content::Scalar(scalar) => scalar,
        Content::List(items) => items.into_iter().map(value).collect(),
        Content::Table(members) => object(members).into(),
    }
}

fn parse_toml(text: &str) -> Result<Node, OffsetError> {
    // The error's `Display` would quote the line, which may contain a misplaced secret.
    let table = DeTable::parse(text)
        .map_err(|error| (error.span().map_or(0, |span| span.start), error.message().to_owned()))?;
    toml_node(0, DeValue::Table(table.into_inner()))
}

fn toml_node(offset: usize, value: DeValue<'_>) -> Result<Node, OffsetError> {
    let not_whole = || (offset, "a number must be a whole number from 0 to 2^64 - 1".to_owned());
    let content = match value {
        DeValue::String(text) => Content::Scalar(text.into_owned().into()),
        DeValue::Boolean(flag) => Content::Scalar(flag.into()),
        DeValue::Datetime(time) => Content::Scalar(time.to_string().into()),
        DeValue::Integer(digits) => {
            let number = u64::from_str_radix(digits.as_str(), digits.radix());
            Content::Scalar(number.map_err(|_| not_whole())?.into())
        }
        DeValue::Float(_) => return Err(not_whole()),
        DeValue::Array(items) => {
            let items =
                items.into_iter().map(|item| toml_node(item.span().start, item.into_inner()));
            Content::List(items.collect::<Result<_, _>>()?)
        }
        DeValue::Table(table) => {
            let mut members = Vec::new();
            for (name, member) in table {
                let node = toml_node(name.span().start, member.into_inner())?;
                members.push((name.into_inner().into_owned(), node));
            }
            Content::Table(members)
        }
    };
    Ok(Node { offset, content })
}

/// Converts `raw`, which borrows from `text`. Its address therefore gives its offset.
fn json_node(text: &str, raw: &RawValue, depth: usize) -> Result<Node, OffsetError> {
    let json = raw.get();
    let offset = json.as_ptr().addr() - text.as_ptr().addr();
    if depth > DEPTH_MAX {
        return Err((offset, format!("values must be nested at most {DEPTH_MAX} levels deep")));
    }
    let invalid = |error| (offset, json_error(&error));
    let content = if json.starts_with('{') {
        let RawMembers(members) = serde_json::from_str(json).map_err(invalid)?;
        let mut table = BTreeMap::new();
        for (name, member) in members {
            let node = json_node(text, member, depth + 1)?;
            if table.contains_key(&name) {
                return Err((node.offset, format!("duplicate field {name:?}")));
            }
            table.insert(name, node);
        }
        Content::Table(table.into_iter().collect())
    } else if json.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(json).map_err(invalid)?;
        let items = items.into_iter().map(|item| json_node(text, item, depth + 1));
        Content::List(items.collect::<Result<_, _>>()?)
    } else {
        Content::Scalar(serde_json::from_str(json).map_err(invalid)?)
    };
    Ok(Node { offset, content })
}

fn json_error(error: &serde_json::Error) -> String {
    without_position(&error.to_string()).to_owned()
}

/// Removes the position that `serde_json` appends to its messages.
pub(super) fn without_position(message: &str) -> &str {
    message.rsplit_once(" at line ").map_or(message, |(text, _)| text)
}

/// The members of a JSON object. Unlike a map, it keeps duplicates.
struct RawMembers<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for RawMembers<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for RawMembers<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
