//! Verifies operator signatures against the operator keys that a node has pinned.
//!
//! Every node stores the operators' public keys and the cluster's lineage id (an id that survives
//! restores) in its own data directory. It trusts another member only if enough operators approved
//! that member's admission, directly or through a key that they authorized to admit nodes.
//! Tampering with the replicated state therefore cannot add a member.

use std::collections::BTreeSet;

use model_types::{Lineage, MemberRole, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::signature::{self, OperatorPublic, Signature};
use crate::{
    AdmissionGrant, GrantStatement, KitStatement, MemberStatement, NamesStatement, Operators,
    OperatorsLink, OperatorsStatement, SettingsStatement, Voucher, decode, encode,
};

/// A node's root of trust, stored locally: the operators' public keys, and the lineage id, which
/// identifies the cluster across restores.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TrustRoot {
    pub lineage: Lineage,
    /// The current operator keys and signature threshold.
    pub operators: Operators,
    /// How many times the operator set has changed.
    pub number: u32,
    /// The digests of member and recovery kit approvals that were signed by earlier operators, and
    /// that the current operators declared still valid when they took over.
    pub vouched: BTreeSet<[u8; 32]>,
}

/// Why a signed statement failed verification.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum StatementError {
    #[error("the statement does not decode")]
    Malformed,
    #[error("the statement is about node {found}, expected node {expected}")]
    NodeMismatch { expected: NodeId, found: NodeId },
    #[error("the statement is for another lineage, {found}")]
    ForeignLineage { found: Lineage },
    #[error("the statement names {found:?}, expected {expected:?}")]
    NameMismatch { expected: String, found: String },
    #[error("{found} operators signed the statement, expected {expected}")]
    TooFewSigners { expected: u16, found: usize },
    #[error("the grant does not allow the node name {0}")]
    NotGranted(String),
    #[error("the statement does not fit the role {0}")]
    RoleMismatch(MemberRole),
    #[error("the grant's key did not sign the statement")]
    BadGrantSignature,
    #[error("the change of operators does not start from the pinned operators")]
    BrokenChain,
    #[error("not every new operator signed the change")]
    MissingNewOperator,
}

/// A change of operators that failed verification, so the node keeps its previously pinned keys.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
#[error("change {number} of the operators is not accepted: {cause}")]
pub struct OperatorChainError {
    pub number: u32,
    pub cause: StatementError,
}

impl TrustRoot {
    /// Pins the initial operators of a cluster.
    pub fn initial(lineage: Lineage, operators: Operators) -> Self {
        Self { lineage, operators, number: 0, vouched: BTreeSet::new() }
    }

    /// Builds a root of trust from the operator keys stored in a cluster's state, which the caller
    /// must already trust. Restore and recovery, for example, use this because they have no other
    /// root of trust.
    pub fn latest(lineage: Lineage, operators: Operators, links: &[OperatorsLink]) -> Self {
        let latest = links.last().and_then(|link| verify_new_operators(lineage, link).ok());
        match latest.filter(|statement| statement.after == operators) {
            Some(statement) => Self::from_link(lineage, statement),
            None => Self::initial(lineage, operators),
        }
    }

    /// Pins the new operators named in a change of operators, which the caller must have verified.
    pub fn from_link(lineage: Lineage, statement: OperatorsStatement) -> Self {
        let OperatorsStatement { number, after, vouched, .. } = statement;
        Self { lineage, operators: after, number, vouched: vouched.into_iter().collect() }
    }

    /// Follows a chain of signed operator changes and returns the updated pins. Stops at the first
    /// change that fails verification, and returns that error too.
    pub fn follow_links(&self, links: &[OperatorsLink]) -> (Self, Option<OperatorChainError>) {
        let mut trust_root = self.clone();
        for link in links {
            let number = decode::<OperatorsStatement>(&link.statement)
                .map_or(0, |statement| statement.number);
            if number != trust_root.number.saturating_add(1) {
                continue;
            }
            match verify_link(trust_root.lineage, trust_root.number, &trust_root.operators, link) {
                Ok(statement) => trust_root = Self::from_link(trust_root.lineage, statement),
                Err(error) => {
                    return (trust_root, Some(OperatorChainError { number, cause: error }));
                }
            }
        }
        (trust_root, None)
    }

