//! An answer as text for people: facts, tables and sentences, laid out for the room that there is.
//!
//! In a window, no table is wider than the window. Without one a program may read the text, so every
//! column is there and nothing is wrapped.

mod room;
mod table;

use std::fmt;

pub(crate) use self::room::Room;
pub(crate) use self::table::{Table, rows};
use crate::printable;

/// Parts below one another, with an empty line between them.
#[derive(Debug, Default)]
pub struct Page(Vec<Part>);

#[derive(Debug)]
struct Part {
    content: Content,
    /// Whether it is shown with `-o wide` only.
    detail: bool,
}

#[derive(Debug)]
enum Content {
    Text(String),
    Facts(Vec<(String, String)>),
    Table(Table),
}

/// Names and values, one pair a line.
pub fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, String)>) -> Page {
    let facts = facts.into_iter().map(|(name, value)| (name.to_owned(), value));
    Page::of(Content::Facts(facts.collect()))
}

/// Facts that name the thing they are about.
const IDENTITIES: [&str; 3] = ["name", "id", "kit"];
/// Commands take it in place of a name, and it is shown once.
const SECRET: &str = "token";

impl Page {
    fn of(content: Content) -> Self {
        Self(vec![Part { content, detail: false }])
    }

    #[must_use]
    pub fn and(mut self, next: impl Into<Self>) -> Self {
        self.0.extend(next.into().0);
        self
    }

    /// Adds what is shown with `-o wide` only.
    #[must_use]
    pub(crate) fn and_detail(mut self, next: impl Into<Self>) -> Self {
        let details = next.into().0.into_iter().map(|part| Part { detail: true, ..part });
        self.0.extend(details);
        self
    }

    /// The names of the things that the page is about, as commands take them, one a line. `None` when it
    /// is about nothing that has a name.
    pub(crate) fn names(&self) -> Option<String> {
        self.0.iter().find_map(|part| match &part.content {
            Content::Table(table) => Some(table.names()),
            Content::Facts(facts) => {
                let is_named = |name: &str| IDENTITIES.contains(&name);
                let secret = facts.iter().find(|(name, _)| name == SECRET);
                let named = secret.or_else(|| facts.iter().find(|(name, _)| is_named(name)));
                named.map(|(_, value)| printable::line(value).into_owned())
            }
            Content::Text(_) => None,
        })
    }

    pub(crate) fn in_room(&self, room: Room) -> String {
        let shown = self.0.iter().filter(|part| room.wide || !part.detail);
        let text = |part: &Part| match &part.content {
            Content::Text(text) => printable::lines(text).into_owned(),
            Content::Facts(facts) => table::facts(facts, room),
            Content::Table(table) => table.in_room(room),
        };
        let texts: Vec<String> = shown.map(text).filter(|text| !text.is_empty()).collect();
        texts.join("\n\n")
    }
}

impl From<String> for Page {
    fn from(text: String) -> Self {
        Self::of(Content::Text(text))
    }
}

impl From<&str> for Page {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Table> for Page {
    fn from(table: Table) -> Self {
        Self::of(Content::Table(table))
    }
}

/// The text as a program reads it.
impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.in_room(Room::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_what_other_commands_take() {
        let key = facts([("name", "a".to_owned()), ("id", "1".to_owned())]);
        assert_eq!(key.names().unwrap(), "a");
        let token = facts([("id", "1".to_owned()), ("token", "sr.1.x".to_owned())]);
        assert_eq!(token.names().unwrap(), "sr.1.x", "it is shown once");
        let keys = [["a", "x"], ["b", "y"]].map(|key| key.map(str::to_owned));
        let keys = Page::from(rows(["NAME", "STATE"], keys));
        assert_eq!(keys.names().unwrap(), "a\nb");
        assert_eq!(facts([("rewrap_rate", "1".to_owned())]).names(), None);
        assert_eq!(Page::from("done").names(), None);
    }

    #[test]
    fn details_are_for_whoever_asks() {
        let page = Page::from("head").and_detail("detail");
        assert_eq!(page.to_string(), "head");
        assert_eq!(page.in_room(Room { wide: true, width: None }), "head\n\ndetail");
    }
}
