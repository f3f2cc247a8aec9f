//! The statements that operators sign to approve sensitive cluster settings.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{ClusterId, KeyId, Lineage, Minting, Retention, Span, Time, Version};
use serde::{Deserialize, Serialize};

/// The operators' approval of a change that weakens a safeguard, such as the key destruction delay
/// or audit retention.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SettingsStatement {
    pub lineage: Lineage,
    pub cluster: ClusterId,
    /// The exact list of safeguards that the change weakens.
    pub allows: Vec<SafeguardOverride>,
    pub expires_at: Time,
}

impl SettingsStatement {
    /// The longest time for which the operators' signed approval of a settings change can be valid.
    /// The limit keeps an attacker who later steals an API token from reusing an old approval.
    pub const VALIDITY_MAX: Span = Span::from_hours(24);
}

/// A change that weakens the cluster's security and therefore needs the operators' signatures. The
/// variant index is part of the signed bytes, so add new variants at the end.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum SafeguardOverride {
    MinDestructionAfter(Span),
    /// Turns the cluster into a development cluster, where security settings can be weakened
    /// without the operators' signatures.
    Development,
    /// Shortens the audit log's retention.
    AuditRetention(Retention),
    /// Prunes recent audit leaves.
    Prune {
        before: u64,
        archived: Option<[u8; 32]>,
    },
    /// Changes whether admins may grant themselves more permissions. Both tightening and loosening
    /// this setting need the operators' approval, because admins must not control their own limits.
    Minting(Minting),
    /// Issues an emergency token with every role. `number` must match a counter that the cluster
    /// increments for each such token, so a signed approval works only once.
    RecoverAccess {
        number: u32,
    },
    /// One token with every role for a named person, whose approvals count as their own. `number` is
    /// as for `RecoverAccess`.
    Administrator {
        number: u32,
        name: String,
    },
    /// Names operator keys. The audit log shows these names, so no single caller may choose them.
    OperatorNames(BTreeMap<[u8; 32], String>),
    /// Links a private key that the cluster has or once had, as a key or a version of this name.
    LinkAgain {
        namespace: String,
        key: String,
        public_key_hash: [u8; 32],
    },
    /// Returns destroyed or damaged material to a key.
    RecoverKey(KeyRecoveryRequest),
}

/// What the operators sign to recover a key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyRecoveryRequest {
    pub key: KeyId,
    /// The namespace and the name of the key, for the signers to read.
    pub name: String,
    /// One more than the key's recoveries so far, so that the signatures work only once.
    pub number: u32,
    pub versions: Vec<Version>,
    /// The versions' material and metadata, encrypted to the cluster.
    pub sealed: Vec<u8>,
}

impl SafeguardOverride {
    /// Returns the operator approval that is needed if the requested audit retention is shorter
    /// than the current one.
    pub fn for_retention(in_force: Retention, wanted: Option<Retention>) -> Option<Self> {
        wanted.filter(|wanted| *wanted < in_force).map(Self::AuditRetention)
    }

    /// Returns the approvals that a settings change needs in a production cluster. `in_force` is
    /// the current key destruction delay, and `wait` the requested one.
    pub fn for_settings(
        in_force: Span,
        wait: Option<Span>,
        development: Option<bool>,
    ) -> Vec<Self> {
        let wait = wait.filter(|wait| *wait < in_force.min(Span::from_hours(24)));
        let development = (development == Some(true)).then_some(Self::Development);
        wait.map(Self::MinDestructionAfter).into_iter().chain(development).collect()
    }
}

/// The host names that every member's certificate may include, as signed at cluster bootstrap.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamesStatement {
    pub lineage: Lineage,
    pub names: BTreeSet<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lowering_below_a_day_needs_approval() {
        for (in_force, wait, loosens) in [
            (24, 23, true),
            (48, 0, true),
            (2, 1, true),
            (48, 24, false),
            (1, 1, false),
            (0, 2, false),
        ] {
            let actual = SafeguardOverride::for_settings(
                Span::from_hours(in_force),
                Some(Span::from_hours(wait)),
                Some(false),
            );
            assert_eq!(!actual.is_empty(), loosens, "from {in_force} h to {wait} h");
        }
    }
}
