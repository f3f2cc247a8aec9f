//! The file format of a statement signed by operators.
//!
//! The label identifies the type of statement and is also the signature domain, so one type cannot
//! be passed off as another.
//!
//! ```text
//! strongroom-signed-v1 LABEL
//! the statement, in base64
//! the operator's public key, hexadecimal, and its signature, in base64
//! ...
//! ```

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::sign::{OperatorKey, OperatorPublic};

/// The type label of an operator-signed file that lists destroyed or revoked keys.
pub const TOMBSTONES: &str = "tombstones";

const MAGIC: &str = "strongroom-signed-v1";
const PADDING: [char; 4] = [' ', '\t', '\r', '\u{a0}'];

/// A document (statement) signed by cluster operators, with a label that identifies its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedStatement {
    label: String,
    statement: Vec<u8>,
    signatures: BTreeMap<OperatorPublic, Vec<u8>>,
}

/// Why a signed statement was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignedStatementError {
    #[error("it is not a Strongroom signed statement")]
    Malformed,
    #[error("it is a statement about {found}, not about {expected}")]
    Label { expected: String, found: String },
    #[error("a signature in it is invalid: it was changed after signing")]
    BadSignature,
    #[error("expected signatures of {expected} operators of this cluster, got {got}")]
    TooFew { expected: usize, got: usize },
}

impl SignedStatement {
    pub fn new(label: &str, statement: Vec<u8>) -> Self {
        Self { label: label.to_owned(), statement, signatures: BTreeMap::new() }
    }

    /// Returns the label and the statement, which nothing has verified.
    pub fn unverified(&self) -> (&str, &[u8]) {
        (&self.label, &self.statement)
    }

    /// Returns each signer's public key and signature, which nothing has verified.
    pub fn signatures(&self) -> &BTreeMap<OperatorPublic, Vec<u8>> {
        &self.signatures
    }

    /// Adds an operator's signature to the statement.
    pub fn sign(&mut self, key: &OperatorKey) {
        let signature = key.sign(&self.label, &self.statement);
        self.signatures.insert(key.public(), signature.to_vec());
    }

    pub fn to_text(&self) -> String {
        let mut text = format!("{MAGIC} {}\n{}\n", self.label, STANDARD.encode(&self.statement));
        for (operator, signature) in &self.signatures {
            text += &hex::encode(operator.0);
            text.push(' ');
            text += &STANDARD.encode(signature);
            text.push('\n');
        }
        text
    }

    /// Parses a signed statement file without verifying its signatures. Blank lines and the spaces
    /// around a line are ignored, because mail and editors add them.
    pub fn parse(text: &str) -> Result<Self, SignedStatementError> {
        let mut lines =
            text.lines().map(|line| line.trim_matches(PADDING)).filter(|line| !line.is_empty());
        let (magic, label) = lines
            .next()
            .and_then(|line| line.split_once(' '))
            .ok_or(SignedStatementError::Malformed)?;
        if magic != MAGIC || label.contains(char::is_control) {
            return Err(SignedStatementError::Malformed);
        }
        let decode = |text| STANDARD.decode(text).map_err(|_| SignedStatementError::Malformed);
        let mut signed =
            Self::new(label, decode(lines.next().ok_or(SignedStatementError::Malformed)?)?);
        for line in lines {
            let (operator, signature) =
                line.split_once(' ').ok_or(SignedStatementError::Malformed)?;
            let operator = public(operator).ok_or(SignedStatementError::Malformed)?;
            signed.signatures.insert(operator, decode(signature)?);
        }
        Ok(signed)
    }

    /// Returns the statement if at least `threshold` of `operators` signed it and every signature
    /// in the file is valid.
    pub fn verify(
        &self,
        label: &str,
        operators: &[OperatorPublic],
        threshold: usize,
    ) -> Result<&[u8], SignedStatementError> {
        if self.label != label {
            let expected = label.to_owned();
            let found = self.label.clone();
            return Err(SignedStatementError::Label { expected, found });
        }
        let mut got = 0;
        for (operator, signature) in &self.signatures {
            let verified = operator.verify(label, &self.statement, signature);
            verified.map_err(|_| SignedStatementError::BadSignature)?;
            got += usize::from(operators.contains(operator));
        }
        if got < threshold.max(1) {
            return Err(SignedStatementError::TooFew { expected: threshold.max(1), got });
        }
        Ok(&self.statement)
    }
}

fn public(hex: &str) -> Option<OperatorPublic> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(hex, &mut bytes).ok()?;
    Some(OperatorPublic(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_and_blank_lines_are_ignored() {
        let mut signed = SignedStatement::new(TOMBSTONES, b"what is gone".to_vec());
        signed.sign(&OperatorKey::generate().unwrap());
        for line_end in [" \n", "\t\r\n", "\r\r\n", "\n\n", "\n    ", "\u{a0}\n"] {
            let text = format!("{line_end}{}", signed.to_text().replace('\n', line_end));
            assert_eq!(SignedStatement::parse(&text).as_ref(), Ok(&signed), "{line_end:?}");
        }
    }

    #[test]
    fn verification_checks_label_signers_and_integrity() {
        let one = OperatorKey::generate().unwrap();
        let two = OperatorKey::generate().unwrap();
        let operators = [one.public(), two.public()];
        let mut signed = SignedStatement::new(TOMBSTONES, b"what is gone".to_vec());
        assert!(
            signed.verify(TOMBSTONES, &operators, 0).is_err(),
            "an unsigned statement must fail"
        );
        signed.sign(&one);
        let text = signed.to_text();
        let again = SignedStatement::parse(&text).unwrap();
        assert_eq!(again, signed);
        assert_eq!(again.verify(TOMBSTONES, &operators, 1).unwrap(), b"what is gone");
        assert_eq!(
            again.verify(TOMBSTONES, &operators, 2),
            Err(SignedStatementError::TooFew { expected: 2, got: 1 })
        );
        assert!(matches!(
            again.verify("kit", &operators, 1),
            Err(SignedStatementError::Label { .. })
        ));
        let unknown_operators = [OperatorKey::generate().unwrap().public()];
        assert!(again.verify(TOMBSTONES, &unknown_operators, 1).is_err());
        signed.sign(&two);
        assert!(signed.verify(TOMBSTONES, &operators, 2).is_ok());

        for at in 0..text.len() {
            let mut bad = text.clone().into_bytes();
            bad[at] ^= 1;
            let Ok(bad) = String::from_utf8(bad) else { continue };
            let read = SignedStatement::parse(&bad);
            assert!(
                read.is_err_and(|_| true)
                    || SignedStatement::parse(&bad)
                        .unwrap()
                        .verify(TOMBSTONES, &operators, 1)
                        .is_err(),
                "byte {at}"
            );
        }
    }
}
