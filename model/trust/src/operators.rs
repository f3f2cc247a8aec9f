//! Who may admit members, and how that changes: by links of a chain, each signed by the operators
//! before it.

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

/// Why these keys can not decide anything, or mean more than they say.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum NoOperators {
    #[error("an operator key is named twice")]
    NamedTwice,
    #[error("{threshold} of {keys} operator keys can not sign")]
    Threshold { threshold: usize, keys: usize },
}

impl Operators {
    /// As many operators as can sign, at most: a link with all their signatures is one record.
    pub const MAX: usize = 16;

    /// Whether they can decide anything, and not less than they mean to.
    pub fn check(&self) -> Result<(), NoOperators> {
        let distinct: BTreeSet<_> = self.keys.iter().collect();
        let (keys, threshold) = (self.keys.len(), usize::from(self.threshold));
        if distinct.len() != keys {
            return Err(NoOperators::NamedTwice);
        }
        if threshold == 0 || threshold > keys {
            return Err(NoOperators::Threshold { threshold, keys });
        }
        Ok(())
    }

    /// The digest that join tokens carry.
    pub fn digest(&self) -> [u8; 32] {
        Sha256::digest(encode(self)).into()
    }
}

/// What operators sign to hand over to others.
///
/// Enough of those `before` sign it, and every one of those `after`, who so prove that they have their
/// keys and say the same.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct OperatorsStatement {
    pub lineage: Lineage,
    /// 1 for the first change.
    pub number: u32,
    pub before: Operators,
    pub after: Operators,
    /// Which of the statements signed before stay good, each by [`OperatorsStatement::vouch`]: a key
    /// that was lost signs nothing new.
    pub vouched: Vec<[u8; 32]>,
}

impl OperatorsStatement {
    /// The bytes that are signed.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// How a link names a signed statement: a hash over what it is for and its bytes.
    pub fn vouch(purpose: &str, statement: &[u8]) -> [u8; 32] {
        digest(b"strongroom.vouch.v1", &[purpose.as_bytes(), statement])
    }
}

/// A change of the operators.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct OperatorsLink {
    /// The signed bytes of an [`OperatorsStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}
