//! A private key that signs, in memory or in a token.

use std::sync::Arc;

use crypto::key::{Key, PendingSignature, PublicKey};
use crypto::x509::ToBeSigned;
use hsm::signing::{Call, CallError, ObjectName, Reply};
use model::KeyLink;
use model_types::Namespace;
use pipeline::Error;
use tokio::time::Instant;

use crate::SigningTokens;
use crate::members::TokenCall;
use crate::metrics::{SIGNATURES, WRONG_SIGNATURES};

/// A version of a linked key, for the duration of one request.
#[derive(Debug)]
pub struct LinkedKey {
    pub tokens: SigningTokens,
    pub namespace: Namespace,
    pub link: KeyLink,
    pub public: PublicKey,
    pub deadline: Instant,
}

impl LinkedKey {
    /// Returns a signature that the pending signature's public key has verified.
    pub async fn sign(&self, pending: &PendingSignature) -> Result<Vec<u8>, Error> {
        let KeyLink { token, object_id, object_label, .. } = &self.link;
        let object = ObjectName { id: object_id.clone(), label: Some(object_label.clone()) };
        let call =
            Call::Sign { object, spki: pending.public().spki(), input: pending.input().clone() };
        let call = TokenCall { token: token.clone(), namespace: self.namespace.clone(), call };
        let verify = |reply| {
            if let Reply::Signed(output) = reply
                && let Some(signature) = pending.finish(&output)
            {
                return Ok(Reply::Signed(signature));
            }
            WRONG_SIGNATURES.inc();
            tracing::error!(%token, object_label, "a signing token made a wrong signature");
            Err(CallError::Missing("its signature does not match the key's public key".into()))
        };
        let failure = match self.tokens.call(call, &verify, self.deadline).await {
            Ok((Reply::Signed(signature), is_relayed)) => {
                SIGNATURES.of(&[if is_relayed { "relayed" } else { "local" }]).inc();
                self.tokens.0.missing_keys.record(&self.link, None);
                return Ok(signature);
            }
            Ok(_) => return Err(Error::Internal("a token's reply is not a signature".into())),
            Err(failure) => failure,
        };
        SIGNATURES.of(&["failed"]).inc();
        if let Some(CallError::Missing(reason)) = &failure {
            self.tokens.0.missing_keys.record(&self.link, Some(reason));
        }
        let unconfigured =
            || Error::SigningTokenUnavailable(format!("no node has `[signing_tokens.{token}]`"));
        Err(failure.map_or_else(unconfigured, |error| token_error(token, &error)))
    }
}

pub(crate) fn token_error(token: &str, error: &CallError) -> Error {
    let message = format!("the signing token {token}: {error}");
    match error {
        CallError::Denied(_) => Error::ForbiddenBySetting(message),
        CallError::Refused(_) => Error::UnsupportedForKey(message),
        CallError::Missing(_) | CallError::Failed(_) | CallError::TokenFailed(_) => {
            Error::SigningTokenUnavailable(message)
        }
    }
}

/// A key that signs certificates, requests and revocation lists.
#[derive(Debug)]
pub enum SigningKey {
    InMemory(Arc<Key>),
    Linked(Box<LinkedKey>),
}

impl SigningKey {
    pub fn public(&self) -> Result<PublicKey, Error> {
        match self {
            Self::InMemory(key) => key.public().map_err(|error| Error::Internal(error.to_string())),
            Self::Linked(key) => Ok(key.public.clone()),
        }
    }

    pub async fn sign(&self, document: &ToBeSigned) -> Result<Vec<u8>, Error> {
        let internal = |error: crypto::CryptoError| Error::Internal(error.to_string());
        match self {
            Self::InMemory(key) => document.signature(key).map_err(internal),
            Self::Linked(key) => {
                let pending = document.prepare_signature(&key.public).map_err(internal)?;
                Box::pin(key.sign(&pending)).await
            }
        }
    }
}
