//! Security weaknesses of an HSM token that an operator can accept by name. A token with any other
//! weakness is rejected.

use std::fmt;
use std::str::FromStr;

/// A security weakness of an HSM token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenWeakness {
    /// The token does not enforce key attributes, so anyone with its PIN can extract the KEK.
    UnenforcedTemplates,
    /// The token lacks AES-GCM. It stores the KEK encrypted, and the running node keeps the KEK in
    /// memory.
    KekInMemory,
}

impl TokenWeakness {
    pub const ALL: [Self; 2] = [Self::UnenforcedTemplates, Self::KekInMemory];

    /// Returns the weakness's name in the `hsm.accept` setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::UnenforcedTemplates => "unenforced-templates",
            Self::KekInMemory => "kek-in-memory",
        }
    }
}

impl fmt::Display for TokenWeakness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a weakness name that is not in [`TokenWeakness::ALL`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown weakness {0:?}; it must be one of {names}", names = names())]
pub struct UnknownWeakness(String);

fn names() -> String {
    TokenWeakness::ALL.map(TokenWeakness::name).join(", ")
}

impl FromStr for TokenWeakness {
    type Err = UnknownWeakness;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let weakness = Self::ALL.into_iter().find(|accept| accept.name() == text);
        weakness.ok_or_else(|| UnknownWeakness(text.to_owned()))
    }
}
