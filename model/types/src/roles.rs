//! What tokens and members may be for. Places of variants are stored: new ones come last.

use std::ops::BitOr;

use serde::{Deserialize, Serialize};

use crate::words;

words! {
    /// The duties of a token. They are separate, so that no token needs all of them.
    TokenRole {
        /// Creates, rotates, disables and destroys keys; cannot use them.
        Officer = "officer",
        /// Uses keys; changes nothing.
        User = "user",
        /// Reads about keys, tokens and the cluster; changes nothing.
        Auditor = "auditor",
        /// Runs the cluster; sees no key.
        Operator = "operator",
        /// Gives access to others, and takes it away; sees no key and does not run the cluster.
        Admin = "admin",
    }
}

impl TokenRole {
    /// All that the record of a token, and `roles` in answers, may have: older programs know no other.
    pub const FIRST_FOUR: &[Self] = &[Self::Officer, Self::User, Self::Auditor, Self::Operator];
}

/// A set of roles. Its bits are those of a leaf of the audit log.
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
    /// Whether somebody may give to himself what he does not hold.
    Minting {
        /// Nobody may: duties stay apart.
        Within = "within",
        /// Admins and operators may.
        Open = "open",
    }
}

words! {
    /// How a caller proved who he is. A session has the method of its login.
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
        /// Has the log, and no vote.
        Learner = "learner",
        Voter = "voter",
    }
}
