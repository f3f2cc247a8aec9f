//! Reads a TOML document key by key, collecting all errors.

#![expect(clippy::wildcard_enum_match_arm, reason = "any other value type is reported by name")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::values::InvalidValue;

pub(super) struct ConfigReader<'a> {
    text: &'a str,
    root: Spanned<DeTable<'a>>,
    reasons: Vec<(usize, String)>,
}

/// A TOML table, with a record of the keys looked up so far, so that unknown keys can be reported.
pub(super) struct Section<'a> {
    name: String,
    line: usize,
    table: Option<DeTable<'a>>,
    known_keys: BTreeSet<&'static str>,
    skip_rest: bool,
}

impl Section<'_> {
    pub(super) fn line(&self) -> usize {
        self.line
    }

    /// Returns whether this TOML table contains `key`, and records the lookup so that the key is
    /// not reported as unknown.
    pub(super) fn has(&mut self, key: &'static str) -> bool {
        self.known_keys.insert(key);
        self.table.as_ref().is_some_and(|table| table.get(key).is_some())
    }

    fn is_empty_list(&self, key: &str) -> bool {
        let value = self.table.as_ref().and_then(|table| table.get(key));
        value
            .is_some_and(|it| matches!(it.get_ref(), DeValue::Array(entries) if entries.is_empty()))
    }

    /// Suppresses "unknown key" errors for this section.
    pub(super) fn skip_rest(&mut self) {
        self.skip_rest = true;
    }

    fn path(&self, key: &str) -> String {
        if self.name.is_empty() { format!("[{key}]") } else { format!("{}.{key}", self.name) }
    }
}

