//! Whom a node trusts, and what they signed.
//!
//! Every node pins the operators' keys and the lineage in its own directory. A member is believed
//! because enough of these keys signed a statement about it: the replicated state can carry such a
//! member, it can not invent one.

use std::collections::BTreeSet;

use model_types::{Lineage, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::signature::{self, OperatorPublic, Signature};
use crate::{
    AdmissionGrant, GrantStatement, KitStatement, NamesStatement, Operators, OperatorsLink,
    OperatorsStatement, SettingsStatement, Statement, Voucher, decode, encode,
};

/// What a node is told once and then holds against everyone.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Pinned {
    pub lineage: Lineage,
    /// As they are now.
    pub operators: Operators,
    /// How often they changed.
    pub number: u32,
    /// Statements of earlier operators that the present ones vouch for, as in the link that brought
    /// them.
    pub vouched: BTreeSet<[u8; 32]>,
}

/// Why a statement is not believed.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum Refused {
    #[error("the statement does not decode")]
    Malformed,
    #[error("the statement is about node {found}, expected node {expected}")]
    OtherNode { expected: NodeId, found: NodeId },
    #[error("the statement is of another lineage, {found}")]
    ForeignLineage { found: Lineage },
    #[error("the statement names {found:?}, expected {expected:?}")]
    OtherName { expected: String, found: String },
    #[error("{found} operators signed the statement, expected {expected}")]
    TooFewSigners { expected: u16, found: usize },
    #[error("the grant does not let {0} in")]
    NotGranted(String),
    #[error("the grant's key did not sign the statement")]
    NotVouched,
    #[error("the change of the operators does not follow on those that are pinned")]
    NoLink,
    #[error("not every new operator signed the change")]
    NotProved,
}

/// A change of the operators at which the pins stay behind.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
#[error("change {number} of the operators is not followed: {refused}")]
pub struct Unfollowed {
    pub number: u32,
    pub refused: Refused,
}

impl Pinned {
    /// The operators that a cluster begins with.
    pub fn first(lineage: Lineage, operators: Operators) -> Self {
        Self { lineage, operators, number: 0, vouched: BTreeSet::new() }
    }

    /// The operators of a state that is believed: a cluster that takes another's place has nothing
    /// else. What the latest change vouches for, they vouch for.
    pub fn latest(lineage: Lineage, operators: Operators, links: &[OperatorsLink]) -> Self {
        let latest = links.last().and_then(|link| proved_link(lineage, link).ok());
        match latest.filter(|statement| statement.after == operators) {
            Some(statement) => Self::of_link(lineage, statement),
            None => Self::first(lineage, operators),
        }
    }

    /// As these operators say that they are, in a link that they signed.
    pub fn of_link(lineage: Lineage, statement: OperatorsStatement) -> Self {
        let OperatorsStatement { number, after, vouched, .. } = statement;
        Self { lineage, operators: after, number, vouched: vouched.into_iter().collect() }
    }

    /// The pins after those changes that follow on them. Pins move along signed links only: at a
    /// change that does not follow they stay, and it is returned besides.
    pub fn after(&self, links: &[OperatorsLink]) -> (Self, Option<Unfollowed>) {
        let mut pinned = self.clone();
        for link in links {
            let number = decode::<OperatorsStatement>(&link.statement)
                .map_or(0, |statement| statement.number);
            if number != pinned.number.saturating_add(1) {
                continue;
            }
            match verify_link(pinned.lineage, pinned.number, &pinned.operators, link) {
                Ok(statement) => pinned = Self::of_link(pinned.lineage, statement),
                Err(refused) => return (pinned, Some(Unfollowed { number, refused })),
            }
        }
        (pinned, None)
    }

