//! Admission grants, which operators sign in advance so that nodes can join unattended.

use model_types::{Lineage, MemberRole, Time, TokenId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Signature, encode};

/// Returns the id of the join token with which the nodes of `[bootstrap]` join. It depends only on
/// the lineage, so it is the same for every bootstrap secret.
pub fn auto_join_token_id(lineage: Lineage) -> TokenId {
    let mut hash = Sha256::new();
    for part in [&b"strongroom.installation.join-token"[..], &lineage.0] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    TokenId(*hash.finalize().first_chunk().expect("a hash has 32 bytes"))
}

/// The terms of an admission grant, with which operators delegate the approval of new nodes. The
/// holder of the private key for `key` may admit nodes within these limits.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct GrantStatement {
    pub lineage: Lineage,
    /// The join token that this grant belongs to.
    pub token: TokenId,
    /// The Ed25519 public key to which the operators delegate the approval of new nodes. Its
    /// private key is embedded in the join token that those nodes are given, and is never sent to
    /// the cluster.
    pub key: [u8; 32],
    pub name: Option<String>,
    pub name_pattern: Option<String>,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub uses: u32,
    pub expires_at: Time,
}

impl GrantStatement {
    /// Encodes the terms of the admission grant as the bytes that operators sign.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Whether the grant allows a node with this name to join.
    pub fn allows_name(&self, name: &str) -> bool {
        is_name_allowed(self.name.as_deref(), self.name_pattern.as_deref(), name)
    }
}

/// An operator-signed grant that lets nodes join without individual approval.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AdmissionGrant {
    /// The signed bytes of a [`GrantStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Proof that a node was admitted with a delegated key instead of directly by the operators. It
/// holds the operator-signed grant for that key and the key's signature for the node, so the
/// operators' public keys suffice to verify it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Voucher {
    pub grant: AdmissionGrant,
    /// The signature over the joining node's `MemberStatement`, made with the key to which the
    /// operators delegated admission.
    pub signature: Vec<u8>,
}

/// Whether `name` equals `only` and matches `pattern`, in which `*` is a wildcard. A constraint
/// that is `None` allows every name.
pub fn is_name_allowed(only: Option<&str>, pattern: Option<&str>, name: &str) -> bool {
    only.is_none_or(|only| only == name) && pattern.is_none_or(|pattern| matches(pattern, name))
}

/// Matches a `*` wildcard pattern in linear time. Taking the first occurrence of each literal part
/// is always correct, so no backtracking is needed.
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
    fn wildcard_matches_any_substring() {
        for (pattern, name, expected) in [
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
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn many_wildcards_do_not_cause_backtracking() {
        assert!(!matches(&format!("{}b", "*a".repeat(500)), &"a".repeat(100_000)));
    }
}