impl<'a> ConfigReader<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let (root, errors) = DeTable::parse_recoverable(text);
        let mut reader = Self { text, root, reasons: Vec::new() };
        for error in errors {
            let line = error.span().map_or(0, |span| reader.line_of(span.start));
            reader.add_error(line, error.message());
        }
        reader
    }

    pub(super) fn root(&self) -> Section<'a> {
        let table = Some(self.root.get_ref().clone());
        Section {
            name: String::new(),
            line: 1,
            table,
            known_keys: BTreeSet::new(),
            skip_rest: false,
        }
    }

    /// Opens a table inside `root`. For a nested table, `name` is the full dotted name, such as
    /// `access.kubernetes`.
    pub(super) fn section(
        &mut self,
        root: &mut Section<'a>,
        name: &'static str,
        required: bool,
    ) -> Section<'a> {
        let key = name.rsplit_once('.').map_or(name, |(_, key)| key);
        root.known_keys.insert(key);
        let mut section = Section {
            name: name.into(),
            line: 0,
            table: None,
            known_keys: BTreeSet::new(),
            skip_rest: false,
        };
        match root.table.as_ref().and_then(|table| table.get_key_value(key)) {
            Some((key, value)) => {
                section.line = self.line_of(key.span().start);
                match value.get_ref() {
                    DeValue::Table(table) => section.table = Some(table.clone()),
                    other => {
                        let actual_type = other.type_str();
                        self.add_error(
                            section.line,
                            format!("{name}: expected a table, got {actual_type}"),
                        );
                    }
                }
            }
            None if required => self.add_error(0, format!("the section [{name}] is missing")),
            None => {}
        }
        section
    }

    /// Opens each table inside the optional table `name`, and returns it with its key.
    pub(super) fn named_sections(
        &mut self,
        root: &mut Section<'a>,
        name: &'static str,
    ) -> Vec<(String, Section<'a>)> {
        let mut sections = Vec::new();
        for (key, value) in self.section(root, name, false).table.unwrap_or_default() {
            let line = self.line_of(key.span().start);
            let key = key.into_inner().into_owned();
            let DeValue::Table(table) = value.into_inner() else {
                self.add_error(line, format!("{name}.{key} must be in a section [{name}.NAME]"));
                continue;
            };
            let section = Section {
                name: format!("{name}.{key}"),
                line,
                table: Some(table),
                known_keys: BTreeSet::new(),
                skip_rest: false,
            };
            sections.push((key, section));
        }
        sections
    }

    pub(super) fn required<T>(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Option<T> {
        let missing = section.table.is_some() && !section.has(key);
        if missing {
            let path = section.path(key);
            self.add_error(section.line, format!("{path} is missing"));
        }
        self.optional(section, key, parse)
    }

    pub(super) fn defaulted<T>(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        default: &str,
        parse: impl Fn(&str) -> Result<T, InvalidValue>,
    ) -> T {
        let default = parse(default)
            .unwrap_or_else(|reason| unreachable!("the default is allowed, but {reason}"));
        self.optional(section, key, parse).unwrap_or(default)
    }

    pub(super) fn optional<T>(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Option<T> {
        section.known_keys.insert(key);
        let value = section.table.as_ref()?.get(key)?;
        let line = self.line_of(value.span().start);
        let text = match value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Integer(number) => number.to_string(),
            other => {
                let path = section.path(key);
                let actual_type = other.type_str();
                self.add_error(line, format!("{path}: expected a string, got {actual_type}"));
                return None;
            }
        };
        match parse(&text) {
            Ok(value) => Some(value),
            Err(reason) => {
                let path = section.path(key);
                self.add_error(line, format!("{path} {reason}"));
                None
            }
        }
    }

    /// Like [`ConfigReader::optional`], but also accepts a floating-point number.
    pub(super) fn optional_float(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<f64, InvalidValue>,
    ) -> Option<f64> {
        if let Some(value) = section.table.as_mut().and_then(|table| table.get_mut(key))
            && let DeValue::Float(number) = value.get_ref()
        {
            *value.get_mut() = DeValue::String(number.to_string().into());
        }
        self.optional(section, key, parse)
    }

    /// Reads a boolean that defaults to `false`.
    pub(super) fn flag(&mut self, section: &mut Section<'a>, key: &'static str) -> bool {
        section.known_keys.insert(key);
        let Some(value) = section.table.as_ref().and_then(|table| table.get(key)) else {
            return false;
        };
        if let DeValue::Boolean(flag) = value.get_ref() {
            return *flag;
        }
        let line = self.line_of(value.span().start);
        let path = section.path(key);
        self.add_error(line, format!("{path} must be true or false"));
        false
    }

    /// Reads a required, non-empty list of strings.
    pub(super) fn list<T>(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        parse: impl Fn(&str) -> Result<T, InvalidValue>,
    ) -> Option<Vec<T>> {
        section.known_keys.insert(key);
        let path = section.path(key);
        let Some(value) = section.table.as_ref()?.get(key) else {
            self.add_error(section.line, format!("{path} is missing"));
            return None;
        };
        let line = self.line_of(value.span().start);
        let entries = match value.get_ref() {
            DeValue::Array(entries) if !entries.is_empty() => entries,
            _ => {
                self.add_error(line, format!("{path}: expected a list of one or more strings"));
                return None;
            }
        };
        let mut list = Vec::new();
        let mut all = true;
        for entry in entries {
            let parsed = match entry.get_ref() {
                DeValue::String(text) => parse(text),
                other => Err(format!("expected a string, got {}", other.type_str()).into()),
            };
            match parsed {
                Ok(parsed) => list.push(parsed),
                Err(reason) => {
                    self.add_error(self.line_of(entry.span().start), format!("{path}: {reason}"));
                    all = false;
                }
            }
        }
        all.then_some(list)
    }

    /// Like [`ConfigReader::list`], but allows an empty list, and returns `None` if the key is absent.
    pub(super) fn optional_list<T>(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
        parse: impl Fn(&str) -> Result<T, InvalidValue>,
    ) -> Option<Vec<T>> {
        match section.has(key) {
            true if section.is_empty_list(key) => Some(Vec::new()),
            true => self.list(section, key, parse),
            false => None,
        }
    }

    /// Reads an optional table of environment variable names and values.
    pub(super) fn strings(
        &mut self,
        section: &mut Section<'a>,
        key: &'static str,
    ) -> BTreeMap<String, String> {
        section.known_keys.insert(key);
        let mut strings = BTreeMap::new();
        let Some(value) = section.table.as_ref().and_then(|table| table.get(key)) else {
            return strings;
        };
        let entries: Vec<_> = match value.get_ref() {
            DeValue::Table(table) => table.iter().collect(),
            other => {
                let line = self.line_of(value.span().start);
                let actual_type = other.type_str();
                self.add_error(
                    line,
                    format!("{}: expected a table, got {actual_type}", section.path(key)),
                );
                return strings;
            }
        };
        for (name, value) in entries {
            match value.get_ref() {
                // Reject names and values that are not valid for environment variables. The server
                // re-executes itself until these variables are set, so an invalid one would make it
                // fail or loop forever.
                DeValue::String(text)
                    if name.get_ref().is_empty()
                        || name.get_ref().contains(['=', '\0'])
                        || text.contains('\0') =>
                {
                    let line = self.line_of(value.span().start);
                    let path = section.path(key);
                    self.add_error(
                        line,
                        format!("{path}: no variable can have this name and value"),
                    );
                }
                DeValue::String(text) => {
                    strings.insert(name.get_ref().to_string(), text.to_string());
                }
                other => {
                    let line = self.line_of(value.span().start);
                    let actual_type = other.type_str();
                    let path = section.path(key);
                    let name = name.get_ref();
                    self.add_error(
                        line,
                        format!("{path}.{name}: expected a string, got {actual_type}"),
                    );
                }
            }
        }
        strings
    }

    /// Reports every key in the section that was never looked up as unknown.
    pub(super) fn finish(&mut self, section: Section<'a>) {
        let Some(table) = section.table else { return };
        if section.skip_rest {
            return;
        }
        let known: Vec<_> = section.known_keys.iter().copied().collect();
        for (key, _) in &table {
            if !section.known_keys.contains(key.get_ref().as_ref()) {
                let line = self.line_of(key.span().start);
                let key = key.get_ref();
                let prefix = if section.name.is_empty() {
                    String::new()
                } else {
                    format!("{}.", section.name)
                };
                let known = known.join(", ");
                self.add_error(
                    line,
                    format!("{prefix}{key} is unknown; the known keys are {known}"),
                );
            }
        }
    }

    pub(super) fn add_error(&mut self, line: usize, reason: impl Display) {
        self.reasons.push((line, reason.to_string()));
    }

    pub(super) fn reasons(mut self) -> Vec<(usize, String)> {
        self.reasons.sort();
        self.reasons.dedup();
        self.reasons
    }

    fn line_of(&self, offset: usize) -> usize {
        self.text[..offset.min(self.text.len())].matches('\n').count() + 1
    }
}
