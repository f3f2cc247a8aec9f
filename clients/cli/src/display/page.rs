//! Lays out human-readable output: name-value lists, tables and text.
//!
//! On a terminal, tables are fitted to its width. Otherwise a script may be reading, so no column
//! is dropped and nothing is wrapped.

mod boxes;
mod layout;
mod table;

use std::fmt;

pub(crate) use self::boxes::TextBox;
pub(crate) use self::layout::OutputLayout;
pub(crate) use self::table::{Table, rows};
use crate::display::printable;

/// A command's text output: a sequence of sections separated by blank lines.
#[derive(Debug, Default)]
pub struct Page(Vec<PageSection>);

#[derive(Debug)]
struct PageSection {
    content: Content,
    /// Whether this section is shown only with `-o wide`.
    detail: bool,
}

#[derive(Debug)]
enum Content {
    Text(String),
    Facts(Vec<(String, String)>),
    Table(Table),
    Boxes(Vec<TextBox>),
}

/// Creates a page of name-value pairs, one per line.
pub fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, String)>) -> Page {
    let facts = facts.into_iter().map(|(name, value)| (name.to_owned(), value));
    Page::from_content(Content::Facts(facts.collect()))
}

/// Creates a page of boxes, which are drawn side by side.
pub(crate) fn boxes(boxes: Vec<TextBox>) -> Page {
    Page::from_content(Content::Boxes(boxes))
}

/// The fields that identify an object, for `-o name`.
const IDENTIFIER_FIELDS: [&str; 3] = ["name", "id", "kit"];
/// If a result has this field, `-o name` prints it instead of the object's name. It holds a new API
/// token's secret, which cannot be retrieved later.
const SECRET_FIELD: &str = "token";

impl Page {
    fn from_content(content: Content) -> Self {
        Self(vec![PageSection { content, detail: false }])
    }

    /// Appends the sections of `next`.
    #[must_use]
    pub fn and(mut self, next: impl Into<Self>) -> Self {
        self.0.extend(next.into().0);
        self
    }

    /// Appends sections that are shown only with `-o wide`.
    #[must_use]
    pub(crate) fn and_detail(mut self, next: impl Into<Self>) -> Self {
        let details = next.into().0.into_iter().map(|part| PageSection { detail: true, ..part });
        self.0.extend(details);
        self
    }

    /// Returns the output for `-o name`: one identifier per line, usable as a command argument.
    /// Returns `None` if the page has no named objects.
    pub(crate) fn names(&self) -> Option<String> {
        self.0.iter().find_map(|part| match &part.content {
            Content::Table(table) => Some(table.names()),
            Content::Facts(facts) => {
                let is_named = |name: &str| IDENTIFIER_FIELDS.contains(&name);
                let secret = facts.iter().find(|(name, _)| name == SECRET_FIELD);
                let named = secret.or_else(|| facts.iter().find(|(name, _)| is_named(name)));
                named.map(|(_, value)| printable::line(value).into_owned())
            }
            Content::Text(_) | Content::Boxes(_) => None,
        })
    }

    /// The values of all facts and table cells.
    pub(crate) fn cells(&mut self) -> impl Iterator<Item = &mut String> {
        self.0.iter_mut().flat_map(|part| match &mut part.content {
            Content::Text(_) | Content::Boxes(_) => Vec::new(),
            Content::Facts(facts) => facts.iter_mut().map(|(_, value)| value).collect(),
            Content::Table(table) => table.rows.iter_mut().flatten().collect(),
        })
    }

    pub(crate) fn render(&self, layout: OutputLayout) -> String {
        let visible = self.0.iter().filter(|part| layout.wide || !part.detail);
        let text = |part: &PageSection| match &part.content {
            Content::Text(text) => printable::lines(text).into_owned(),
            Content::Facts(facts) => table::facts(facts, layout),
            Content::Table(table) => table.render(layout),
            Content::Boxes(all) => boxes::render(all, layout),
        };
        let texts: Vec<String> = visible.map(text).filter(|text| !text.is_empty()).collect();
        texts.join("\n\n")
    }
}

impl From<String> for Page {
    fn from(text: String) -> Self {
        Self::from_content(Content::Text(text))
    }
}

impl From<&str> for Page {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Table> for Page {
    fn from(table: Table) -> Self {
        Self::from_content(Content::Table(table))
    }
}

/// Renders the page without a width limit, as for a pipe.
impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(OutputLayout::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_format_prints_identifiers() {
        let key = facts([("name", "a".to_owned()), ("id", "1".to_owned())]);
        assert_eq!(key.names().unwrap(), "a");
        let token = facts([("id", "1".to_owned()), ("token", "sr.1.x".to_owned())]);
        assert_eq!(
            token.names().unwrap(),
            "sr.1.x",
            "a new token's secret takes precedence over its id"
        );
        let keys = [["a", "x"], ["b", "y"]].map(|key| key.map(str::to_owned));
        let keys = Page::from(rows(["NAME", "STATE"], keys));
        assert_eq!(keys.names().unwrap(), "a\nb");
        assert_eq!(facts([("rewrap_rate", "1".to_owned())]).names(), None);
        assert_eq!(Page::from("done").names(), None);
    }

    #[test]
    fn details_are_shown_only_in_wide_format() {
        let page = Page::from("head").and_detail("detail");
        assert_eq!(page.to_string(), "head");
        assert_eq!(page.render(OutputLayout { wide: true, width: None }), "head\n\ndetail");
    }
}
