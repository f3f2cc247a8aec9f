//! What operators sign about the settings of a cluster.

use std::collections::BTreeSet;

use model_types::{ClusterId, Lineage, Minting, Retention, Span, Time};
use serde::{Deserialize, Serialize};

/// Allows a change that takes away the time in which people can stop a destruction, or evidence of what
/// was done.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SettingsStatement {
    pub lineage: Lineage,
    pub cluster: ClusterId,
    /// Exactly what the change loosens.
    pub allows: Vec<Loosening>,
    pub expires_at: Time,
}

impl SettingsStatement {
    /// Signatures must not lie in a drawer until somebody steals a token.
    pub const VALID_MAX: Span = Span::from_hours(24);
}

/// These bytes are signed: append variants only.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Loosening {
    MinDestructionAfter(Span),
    /// From then on nothing of this needs a signature.
    Development,
    /// A shorter one than is in force.
    AuditRetention(Retention),
    /// Leaves that are still young are pruned.
    Prune {
        before: u64,
        archived: Option<[u8; 32]>,
    },
    /// Either way: no admin decides what binds admins.
    Minting(Minting),
    /// A token with every role is made. It counts the recoveries of a cluster, so a statement serves once.
    RecoverAccess {
        number: u32,
    },
}

impl Loosening {
    pub fn of_retention(in_force: Retention, wanted: Option<Retention>) -> Option<Self> {
        wanted.filter(|wanted| *wanted < in_force).map(Self::AuditRetention)
    }

    /// What a change loosens in a cluster that is not for development, and waits for `in_force`.
    pub fn of(in_force: Span, wait: Option<Span>, development: Option<bool>) -> Vec<Self> {
        let wait = wait.filter(|wait| *wait < in_force.min(Span::from_hours(24)));
        let development = (development == Some(true)).then_some(Self::Development);
        wait.map(Self::MinDestructionAfter).into_iter().chain(development).collect()
    }
}

/// The names that every member of a cluster may have in its certificate, from its founding on.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamesStatement {
    pub lineage: Lineage,
    pub names: BTreeSet<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lowering_to_less_than_a_day_loosens() {
        for (in_force, wait, loosens) in [
            (24, 23, true),
            (48, 0, true),
            (2, 1, true),
            (48, 24, false),
            (1, 1, false),
            (0, 2, false),
        ] {
            let found = Loosening::of(
                Span::from_hours(in_force),
                Some(Span::from_hours(wait)),
                Some(false),
            );
            assert_eq!(!found.is_empty(), loosens, "from {in_force} h to {wait} h");
        }
    }
}
