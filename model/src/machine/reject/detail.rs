//! Rejections that protocols must tell apart. A stored rejection has only its text, so the
//! constructors here write the texts that [`Reject::detail`] reads.

use std::fmt::Display;

use model_types::{State, Version};
use serde::{Deserialize, Serialize};

use super::Reject;

/// The kinds of entities that a "not found" or "already exists" error can refer to.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum EntityKind {
    Key,
    KeyVersion,
    Namespace,
    Token,
    Binding,
    Policy,
    Issuer,
    Machine,
    MachineSecret,
    Sink,
    Node,
    Alias,
    Grant,
}

/// The machine-readable cause of a rejection.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RejectDetail {
    Entity(EntityKind),
    VersionState(Version, State),
    Quota { name: String, max: u64 },
}

/// The words with which the description of an entity starts. They are part of the stored format.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Noun(&'static str, EntityKind);

macro_rules! nouns {
    ($($name:ident = $words:literal, $kind:ident;)+) => {
        impl Noun {
            $(pub(crate) const $name: Self = Self($words, EntityKind::$kind);)+
            const ALL: &[Self] = &[$(Self::$name),+];
        }
    };
}

nouns! {
    KEY = "the key", Key;
    VERSION = "version", KeyVersion;
    ALIAS = "the alias", Alias;
    GRANT = "the grant", Grant;
    NAMESPACE = "the namespace", Namespace;
    TOKEN = "the token", Token;
    BINDING = "the binding", Binding;
    SOME_BINDING = "a binding", Binding;
    POLICY = "the policy", Policy;
    ISSUER = "the issuer", Issuer;
    MACHINE = "the machine", Machine;
    SECRET = "the secret", MachineSecret;
    SINK = "the sink", Sink;
    SOME_SINK = "a sink", Sink;
    NAMED_NODE = "the node", Node;
    NODE = "node", Node;
}

impl Noun {
    fn describe(self, rest: &dyn Display) -> String {
        format!("{} {rest}", self.0).trim_end().to_owned()
    }

    fn starts(self, text: &str) -> bool {
        text.strip_prefix(self.0).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    }
}

const LIMIT_SEPARATOR: &str = ": at most ";
pub(crate) const VERSIONS_QUOTA: &str = "versions of a key";
pub(crate) const GROUP_BINDINGS_QUOTA: &str = "bindings of groups";

impl Reject {
    pub(crate) fn not_found(noun: Noun, rest: impl Display) -> Self {
        Self::NotFound(noun.describe(&rest))
    }

    pub(crate) fn already_exists(noun: Noun, rest: impl Display) -> Self {
        Self::AlreadyExists(noun.describe(&rest))
    }

    pub fn key_exists(name: &str) -> Self {
        Self::already_exists(Noun::KEY, name)
    }

    /// `name` says what is counted, and `owner` whose quota it is.
    pub(crate) fn quota_of(name: &str, owner: impl Display, max: impl Display) -> Self {
        Self::quota(&format!("{name} of {owner}"), max)
    }

    pub(crate) fn quota(subject: &str, max: impl Display) -> Self {
        Self::QuotaExceeded(format!("{subject}{LIMIT_SEPARATOR}{max}"))
    }

    pub fn wrong_version_state(version: Version, state: State) -> Self {
        Self::WrongState(state.rejection_message(&Noun::VERSION.describe(&version)))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other variants say all by themselves")]
    pub fn detail(&self) -> Option<RejectDetail> {
        match self {
            Self::NotFound(text) | Self::AlreadyExists(text) => {
                let noun = Noun::ALL.iter().find(|noun| noun.starts(text))?;
                Some(RejectDetail::Entity(noun.1))
            }
            Self::WrongState(text) => {
                let number = text.split_once(Noun::VERSION.0)?.1.split_whitespace().next()?;
                let version = Version(number.parse().ok()?);
                let mut states = State::ALL.iter().copied();
                let state = states.find(|&it| Self::wrong_version_state(version, it) == *self)?;
                Some(RejectDetail::VersionState(version, state))
            }
            Self::QuotaExceeded(text) => {
                let (subject, max) = text.rsplit_once(LIMIT_SEPARATOR)?;
                let name = match subject.rsplit_once(" of ").map_or(subject, |(name, _)| name) {
                    VERSIONS_QUOTA => "versions_per_key",
                    GROUP_BINDINGS_QUOTA => "group_bindings",
                    name => name,
                };
                Some(RejectDetail::Quota { name: name.into(), max: max.parse().ok()? })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_constructor_gives_its_detail() {
        for &noun in Noun::ALL {
            for reject in [Reject::not_found(noun, "a"), Reject::already_exists(noun, "")] {
                assert_eq!(reject.detail(), Some(RejectDetail::Entity(noun.1)), "{reject:?}");
            }
        }
        for &state in State::ALL {
            let detail = Reject::wrong_version_state(Version(7), state).detail();
            assert_eq!(detail, Some(RejectDetail::VersionState(Version(7), state)));
        }
        let quota = |name: &str| Some(RejectDetail::Quota { name: name.into(), max: 64 });
        assert_eq!(Reject::quota("issuers", 64).detail(), quota("issuers"));
        let of_groups = Reject::quota_of(GROUP_BINDINGS_QUOTA, "cluster", 64);
        assert_eq!(of_groups.detail(), quota("group_bindings"));
    }

    #[test]
    fn other_texts_have_no_detail() {
        assert_eq!(Reject::NotFound("the CA".into()).detail(), None);
        assert_eq!(Reject::WrongState("version 2 is the primary".into()).detail(), None);
    }
}
