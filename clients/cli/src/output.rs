//! Output: answers on stdout, in the format that was asked for; notices and questions on stderr.

use std::borrow::Cow;
use std::io::{self, BufRead, IsTerminal, Write};

use serde::Serialize;

pub(crate) use crate::notice::notice;
pub use crate::page::facts;
pub(crate) use crate::page::rows;
use crate::page::{Page, Room};
use crate::{Failure, Format, Global, printable};

impl Global {
    /// Prints an answer: as the JSON of the API, as the same in YAML, or as the text that `page` makes.
    pub fn show<T: Serialize, P: Into<Page>>(
        &self,
        answer: &T,
        page: impl FnOnce(&T) -> P,
    ) -> Result<(), Failure> {
        let page = || -> Page { page(answer).into() };
        let json = || -> Result<String, Failure> {
            let document = serde_json::to_string_pretty(answer).map_err(Failure::local)?;
            Ok(printable::json(&document).into_owned())
        };
        print(&match self.format {
            Format::Json => json()?,
            Format::Yaml => {
                let document = serde_saphyr::to_string(answer).map_err(Failure::local)?;
                match printable::lines(&document) {
                    Cow::Borrowed(_) => document,
                    // JSON is YAML, and has an escape for each of these characters.
                    Cow::Owned(_) => json()?,
                }
            }
            Format::Table => page().in_room(Room::on_stdout(false)),
            Format::Wide => page().in_room(Room::on_stdout(true)),
            Format::Name => {
                let page = page();
                // The change that it tells of is made: an error would say otherwise.
                page.names().unwrap_or_else(|| page.to_string())
            }
        })
    }
}

/// Prints an answer as text.
pub fn print(text: &str) -> Result<(), Failure> {
    let text = text.trim_end();
    if text.is_empty() { Ok(()) } else { write(format!("{text}\n").as_bytes()) }
}

/// Writes an answer to stdout. A reader that closes the pipe early (`| head`) is not a failure.
pub(crate) fn write(answer: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(answer).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::local(error)),
        _ => Ok(()),
    }
}

/// The value, or `-` when it is absent.
pub(crate) fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// The items with commas between them, or `-` when there is none.
pub(crate) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    or_dash((!items.is_empty()).then(|| items.join(", ")))
}

/// The first few names, and how many follow. `None` when there is none.
pub(crate) fn some_of(names: &[String]) -> Option<String> {
    const NAMED_MAX: usize = 5;
    let more = names.len().saturating_sub(NAMED_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!names.is_empty()).then(|| list(names.iter().take(NAMED_MAX)) + &more)
}

/// A number of things, in words: `1 node`, `2 nodes`.
pub(crate) fn count(number: impl Into<u64>, thing: &str) -> String {
    match number.into() {
        1 => format!("1 {thing}"),
        number => format!("{number} {thing}s"),
    }
}

/// Takes the field `compromised` of an answer.
pub(crate) fn warn_if_compromised(compromised: bool, key: &str) {
    if compromised {
        notice(format!("warning: {key} is compromised: do not trust the result"));
    }
}

/// Asks for a confirmation. Without a terminal, `--yes` must give it.
pub(crate) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes { Ok(()) } else { confirm_by(&format!("{question} Type yes"), "yes") }
}

/// Asks a person for a confirmation, and lets a script go on.
pub(crate) fn confirm_on_a_terminal(question: &str, yes: bool) -> Result<(), Failure> {
    confirm(question, yes || !io::stdin().is_terminal())
}

/// Has a person at a terminal type something.
pub(crate) fn confirm_by(question: &str, expected: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::local("stdin is not a terminal: confirm with --yes"));
    }
    let _ = write!(io::stderr(), "{}: ", printable::lines(question));
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer).map_err(Failure::local)?;
    if answer.trim() == expected { Ok(()) } else { Err(Failure::local("not confirmed")) }
}
