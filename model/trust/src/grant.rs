//! Grants: what operators sign so that nodes are admitted without them.

use model_types::{Lineage, MemberRole, Time, TokenId};
use serde::{Deserialize, Serialize};

use crate::{Signature, encode};

/// The bounds of a grant. Within them, the holder of the private half of `key` admits nodes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct GrantStatement {
    pub lineage: Lineage,
    /// The join token that it belongs to.
    pub token: TokenId,
    /// Ed25519. Its private half is in the token's text, and is not shown to the cluster.
    pub key: [u8; 32],
    pub name: Option<String>,
    pub name_pattern: Option<String>,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub uses: u32,
    pub expires_at: Time,
}

impl GrantStatement {
    /// The bytes that are signed.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Whether a node of this name may be admitted with it.
    pub fn fits(&self, name: &str) -> bool {
        name_fits(self.name.as_deref(), self.name_pattern.as_deref(), name)
    }
}

/// A grant that operators signed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AdmissionGrant {
    /// The signed bytes of a [`GrantStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Stands in the place of an operator's signature under a member's statement: the signature of a
/// grant's key, and the grant. Whoever knows the operators can verify it without the state.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Voucher {
    pub grant: AdmissionGrant,
    /// By the grant's key, over the member's statement.
    pub signature: Vec<u8>,
}

/// Whether a name is the only allowed one, and fits a pattern in which `*` stands for any run of
/// characters. `None` allows every name.
pub fn name_fits(only: Option<&str>, pattern: Option<&str>, name: &str) -> bool {
    only.is_none_or(|only| only == name) && pattern.is_none_or(|pattern| matches(pattern, name))
}

/// Each piece between stars is taken where it first fits: that never spoils a later one, so the
/// time is that of reading the name, whatever the pattern.
fn matches(pattern: &str, name: &str) -> bool {
    let mut pieces = pattern.split('*');
    let head = pieces.next().unwrap_or_default();
    let Some(tail) = pieces.next_back() else { return pattern == name };
    let Some(mut rest) = name.strip_prefix(head).and_then(|rest| rest.strip_suffix(tail)) else {
        return false;
    };
    for piece in pieces {
        let Some(at) = rest.find(piece) else { return false };
        rest = &rest[at + piece.len()..];
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_run() {
        for (pattern, name, fits) in [
            ("n1", "n1", true),
            ("n1", "n12", false),
            ("kms-*", "kms-0", true),
            ("kms-*", "kms-", true),
            ("kms-*", "kmz-0", false),
            ("*-a-*", "x-a-y", true),
            ("*-a-*", "x-b-y", false),
            ("*", "", true),
            ("", "", true),
            ("", "n1", false),
            ("a*a", "a", false),
            ("a*a", "aa", true),
            ("**", "n1", true),
            ("*b*b*", "abab", true),
            ("*ab*ab*", "abaab", true),
            ("*ü*", "aüb", true),
        ] {
            assert_eq!(matches(pattern, name), fits, "{pattern} {name}");
        }
    }

    #[test]
    fn a_pattern_of_many_stars_is_judged_at_once() {
        assert!(!matches(&format!("{}b", "*a".repeat(500)), &"a".repeat(100_000)));
    }
}
