//! The two files that let nodes form a cluster unattended: the operators' public keys, and a grant,
//! which is the operators' signed advance approval for nodes to join. Both are text with one entry
//! per line, and `#` starts a comment.
//!
//! ```text
//! threshold = 2                      statement = <hex: what was signed>
//! operator = <64 hex digits>         signature = <64 hex digits of the operator> <hex>
//!                                    name = <host>
//!                                    names_signature = <64 hex digits of the operator> <hex>
//! ```
//!
//! This module treats the signed statement as opaque bytes.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use thiserror::Error;

/// The maximum size in bytes of the data that operators sign to approve joining nodes in advance.
const STATEMENT_MAX: usize = 4 * 1024;

/// The file that lists a cluster's operator keys.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct OperatorsFile {
    /// The number of operators that must sign.
    pub threshold: u16,
    /// The operators' Ed25519 public keys.
    pub operators: Vec<[u8; 32]>,
}

/// The file that holds a grant: the operators' signed advance approval for nodes to join the
/// cluster.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GrantFile {
    pub statement: Vec<u8>,
    /// Pairs of an operator's public key and their signature over `statement`.
    pub signatures: Vec<([u8; 32], Vec<u8>)>,
    /// Host names allowed in every member's certificate. They are signed separately, in
    /// `names_signatures`.
    pub names: BTreeSet<String>,
    pub names_signatures: Vec<([u8; 32], Vec<u8>)>,
}

/// A syntax error in the file of operator public keys, or in the file that approves joining nodes
/// in advance.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum AdmissionFileError {
    #[error("line {line}: {reason}")]
    Line { line: usize, reason: &'static str },
    #[error("{0} is missing")]
    Missing(&'static str),
}

impl OperatorsFile {
    /// Formats the operator keys and threshold as the text of an operators file.
    pub fn to_text(&self) -> String {
        let mut text = format!(
            "# The operators of a Strongroom cluster: whoever signs for as many as the threshold\n\
             # says admits members.\nthreshold = {}\n",
            self.threshold
        );
        for operator in &self.operators {
            let _ = writeln!(text, "operator = {}", hex::encode(operator));
        }
        text
    }

    /// Parses an operators file, which must have a threshold and at least one operator.
    pub fn parse(text: &str) -> Result<Self, AdmissionFileError> {
        let mut threshold = None;
        let mut operators = Vec::new();
        for (line, name, value) in lines(text)? {
            let line_error = |reason| AdmissionFileError::Line { line, reason };
            match name {
                "threshold" => {
                    let number = value.parse().ok().filter(|number| *number > 0);
                    threshold = Some(
                        number.ok_or(line_error("the threshold must be a number of at least 1"))?,
                    );
                }
                "operator" => operators.push(key(value).map_err(line_error)?),
                _ => return Err(line_error("`threshold = N` or `operator = KEY` is expected")),
            }
        }
        if operators.is_empty() {
            return Err(AdmissionFileError::Missing("a line `operator = KEY`"));
        }
        let threshold = threshold.ok_or(AdmissionFileError::Missing("the line `threshold = N`"))?;
        Ok(Self { threshold, operators })
    }
}

impl GrantFile {
    /// Serializes the operators' advance approval for joining nodes to its text file format.
    pub fn to_text(&self) -> String {
        let mut text = String::from(
            "# Signed by operators: whoever has the shared secret of the installation is admitted,\n\
             # within the bounds of the statement.\n",
        );
        let _ = writeln!(text, "statement = {}", hex::encode(&self.statement));
        for name in &self.names {
            let _ = writeln!(text, "name = {name}");
        }
        for (line, all) in
            [("signature", &self.signatures), ("names_signature", &self.names_signatures)]
        {
            for (operator, signature) in all {
                let _ =
                    writeln!(text, "{line} = {} {}", hex::encode(operator), hex::encode(signature));
            }
        }
        text
    }

    /// Parses a file with the operators' advance approval for joining nodes. Does not verify the
    /// signatures.
    pub fn parse(text: &str) -> Result<Self, AdmissionFileError> {
        let mut statement = None;
        let mut file = Self::default();
        for (line, name, value) in lines(text)? {
            let line_error = |reason| AdmissionFileError::Line { line, reason };
            match name {
                "statement" if value.len() <= 2 * STATEMENT_MAX => {
                    let bytes = hex::decode(value);
                    statement =
                        Some(bytes.map_err(|_| line_error("the statement is not hexadecimal"))?);
                }
                "statement" => return Err(line_error("the statement is too long")),
                "signature" => file.signatures.push(signature(value).map_err(line_error)?),
                "name" => file.names.extend([value.to_owned()]),
                "names_signature" => {
                    file.names_signatures.push(signature(value).map_err(line_error)?);
                }
                _ => return Err(line_error("`statement = ...` or `signature = ...` is expected")),
            }
        }
        let statement =
            statement.ok_or(AdmissionFileError::Missing("the line `statement = ...`"))?;
        Ok(Self { statement, ..file })
    }
}

/// Splits the text into `(line number, name, value)` entries, skipping blank lines and comments.
fn lines(text: &str) -> Result<Vec<(usize, &str, &str)>, AdmissionFileError> {
    (1..)
        .zip(text.lines().map(str::trim))
        .filter(|(_, text)| !text.is_empty() && !text.starts_with('#'))
        .map(|(line, text)| {
            let (name, value) = text
                .split_once('=')
                .ok_or(AdmissionFileError::Line { line, reason: "`name = value` is expected" })?;
            Ok((line, name.trim(), value.trim()))
        })
        .collect()
}

fn signature(text: &str) -> Result<([u8; 32], Vec<u8>), &'static str> {
    let (operator, signature) =
        text.split_once(' ').ok_or("`signature = KEY SIGNATURE` is expected")?;
    let mut bytes = [0; 64];
    hex::decode_to_slice(signature.trim(), &mut bytes)
        .map_err(|_| "a signature must have 128 hexadecimal digits")?;
    Ok((key(operator)?, bytes.to_vec()))
}

