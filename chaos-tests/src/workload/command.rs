//! Requests and replies in a form that does not depend on the protocol that carries them.

use std::sync::Arc;

use client::Client;
use serde_json::{Value as Json, json};
use wire::{Bytes64, Code};

use super::acknowledged::Value;
use super::xks::{self, XksKey};
use crate::history::{Action, ObservedResponse, Outcome};

/// The start of the message with which the other protocols report `not_backed_up`.
pub(super) const NOT_BACKED_UP: &str = "the key material is not backed up yet";

/// Returns the native code for the message of AWS's `DependencyTimeoutException`.
pub(super) fn dependency_timeout(message: &Json) -> Code {
    let is_not_backed_up = message.as_str().is_some_and(|text| text.starts_with(NOT_BACKED_UP));
    if is_not_backed_up { Code::NotBackedUp } else { Code::NoLeader }
}

/// An action with the data needed to send it.
#[derive(Clone, Debug)]
pub(super) enum Command {
    /// Creates, describes or changes a key.
    Manage {
        key: String,
        action: Action,
    },
    /// Encrypts `len` bytes generated from `seed`.
    Encrypt {
        key: String,
        seed: u64,
        len: usize,
    },
    Decrypt(Value),
    Revoke(Arc<Principal>),
}

/// A short-lived identity that may use keys until the workload revokes its access.
#[derive(Debug)]
pub(super) struct Principal {
    pub name: String,
    pub token: String,
    pub grant: Grant,
    /// An XKS access key that authenticates as the token's principal. Revoking the token revokes it
    /// too.
    pub xks: Option<XksKey>,
}

/// The object whose deletion ends a principal's access.
#[derive(Debug)]
pub(super) enum Grant {
    Token { id: String },
    Binding { id: String },
}

/// The credential with which a command is sent.
#[derive(Clone, Debug, Default)]
pub(super) enum Credential {
    /// The token that the cluster was started with.
    #[default]
    Initial,
    /// Another administrator's token, which is never revoked.
    Administrator(String),
    /// An access key for external keys. The native API gets the initial token instead.
    Xks(Arc<XksKey>),
    Principal(Arc<Principal>),
}

/// The result of sending a command.
#[derive(Debug)]
pub(super) struct Reply {
    pub outcome: Outcome,
    pub receipt: Option<u64>,
    /// Whether the response repeats the result of an earlier attempt.
    pub replayed: bool,
    /// The ciphertext of a successful encrypt.
    pub value: Option<Value>,
    /// Whether a real client would send the command again.
    pub is_retryable: bool,
}

impl Credential {
    /// Returns `client` with this credential.
    pub(super) fn apply_to(&self, client: &Client) -> Result<Client, client::Error> {
        match self {
            Self::Initial | Self::Xks(_) => Ok(client.clone()),
            Self::Administrator(token) => client.with_token(token),
            Self::Principal(principal) => client.with_token(&principal.token),
        }
    }

    pub(super) fn xks_key(&self) -> Option<&XksKey> {
        match self {
            Self::Xks(key) => Some(key),
            Self::Principal(principal) => principal.xks.as_ref(),
            Self::Initial | Self::Administrator(_) => None,
        }
    }
}

impl Command {
    /// The associated data of the key's values, in the form of an AWS encryption context.
    pub(super) fn aad(&self) -> Bytes64 {
        serde_json::json!({"key": self.key()}).to_string().into_bytes().into()
    }

    pub(super) fn is_on_external_key(&self) -> bool {
        self.key().starts_with(xks::KEY_PREFIX)
    }

    pub(super) fn manage(key: &str, action: Action) -> Self {
        Self::Manage { key: key.to_owned(), action }
    }

    pub(super) fn action(&self) -> Action {
        match self {
            Self::Manage { action, .. } => *action,
            Self::Encrypt { .. } => Action::Encrypt,
            Self::Decrypt(value) => Action::Decrypt(value.version),
            Self::Revoke(principal) => match principal.grant {
                Grant::Token { .. } => Action::RevokeToken,
                Grant::Binding { .. } => Action::RevokeBinding,
            },
        }
    }

    pub(super) fn key(&self) -> &str {
        match self {
            Self::Manage { key, .. }
            | Self::Encrypt { key, .. }
            | Self::Decrypt(Value { key, .. }) => key,
            Self::Revoke(_) => "",
        }
    }
}

impl Reply {
    /// Interprets a successful response of another protocol than the native one, given its key version with
    /// its ciphertext, and its plaintext field. `api` names the API if the response is wrong.
    pub(super) fn from_success(
        api: &str,
        command: &Command,
        encrypted: Option<(u32, Vec<u8>)>,
        plaintext: &Json,
    ) -> Self {
        match (command, encrypted) {
            (Command::Encrypt { key, seed, len }, Some((version, ciphertext))) => {
                let value =
                    Some(Value { key: key.clone(), version, ciphertext, seed: *seed, len: *len });
                Self { value, ..Outcome::Ok(ObservedResponse::Used { version }).into() }
            }
            (Command::Decrypt(value), _)
                if *plaintext == json!(Bytes64(Value::plaintext(value.seed, value.len))) =>
            {
                Outcome::Ok(ObservedResponse::Used { version: value.version }).into()
            }
            _ => Outcome::Ok(ObservedResponse::Wrong(format!("{api} returned other data"))).into(),
        }
    }

    /// A rejection that another protocol reported, translated to the native `code`.
    pub(super) fn from_rejection(code: Code, receipt: Option<u64>) -> Self {
        Self {
            receipt,
            is_retryable: code.is_retryable(),
            ..Outcome::Refused(code.as_str().into()).into()
        }
    }
}

impl From<Outcome> for Reply {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, receipt: None, replayed: false, value: None, is_retryable: false }
    }
}
