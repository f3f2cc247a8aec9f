//! Asks the server to encrypt new objects, which some bucket policies demand of every upload.

use std::str::FromStr;

use crate::error::DestinationError;

/// How the server encrypts new objects, in addition to the encryption of the backups themselves.
#[derive(Clone, Debug, PartialEq)]
pub struct ServerSideEncryption {
    pub algorithm: EncryptionAlgorithm,
    /// Only for an algorithm that [uses KMS](EncryptionAlgorithm::uses_kms).
    pub kms_key: Option<KmsKeyId>,
}

impl ServerSideEncryption {
    /// S3 takes these only with the request that starts an object, and not with its parts.
    pub(super) fn headers(&self) -> Vec<(&'static str, &str)> {
        let mut headers = vec![("x-amz-server-side-encryption", self.algorithm.0)];
        if let Some(key) = &self.kms_key {
            headers.push(("x-amz-server-side-encryption-aws-kms-key-id", &key.0));
        }
        headers
    }
}

/// A value of the header `x-amz-server-side-encryption`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct EncryptionAlgorithm(&'static str);

impl EncryptionAlgorithm {
    /// Whether the server encrypts with a key in AWS KMS.
    pub fn uses_kms(self) -> bool {
        self.0.starts_with("aws:kms")
    }
}

impl FromStr for EncryptionAlgorithm {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let known = ["AES256", "aws:kms", "aws:kms:dsse"].into_iter().find(|name| *name == text);
        known.map(Self).ok_or(DestinationError::EncryptionAlgorithm)
    }
}

/// The ARN, ID or alias of a key in AWS KMS.
#[derive(Clone, Debug, PartialEq)]
pub struct KmsKeyId(String);

impl FromStr for KmsKeyId {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let is_valid =
            (1..=2048).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then(|| Self(text.to_owned())).ok_or(DestinationError::KmsKeyId)
    }
}
