//! Who asked for a change.

use std::fmt;

use model_types::limits::SUBJECT_NAME_MAX;
use model_types::text::is_plain_line;
use model_types::{MachineId, Name, TokenId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Written as text in commands, records and the audit log: `token:<id>`, `user:<issuer>/<subject>`,
/// `service:<issuer>/<subject>`, `machine:<id>`, `cluster`.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Principal {
    /// The cluster itself: ticks, ceremonies, due rotations.
    Cluster,
    /// The holder of a bearer token.
    Token(TokenId),
    /// A person, by the issuer that vouches and what that calls her.
    User(Name, String),
    /// A workload, likewise.
    Service(Name, String),
    Machine(MachineId),
    /// A text of a stored command that names none of these. Nobody is let in as such a one.
    Recorded(String),
}

/// Who can hold a role. Written as text too: a principal, or `group:<issuer>/<name>`.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Holder {
    Principal(Principal),
    Group(Name, String),
}

impl Principal {
    const CLUSTER: &str = "cluster";
    /// Bytes of the longest text.
    pub const MAX: usize = "service:/".len() + Name::MAX + SUBJECT_NAME_MAX;

    /// One that can call, by its text.
    pub fn parse(text: &str) -> Option<Self> {
        let found = match text.split_once(':')? {
            ("token", id) => Self::Token(TokenId::parse(id)?),
            ("machine", id) => Self::Machine(MachineId::parse(id)?),
            ("user", rest) => issued(rest).map(|(issuer, name)| Self::User(issuer, name))?,
            ("service", rest) => issued(rest).map(|(issuer, name)| Self::Service(issuer, name))?,
            _ => return None,
        };
        // Ids have small letters only.
        Some(found).filter(|found| found.issuer().is_some() || !text.contains(char::is_uppercase))
    }

    pub fn issuer(&self) -> Option<&Name> {
        match self {
            Self::User(issuer, _) | Self::Service(issuer, _) => Some(issuer),
            Self::Cluster | Self::Token(_) | Self::Machine(_) | Self::Recorded(_) => None,
        }
    }

    /// As a leaf names it.
    pub fn who(&self) -> merkle_log::Who {
        match self {
            Self::Cluster => merkle_log::Who::Cluster,
            Self::Token(id) => merkle_log::Who::Token(id.0),
            Self::User(..) | Self::Service(..) | Self::Machine(_) | Self::Recorded(_) => {
                merkle_log::Who::Named(self.to_string())
            }
        }
    }

    /// Every text is read, for what is stored has to be written again as it was.
    fn read(text: String) -> Self {
        if text == Self::CLUSTER {
            return Self::Cluster;
        }
        Self::parse(&text).unwrap_or(Self::Recorded(text))
    }
}

impl Holder {
    pub fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("group:") {
            Some(rest) => issued(rest).map(|(issuer, name)| Self::Group(issuer, name)),
            None => Principal::parse(text).map(Self::Principal),
        }
    }
}

/// No name holds a NUL, so none runs into the next part of a record's key.
fn issued(text: &str) -> Option<(Name, String)> {
    let (issuer, name) = text.split_once('/')?;
    let fits = (1..=SUBJECT_NAME_MAX).contains(&name.len()) && is_plain_line(name);
    Name::new(issuer).ok().filter(|_| fits).map(|issuer| (issuer, name.to_owned()))
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str(Self::CLUSTER),
            Self::Token(id) => write!(f, "token:{id}"),
            Self::User(issuer, name) => write!(f, "user:{issuer}/{name}"),
            Self::Service(issuer, name) => write!(f, "service:{issuer}/{name}"),
            Self::Machine(id) => write!(f, "machine:{id}"),
            Self::Recorded(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Principal(principal) => principal.fmt(f),
            Self::Group(issuer, name) => write!(f, "group:{issuer}/{name}"),
        }
    }
}

impl Serialize for Holder {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for Holder {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Ok(Self::parse(&text).unwrap_or(Self::Principal(Principal::Recorded(text))))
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