    /// The statement about a node, if enough of the operators signed exactly these bytes, or the key
    /// of a grant did that they signed.
    pub fn verify_member(
        &self,
        node: NodeId,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<Statement, Refused> {
        let statement: Statement = self.read(bytes, |statement: &Statement| statement.lineage)?;
        if statement.node != node {
            return Err(Refused::OtherNode { expected: node, found: statement.node });
        }
        if self.vouched.contains(&OperatorsStatement::vouch(Statement::VOUCHED, bytes)) {
            return Ok(statement);
        }
        // A member under a grant has one signature, that of the grant's key, in which the grant is.
        let voucher = match signatures {
            [Signature { bytes, .. }] if bytes.len() != signature::BYTES => {
                Some(decode::<Voucher>(bytes).map_err(|_| Refused::Malformed)?)
            }
            _ => None,
        };
        match voucher {
            None => check_signers(&self.operators, signature::MEMBER, bytes, signatures)?,
            Some(voucher) => self.check_voucher(&voucher, &statement, bytes)?,
        }
        Ok(statement)
    }

    /// The grant's bounds that are its own: how often it was used and until when, the log knows.
    fn check_voucher(
        &self,
        voucher: &Voucher,
        statement: &Statement,
        bytes: &[u8],
    ) -> Result<(), Refused> {
        let grant = self.verify_grant(&voucher.grant)?;
        if !grant.fits(&statement.name) {
            return Err(Refused::NotGranted(statement.name.clone()));
        }
        OperatorPublic(grant.key)
            .verify(signature::GRANTED_MEMBER, bytes, &voucher.signature)
            .map_err(|_| Refused::NotVouched)
    }

    /// The statement of a grant, if enough of the operators signed exactly these bytes.
    pub fn verify_grant(&self, grant: &AdmissionGrant) -> Result<GrantStatement, Refused> {
        let AdmissionGrant { statement: bytes, signatures } = grant;
        let statement = self.read(bytes, |statement: &GrantStatement| statement.lineage)?;
        check_signers(&self.operators, signature::GRANT, bytes, signatures)?;
        Ok(statement)
    }

    /// The statement about a recovery kit, if enough of the operators signed exactly these bytes.
    pub fn verify_kit(
        &self,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<KitStatement, Refused> {
        let statement = self.read(bytes, |statement: &KitStatement| statement.lineage)?;
        if !self.vouched.contains(&OperatorsStatement::vouch(KitStatement::VOUCHED, bytes)) {
            check_signers(&self.operators, signature::KIT, bytes, signatures)?;
        }
        Ok(statement)
    }

    /// The statement about settings, if enough of the operators signed exactly these bytes.
    pub fn verify_settings(
        &self,
        bytes: &[u8],
        signatures: &[Signature],
    ) -> Result<SettingsStatement, Refused> {
        let statement = self.read(bytes, |statement: &SettingsStatement| statement.lineage)?;
        check_signers(&self.operators, signature::SETTINGS, bytes, signatures)?;
        Ok(statement)
    }

    /// Whether enough of the operators signed these names for this lineage.
    pub fn verify_names(
        &self,
        names: &BTreeSet<String>,
        signatures: &[Signature],
    ) -> Result<(), Refused> {
        let statement = NamesStatement { lineage: self.lineage, names: names.clone() };
        check_signers(&self.operators, signature::NAMES, &encode(&statement), signatures)
    }

    /// A statement of this lineage, of which these are the only bytes.
    fn read<T: DeserializeOwned + Serialize>(
        &self,
        bytes: &[u8],
        lineage: impl FnOnce(&T) -> Lineage,
    ) -> Result<T, Refused> {
        let statement = exact(bytes)?;
        let found = lineage(&statement);
        if found == self.lineage { Ok(statement) } else { Err(Refused::ForeignLineage { found }) }
    }
}

/// The statement of a change of the operators, if it follows on `before`: enough of these signed it, and
/// every new one.
pub fn verify_link(
    lineage: Lineage,
    number: u32,
    before: &Operators,
    link: &OperatorsLink,
) -> Result<OperatorsStatement, Refused> {
    let statement = proved_link(lineage, link)?;
    if statement.before != *before || statement.number != number.saturating_add(1) {
        return Err(Refused::NoLink);
    }
    check_signers(before, signature::OPERATORS, &link.statement, &link.signatures)?;
    Ok(statement)
}

/// A change that every new operator signed: worth what their word is worth, and no more.
pub fn proved_link(lineage: Lineage, link: &OperatorsLink) -> Result<OperatorsStatement, Refused> {
    let statement: OperatorsStatement = exact(&link.statement)?;
    if statement.after.check().is_err() {
        return Err(Refused::Malformed);
    }
    if statement.lineage != lineage {
        return Err(Refused::ForeignLineage { found: statement.lineage });
    }
    let all = Operators {
        threshold: u16::try_from(statement.after.keys.len()).unwrap_or(u16::MAX),
        ..statement.after.clone()
    };
    check_signers(&all, signature::OPERATORS, &link.statement, &link.signatures)
        .map_err(|_| Refused::NotProved)?;
    Ok(statement)
}

/// Names the signer of each signature: callers send only the bytes, 64 for each operator.
///
/// What none of these keys signed is left out.
pub fn attribute(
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
    // As many as there are operators: more would only be work.
    signatures.chunks(signature::BYTES).take(keys.len()).filter_map(signed_by).collect()
}

/// Signed bytes have one reading and one spelling.
fn exact<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> Result<T, Refused> {
    let statement: T = decode(bytes).map_err(|_| Refused::Malformed)?;
    if encode(&statement) == bytes { Ok(statement) } else { Err(Refused::Malformed) }
}

fn check_signers(
    operators: &Operators,
    domain: &str,
    bytes: &[u8],
    signatures: &[Signature],
) -> Result<(), Refused> {
    // One signature of each operator is looked at: strangers bring statements too, and a crowd of
    // forged signatures must not keep a node busy.
    let signed = |key: &&[u8; 32]| {
        let signature = signatures.iter().find(|signature| signature.by == **key);
        signature.is_some_and(|signature| {
            OperatorPublic(**key).verify(domain, bytes, &signature.bytes).is_ok()
        })
    };
    let signers: BTreeSet<&[u8; 32]> = operators.keys.iter().filter(signed).collect();
    // A threshold of nobody would admit everybody.
    let expected = operators.threshold.max(1);
    if signers.len() < usize::from(expected) {
        return Err(Refused::TooFewSigners { expected, found: signers.len() });
    }
    Ok(())
}