    /// Verifies and decodes the signed document that admitted a member. It must be signed by enough
    /// operators, or by a key to which they delegated admission in a signed grant.
    pub fn verify_member(
        &self,
        node: NodeId,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<MemberStatement, StatementError> {
        let statement: MemberStatement =
            self.decode_statement(bytes, |statement: &MemberStatement| statement.lineage)?;
        if statement.node != node {
            return Err(StatementError::NodeMismatch { expected: node, found: statement.node });
        }
        if self.vouched.contains(&OperatorsStatement::endorsement_digest(
            MemberStatement::ENDORSEMENT_LABEL,
            bytes,
        )) {
            return Ok(statement);
        }
        // Operators can authorize another key to admit members for them. A member admitted that way
        // has no operator signatures. Its signature list instead has a single item, whose bytes are
        // an encoded `Voucher` that proves the authorization.
        let voucher = match signatures {
            [Signature { bytes, .. }] if bytes.len() != signature::BYTES => {
                Some(decode::<Voucher>(bytes).map_err(|_| StatementError::Malformed)?)
            }
            _ => None,
        };
        match voucher {
            None => {
                check_signers(&self.operators, statement.signature_domain(), bytes, signatures)?;
            }
            Some(voucher) => self.check_voucher(&voucher, &statement, bytes)?,
        }
        Ok(statement)
    }

    /// Verifies that a member's admission was signed by a key to which the operators delegated
    /// admission in a grant. The grant's use limit and expiry are enforced by the state machine,
    /// not here.
    fn check_voucher(
        &self,
        voucher: &Voucher,
        statement: &MemberStatement,
        bytes: &[u8],
    ) -> Result<(), StatementError> {
        let grant = self.verify_grant(&voucher.grant)?;
        if !grant.allows_name(&statement.name) {
            return Err(StatementError::NotGranted(statement.name.clone()));
        }
        // An arbiter has its grant's private key, and must not be able to admit a KEK holder.
        if (grant.role == MemberRole::Arbiter) != statement.is_arbiter() {
            return Err(StatementError::RoleMismatch(grant.role));
        }
        OperatorPublic(grant.key)
            .verify(signature::GRANTED_MEMBER, bytes, &voucher.signature)
            .map_err(|_| StatementError::BadGrantSignature)
    }

    /// Verifies the operators' signatures on an admission grant (an advance approval for nodes to
    /// join), and returns the grant's decoded terms.
    pub fn verify_grant(&self, grant: &AdmissionGrant) -> Result<GrantStatement, StatementError> {
        let AdmissionGrant { statement: bytes, signatures } = grant;
        let statement =
            self.decode_statement(bytes, |statement: &GrantStatement| statement.lineage)?;
        check_signers(&self.operators, signature::GRANT, bytes, signatures)?;
        Ok(statement)
    }

    /// Verifies the operators' signatures that approve a recovery kit, and returns the kit's
    /// decoded description.
    pub fn verify_kit(
        &self,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<KitStatement, StatementError> {
        let statement =
            self.decode_statement(bytes, |statement: &KitStatement| statement.lineage)?;
        if !self.vouched.contains(&OperatorsStatement::endorsement_digest(
            KitStatement::ENDORSEMENT_LABEL,
            bytes,
        )) {
            check_signers(&self.operators, signature::KIT, bytes, signatures)?;
        }
        Ok(statement)
    }

    /// Verifies the operators' signatures that approve a settings change, and returns the decoded
    /// approval.
    pub fn verify_settings(
        &self,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<SettingsStatement, StatementError> {
        let statement =
            self.decode_statement(bytes, |statement: &SettingsStatement| statement.lineage)?;
        check_signers(&self.operators, signature::SETTINGS, bytes, signatures)?;
        Ok(statement)
    }

    /// Verifies that enough operators signed this list of host names for use in this cluster's node
    /// certificates.
    pub fn verify_names(
        &self,
        names: &BTreeSet<String>,
        signatures: &[Signature],
    ) -> Result<(), StatementError> {
        let statement = NamesStatement { lineage: self.lineage, names: names.clone() };
        check_signers(&self.operators, signature::NAMES, &encode(&statement), signatures)
    }

    /// Decodes a document that operators signed. Fails if its encoding is not canonical, or if its
    /// lineage id (an id that a cluster keeps across restores) shows that it was signed for an
    /// unrelated cluster.
    fn decode_statement<T: DeserializeOwned + Serialize>(
        &self,
        bytes: &[u8],
        lineage: impl FnOnce(&T) -> Lineage,
    ) -> Result<T, StatementError> {
        let statement = decode_canonical(bytes)?;
        let actual = lineage(&statement);
        if actual == self.lineage {
            Ok(statement)
        } else {
            Err(StatementError::ForeignLineage { found: actual })
        }
    }
}

/// Verifies a signed replacement of the operator set. It must be the next replacement after the set
/// in `before`, and be signed by a threshold of the old operators and by every new one.
pub fn verify_link(
    lineage: Lineage,
    number: u32,
    before: &Operators,
    link: &OperatorsLink,
) -> Result<OperatorsStatement, StatementError> {
    let statement = verify_new_operators(lineage, link)?;
    if statement.before != *before || statement.number != number.saturating_add(1) {
        return Err(StatementError::BrokenChain);
    }
    check_signers(before, signature::OPERATORS, &link.statement, &link.signatures)?;
    Ok(statement)
}

/// Verifies only that every new operator signed a change of operators. This does not prove that the
/// previous operators approved it.
pub fn verify_new_operators(
    lineage: Lineage,
    link: &OperatorsLink,
) -> Result<OperatorsStatement, StatementError> {
    let statement: OperatorsStatement = decode_canonical(&link.statement)?;
    if statement.after.check().is_err() {
        return Err(StatementError::Malformed);
    }
    if statement.lineage != lineage {
        return Err(StatementError::ForeignLineage { found: statement.lineage });
    }
    let all = Operators {
        threshold: u16::try_from(statement.after.keys.len()).unwrap_or(u16::MAX),
        ..statement.after.clone()
    };
    check_signers(&all, signature::OPERATORS, &link.statement, &link.signatures)
        .map_err(|_| StatementError::MissingNewOperator)?;
    Ok(statement)
}

/// Splits concatenated 64-byte signatures and finds the operator key that made each one.
///
/// Signatures that match none of the keys are dropped.
pub fn identify_signers(
    keys: &[[u8; 32]],
    domain: &str,
    statement: &[u8],
    signatures: &[u8],
) -> Vec<Signature> {
    let signed_by = |signature: &[u8]| {
        keys.iter()
            .find(|key| OperatorPublic(**key).verify(domain, statement, signature).is_ok())
            .map(|by| Signature { by: *by, bytes: signature.to_vec() })
    };
    // Check no more signatures than there are operators, to bound the work.
    signatures.chunks(signature::BYTES).take(keys.len()).filter_map(signed_by).collect()
}

/// Decodes a signed statement, rejecting non-canonical encodings.
fn decode_canonical<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> Result<T, StatementError> {
    let statement: T = decode(bytes).map_err(|_| StatementError::Malformed)?;
    if encode(&statement) == bytes { Ok(statement) } else { Err(StatementError::Malformed) }
}

fn check_signers(
    operators: &Operators,
    domain: &str,
    bytes: &[u8],
    signatures: &[Signature],
) -> Result<(), StatementError> {
    // Verify at most one signature per operator. Unauthenticated peers can submit statements, and
    // must not be able to exhaust the CPU with forged signatures.
    let signed = |key: &&[u8; 32]| {
        let signature = signatures.iter().find(|signature| signature.by == **key);
        signature.is_some_and(|signature| {
            OperatorPublic(**key).verify(domain, bytes, &signature.bytes).is_ok()
        })
    };
    let signers: BTreeSet<&[u8; 32]> = operators.keys.iter().filter(signed).collect();
    // A threshold of zero would accept unsigned statements.
    let expected = operators.threshold.max(1);
    if signers.len() < usize::from(expected) {
        return Err(StatementError::TooFewSigners { expected, found: signers.len() });
    }
    Ok(())
}
