//! Tells the user how long a new credential lasts, in every output format.

use std::fmt;

use serde::Serialize;
use wire::{Span, Time};

use super::output::{facts, notice};
use crate::{CliError, Format, GlobalOptions};

/// When a new credential expires.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lifetime {
    Unlimited,
    For(Span),
    Until(Time),
    /// A child token ends with its parent, or earlier if it has its own lifetime.
    WithParent(Option<Span>),
}

impl Lifetime {
    pub(crate) fn of(ttl: Option<Span>) -> Self {
        ttl.map_or(Self::Unlimited, Self::For)
    }
}

impl fmt::Display for Lifetime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unlimited => f.write_str("never expires"),
            Self::For(ttl) => {
                let end = Time(Time::now().0.saturating_add(ttl.as_millis())).min(Time::MAX);
                write!(f, "expires in {ttl}, at {end}")
            }
            Self::Until(end) => write!(f, "expires at {end}"),
            Self::WithParent(None) => f.write_str("expires with its parent"),
            Self::WithParent(Some(ttl)) => write!(f, "{}, or with its parent", Self::For(*ttl)),
        }
    }
}

impl GlobalOptions {
    /// Prints a new credential. A table has its `fields` and its lifetime. Scripts read the other
    /// formats, so there the lifetime goes to stderr, in a sentence about this `kind` of credential.
    pub(crate) fn show_credential<'a>(
        &self,
        kind: &str,
        lifetime: Lifetime,
        response: &impl Serialize,
        fields: impl IntoIterator<Item = (&'a str, String)>,
    ) -> Result<(), CliError> {
        let row = self.prints_table().then(|| ("lifetime", lifetime.to_string()));
        self.show(response, |_| facts(fields.into_iter().chain(row)))?;
        self.note_lifetime(kind, lifetime);
        Ok(())
    }

    /// Prints a new credential's lifetime to stderr, unless the output is a table, which has it.
    pub(crate) fn note_lifetime(&self, kind: &str, lifetime: Lifetime) {
        if !self.prints_table() {
            notice(format!("the {kind} {lifetime}"));
        }
    }

    fn prints_table(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }
}
