//! The `CURRENT` file, which says where the state machine's data is: in a snapshot file, plus a
//! sled directory with the changes since that snapshot.

use std::fmt;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CurrentPointer {
    pub(crate) number: u64,
    /// The file name of the base snapshot. sled stores only the changes made since that snapshot.
    pub(crate) base: Option<String>,
}

impl CurrentPointer {
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let mut words = std::str::from_utf8(text).ok()?.split_whitespace();
        let number = words.next()?.parse().ok()?;
        let base = words.next().map(str::to_owned);
        words.next().is_none().then_some(Self { number, base })
    }
}

impl fmt::Display for CurrentPointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.base {
            None => writeln!(f, "{}", self.number),
            Some(base) => writeln!(f, "{} {base}", self.number),
        }
    }
}