fn key(text: &str) -> Result<[u8; 32], &'static str> {
    let mut key = [0; 32];
    hex::decode_to_slice(text.trim(), &mut key)
        .map_err(|_| "an operator's public key must have 64 hexadecimal digits")?;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_round_trip_with_bom_and_crlf() {
        let operators = OperatorsFile { threshold: 2, operators: vec![[1; 32], [2; 32]] };
        let grant = GrantFile {
            statement: vec![7; 90],
            signatures: vec![([1; 32], vec![8; 64])],
            names: ["kms.example".into()].into(),
            names_signatures: vec![([1; 32], vec![9; 64])],
        };
        let edited = |text: String| format!("{}\r\n\r\n", text.replace('\n', "\r\n"));
        for text in [operators.to_text(), edited(operators.to_text())] {
            assert_eq!(OperatorsFile::parse(&text).as_ref(), Ok(&operators));
        }
        for text in [grant.to_text(), edited(grant.to_text())] {
            assert_eq!(GrantFile::parse(&text).as_ref(), Ok(&grant));
        }
    }

    #[test]
    fn errors_include_the_line_number() {
        let operator = hex::encode([1; 32]);
        for (text, reason) in [
            (String::new(), "a line `operator = KEY` is missing"),
            (format!("operator = {operator}"), "the line `threshold = N` is missing"),
            ("\nthreshold = 0".into(), "line 2: the threshold must be a number of at least 1"),
            (
                "operator = 12".into(),
                "line 1: an operator's public key must have 64 hexadecimal digits",
            ),
            ("-----BEGIN PRIVATE KEY-----".into(), "line 1: `name = value` is expected"),
        ] {
            assert_eq!(OperatorsFile::parse(&text).unwrap_err().to_string(), reason, "{text}");
        }
        for (text, reason) in [
            ("signature = aa", "line 1: `signature = KEY SIGNATURE` is expected"),
            ("statement = xy", "line 1: the statement is not hexadecimal"),
            ("# nothing", "the line `statement = ...` is missing"),
        ] {
            assert_eq!(GrantFile::parse(text).unwrap_err().to_string(), reason, "{text}");
        }
    }
}
