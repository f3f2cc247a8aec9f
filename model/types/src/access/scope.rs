//! The scope of a role binding, a policy or a permission check.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{KeyName, Namespace, ScopeLevel};

/// The whole cluster, one namespace or one key. Do not reorder the variants, because their indexes
/// are stored.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Scope {
    Cluster,
    Namespace(Namespace),
    Key(Namespace, KeyName),
}

impl Scope {
    pub fn level(&self) -> ScopeLevel {
        match self {
            Self::Cluster => ScopeLevel::Cluster,
            Self::Namespace(_) => ScopeLevel::Namespace,
            Self::Key(..) => ScopeLevel::Key,
        }
    }

    pub fn namespace(&self) -> Option<&Namespace> {
        match self {
            Self::Cluster => None,
            Self::Namespace(namespace) | Self::Key(namespace, _) => Some(namespace),
        }
    }

    /// Whether `other` is this scope or is nested inside it.
    pub fn contains(&self, other: &Self) -> bool {
        match self {
            Self::Cluster => true,
            Self::Namespace(namespace) => other.namespace() == Some(namespace),
            Self::Key(..) => self == other,
        }
    }
}

/// Formats the scope as it appears in responses and in the audit log.
impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Namespace(namespace) => write!(f, "namespace:{namespace}"),
            Self::Key(namespace, name) => write!(f, "key:{namespace}/{name}"),
        }
    }
}
