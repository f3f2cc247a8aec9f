//! The roles of callers and of cluster members. Variant indexes are stored, so add new variants at
//! the end.

use std::ops::BitOr;

use serde::{Deserialize, Serialize};

use crate::words;

words! {
    /// A built-in role. The roles separate duties, so that no token needs all permissions.
    TokenRole {
        /// Creates, rotates, disables and destroys keys; cannot use them.
        Officer = "officer",
        /// Performs cryptographic operations with keys, but cannot change them.
        User = "user",
        /// Has read-only access to the metadata of keys, tokens and the cluster, and to the audit
        /// log.
        Auditor = "auditor",
        /// Operates the cluster, but has no access to keys.
        Operator = "operator",
        /// Grants and revokes access, but cannot access keys or operate the cluster.
        Admin = "admin",
    }
}

impl TokenRole {
    /// The roles that older releases know. Only these may appear in a stored token record or in a
    /// response's `roles` field.
    pub const FIRST_FOUR: &[Self] = &[Self::Officer, Self::User, Self::Auditor, Self::Operator];
}

/// A bit set of roles, with the same bit layout as in audit leaves.
#[derive(
    Clone, Copy, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize,
)]
pub struct Roles(u8);

impl Roles {
    pub fn bits(self) -> u8 {
        self.0
    }

    pub fn contains(self, role: TokenRole) -> bool {
        self.0 & (1 << role as u8) != 0
    }

    pub fn iter(self) -> impl Iterator<Item = TokenRole> {
        TokenRole::ALL.iter().copied().filter(move |role| self.contains(*role))
    }
}

impl FromIterator<TokenRole> for Roles {
    fn from_iter<I: IntoIterator<Item = TokenRole>>(roles: I) -> Self {
        Self(roles.into_iter().fold(0, |bits, role| bits | (1 << role as u8)))
    }
}

impl BitOr for Roles {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

words! {
    /// Whether callers may grant themselves permissions that they do not have.
    Minting {
        /// Callers cannot increase their own permissions, which enforces separation of duties.
        Within = "within",
        /// Admins and operators may grant themselves additional permissions.
        Open = "open",
    }
}

words! {
    /// How a caller authenticated. A session keeps the method that was used to log in.
    AuthMethod {
        Token = "token",
        Certificate = "certificate",
        Jwt = "jwt",
        Machine = "machine",
    }
}

words! {
    /// How a member takes part in consensus.
    MemberRole {
        /// A standby: it holds the KEK and the Raft log, but does not vote.
        Learner = "learner",
        Voter = "voter",
        /// Votes and keeps the Raft log, but has no HSM, holds no KEK and serves no clients.
        Arbiter = "arbiter",
    }
}

impl MemberRole {
    /// Whether the member has an HSM, and gets a copy of each KEK.
    pub const fn holds_keks(self) -> bool {
        matches!(self, Self::Learner | Self::Voter)
    }

    /// Whether the member has an API address, and delivers audit records to sinks.
    pub const fn serves_clients(self) -> bool {
        matches!(self, Self::Learner | Self::Voter)
    }

    /// Whether the member can serve as the leader. An arbiter that is elected only hands over.
    pub const fn may_lead(self) -> bool {
        matches!(self, Self::Voter)
    }
}
