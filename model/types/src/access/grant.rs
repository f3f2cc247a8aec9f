//! The ids of grants, and the operations that a grant can permit.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Right, TokenId, words};

/// Identifies a grant. It has 256 bits, as in AWS KMS.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct GrantId(pub [u8; 32]);

impl GrantId {
    /// Reads the 64 hexadecimal digits that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (high, low) = text.split_at_checked(32)?;
        [TokenId::parse(high)?.0, TokenId::parse(low)?.0].concat().try_into().ok().map(Self)
    }
}

impl fmt::Display for GrantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

words! {
    /// An operation that a grant permits. Most have the name of a policy action.
    GrantOperation {
        Encrypt = "encrypt",
        Decrypt = "decrypt",
        ReencryptFrom = "reencrypt_from",
        ReencryptTo = "reencrypt_to",
        MakeDataKey = "make_data_key",
        /// `make_data_key` with `wrapped_only`.
        MakeWrappedDataKey = "make_wrapped_data_key",
        MakeDataKeyPair = "make_data_key_pair",
        /// `make_data_key_pair` with `wrapped_only`.
        MakeWrappedDataKeyPair = "make_wrapped_data_key_pair",
        Sign = "sign",
        Verify = "verify",
        Mac = "mac",
        VerifyMac = "verify_mac",
        Agree = "agree",
        Encapsulate = "encapsulate",
        Decapsulate = "decapsulate",
        Derive = "derive",
        Wrap = "wrap",
        Unwrap = "unwrap",
        MakeCsr = "make_csr",
        SignCertificate = "sign_certificate",
        ShowKey = "show_key",
        ShowPublicKey = "show_public_key",
        CreateGrant = "create_grant",
        /// Lets the grantee end the grant.
        RetireGrant = "retire_grant",
    }
}

impl GrantOperation {
    /// The permission that the operation needs. Retiring a grant needs none.
    pub fn right(self) -> Option<Right> {
        self.unrestricted().as_str().parse().ok()
    }

    /// Maps `MakeWrappedDataKey` to `MakeDataKey`, and likewise for key pairs: the operation that
    /// also returns the plaintext. Every other operation maps to itself.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no restriction")]
    pub fn unrestricted(self) -> Self {
        match self {
            Self::MakeWrappedDataKey => Self::MakeDataKey,
            Self::MakeWrappedDataKeyPair => Self::MakeDataKeyPair,
            other => other,
        }
    }
}

#[test]
fn a_grant_never_permits_managing_or_exporting_a_key() {
    use crate::RightGroup::{DelegateKeys, ReadKeys, UseKeys};
    for operation in GrantOperation::ALL {
        let is_limited = operation.right().map(|it| it.is_in(&[UseKeys, ReadKeys, DelegateKeys]));
        assert_eq!(is_limited, (*operation != GrantOperation::RetireGrant).then_some(true));
    }
}
