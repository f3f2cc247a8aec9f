//! The sets of actions that the statements of key policies name.

use model_types::{AwsAction, Right};

use super::InvalidKeyPolicy;

/// The operations that are not about one key. As in AWS, a key policy may name them to no effect.
const OTHER_OPERATIONS: &[&str] = &[
    "CreateKey",
    "ListKeys",
    "DescribeCustomKeyStores",
    "GenerateRandom",
    "ListAliases",
    "ListRetirableGrants",
    "RetireGrant",
    "CreateCustomKeyStore",
    "UpdateCustomKeyStore",
    "DeleteCustomKeyStore",
    "ConnectCustomKeyStore",
    "DisconnectCustomKeyStore",
    "ReplicateKey",
    "UpdatePrimaryRegion",
];

/// A bit set of actions.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct ActionSet(u64);

const _: () = assert!(AwsAction::ALL.len() <= u64::BITS as usize);

impl ActionSet {
    pub(super) fn parse(patterns: &[&str]) -> Result<Self, InvalidKeyPolicy> {
        let mut all = Self::default();
        for pattern in patterns {
            let actions = AwsAction::ALL.iter().copied();
            let named: Self = actions.filter(|action| matches(pattern, action.as_str())).collect();
            if named.is_empty() && !OTHER_OPERATIONS.iter().any(|name| matches(pattern, name)) {
                return Err(format!(
                    "The action {pattern} is unknown. Write kms: and the name of an operation, \
                     which may end in *."
                )
                .into());
            }
            all = all.union(named);
        }
        Ok(all)
    }

    /// The actions whose operations need `right`.
    pub(super) fn needing(right: Right) -> Self {
        AwsAction::needing(right).collect()
    }

    /// Rejects an `Allow` for only some of the actions that share `update_key`, because it would
    /// allow all of them.
    pub(super) fn check_allowable(self) -> Result<(), InvalidKeyPolicy> {
        let updates = Self::needing(Right::UpdateKey);
        if !self.intersects(updates) || self.includes(updates) {
            return Ok(());
        }
        let names: Vec<_> = AwsAction::needing(Right::UpdateKey).map(AwsAction::as_str).collect();
        Err(format!(
            "These actions share one permission, so a statement must allow all or none of them: {}.",
            names.join(", ")
        )
        .into())
    }

    pub(super) fn has(self, action: AwsAction) -> bool {
        self.0 & (1 << action as u32) != 0
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether this is the set that `kms:*` names.
    pub(super) fn is_all(self) -> bool {
        self.0.count_ones() as usize == AwsAction::ALL.len()
    }

    pub(super) fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn includes(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl FromIterator<AwsAction> for ActionSet {
    fn from_iter<I: IntoIterator<Item = AwsAction>>(actions: I) -> Self {
        Self(actions.into_iter().fold(0, |bits, action| bits | (1 << action as u32)))
    }
}

/// Whether a pattern such as `kms:Get*` matches the name of an operation. Case does not matter.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((service, operation)) = pattern.split_once(':') else { return pattern == "*" };
    let (wanted, compared) = match operation.strip_suffix('*') {
        Some(prefix) => (prefix, name.get(..prefix.len())),
        None => (operation, Some(name)),
    };
    service.eq_ignore_ascii_case("kms")
        && compared.is_some_and(|compared| compared.eq_ignore_ascii_case(wanted))
}
