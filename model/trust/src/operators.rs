//! The set of operators who may admit members. Changes to the set form a chain, in which each link
//! is signed by the previous operators.

use std::collections::BTreeSet;

use model_types::Lineage;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::fingerprint::digest;
use crate::{Signature, encode};

/// Who may admit members: `threshold` of these Ed25519 public keys must sign a statement.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Operators {
    pub keys: Vec<[u8; 32]>,
    pub threshold: u16,
}

/// Why a set of operator keys is invalid.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum OperatorSetError {
    #[error("an operator key is named twice")]
    DuplicateKey,
    #[error(
        "the threshold must be from 1 to the number of operator keys, got {threshold} of {keys}"
    )]
    Threshold { threshold: usize, keys: usize },
}

impl Operators {
    /// The maximum number of operators. A change of operators, with all signatures, must fit in one
    /// record.
    pub const MAX: usize = 16;

    /// Checks that the keys are distinct and that the threshold is between 1 and the number of
    /// keys.
    pub fn check(&self) -> Result<(), OperatorSetError> {
        let distinct: BTreeSet<_> = self.keys.iter().collect();
        let keys = self.keys.len();
        let threshold = usize::from(self.threshold);
        if distinct.len() != keys {
            return Err(OperatorSetError::DuplicateKey);
        }
        if threshold == 0 || threshold > keys {
            return Err(OperatorSetError::Threshold { threshold, keys });
        }
        Ok(())
    }

    /// Returns the digest of the operator set, which is embedded in join tokens.
    pub fn digest(&self) -> [u8; 32] {
        Sha256::digest(encode(self)).into()
    }
}

/// The statement that replaces one set of operators with another.
///
/// A threshold of the old operators must sign it. So must every new operator, to prove possession
/// of their key and agreement.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct OperatorsStatement {
    pub lineage: Lineage,
    /// The sequence number of this change of operators, starting at 1.
    pub number: u32,
    pub before: Operators,
    pub after: Operators,
    /// The digests ([`OperatorsStatement::endorsement_digest`]) of the member and recovery kit
    /// approvals that stay valid after the operators are replaced. A node that has accepted the
    /// replacement trusts no other approval by the former operators, so it rejects new ones made
    /// with their stolen keys.
    pub vouched: Vec<[u8; 32]>,
}

impl OperatorsStatement {
    /// Encodes this change of the operator set as the bytes that the old and new operators sign.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Returns the digest of a member or recovery kit approval that earlier operators signed. New
    /// operators list this digest when they take over, to keep the approval valid.
    pub fn endorsement_digest(purpose: &str, statement: &[u8]) -> [u8; 32] {
        digest(b"strongroom.vouch.v1", &[purpose.as_bytes(), statement])
    }
}

/// A signed change of the operator set: one link in the chain of such changes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct OperatorsLink {
    /// The signed bytes of an [`OperatorsStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}
