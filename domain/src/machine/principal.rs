//! Who asked for a change.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use terms::TokenId;

/// Written as text in commands, records and the audit log: `token:<id>`, `cluster`.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Principal {
    /// The cluster itself: ticks, ceremonies, due rotations.
    Cluster,
    /// The holder of a bearer token.
    Token(TokenId),
    /// A text of a stored command that names neither. Nobody is let in as such a one.
    Recorded(String),
}

impl Principal {
    const CLUSTER: &str = "cluster";
    const TOKEN: &str = "token:";

    /// As a leaf names it.
    pub fn who(&self) -> audit::Who {
        match self {
            Self::Cluster => audit::Who::Cluster,
            Self::Token(id) => audit::Who::Token(id.0),
            Self::Recorded(text) => audit::Who::Named(text.clone()),
        }
    }

    /// Every text is read, for what is stored has to be written again as it was.
    fn read(text: String) -> Self {
        if text == Self::CLUSTER {
            return Self::Cluster;
        }
        let token = text.strip_prefix(Self::TOKEN).and_then(TokenId::parse).map(Self::Token);
        token.filter(|token| token.to_string() == text).unwrap_or(Self::Recorded(text))
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str(Self::CLUSTER),
            Self::Token(id) => write!(f, "{}{id}", Self::TOKEN),
            Self::Recorded(text) => f.write_str(text),
        }
    }
}

impl Serialize for Principal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for Principal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_written_as_it_was_read() {
        let token = TokenId([0xab; 16]);
        for (text, principal) in [
            ("cluster".to_owned(), Principal::Cluster),
            (format!("token:{token}"), Principal::Token(token)),
            ("token:alice".to_owned(), Principal::Recorded("token:alice".into())),
            (
                format!("token:{}", "AB".repeat(16)),
                Principal::Recorded(format!("token:{}", "AB".repeat(16))),
            ),
            (String::new(), Principal::Recorded(String::new())),
        ] {
            assert_eq!(principal.to_string(), text);
            assert_eq!(Principal::read(text), principal);
        }
    }
}
