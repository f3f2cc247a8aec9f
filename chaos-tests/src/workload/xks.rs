//! Uses some of the workload's keys as AWS's external key store does.
//!
//! These are raw AES keys. A command that cannot go through the XKS API uses the native raw routes, so
//! both share one history, and the native API decrypts what XKS has encrypted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use client::Response;
use serde_json::{Value as Json, json};
use wire::{Bytes64, Code};

use super::acknowledged::Value;
use super::command::{Command, Reply, dependency_timeout};
use super::rest::classify_error;
use crate::aws::{AwsCaller, Credentials, xks_request};
use crate::history::{ObservedResponse, Outcome};

/// The names of external keys start with this.
pub(super) const KEY_PREFIX: &str = "xks-";
const PLAINTEXT_MAX: usize = 4_300;
/// A value's ciphertext is its metadata, its IV, and the output of AES-GCM. If the native API made it,
/// the metadata is all zeros.
const METADATA_BYTES: usize = 5;
const IV_BYTES: usize = 12;
const TAG_BYTES: usize = 16;

/// An access key for the XKS API.
#[derive(Debug)]
pub(super) struct XksKey {
    pub credentials: Credentials,
    pub was_rejected: AtomicBool,
    /// The successful operations of all access keys.
    pub successes: Arc<AtomicU64>,
}

/// Makes one attempt. Returns `None` if the command must use the native API instead.
pub(super) async fn send(caller: &AwsCaller, key: &XksKey, command: &Command) -> Option<Reply> {
    let (operation, mut body) = match command {
        Command::Encrypt { seed, len, .. } if *len <= PLAINTEXT_MAX => {
            let plaintext = Bytes64(Value::plaintext(*seed, *len));
            (
                "encrypt",
                json!({"plaintext": plaintext, "ciphertextDataIntegrityValueAlgorithm": "SHA_256"}),
            )
        }
        Command::Decrypt(value) if value.ciphertext[0] != 0 => {
            let [metadata, iv, output] = split(value);
            let (data, tag) = output.split_at(output.len() - TAG_BYTES);
            let body = json!({
                "ciphertextMetadata": base64(metadata),
                "initializationVector": base64(iv),
                "ciphertext": base64(data),
                "authenticationTag": base64(tag),
            });
            ("decrypt", body)
        }
        Command::Encrypt { .. }
        | Command::Decrypt(_)
        | Command::Manage { .. }
        | Command::Revoke(_) => {
            return None;
        }
    };
    body["additionalAuthenticatedData"] = json!(command.aad());
    match caller.send_xks(&key.credentials, xks_request(command.key(), operation, body)).await {
        Ok(response) => interpret(key, command, &response),
        Err(error) => Some(classify_error(command.action(), &error)),
    }
}

fn interpret(key: &XksKey, command: &Command, response: &Response) -> Option<Reply> {
    let body: Json = serde_json::from_slice(&response.body).unwrap_or_default();
    let receipt = response.head().leaf;
    let code = match body["errorName"].as_str() {
        None => {
            key.successes.fetch_add(1, Relaxed);
            let reply = Reply::from_success("XKS", command, ciphertext(&body), &body["plaintext"]);
            return Some(Reply { receipt, ..reply });
        }
        // A shifted clock makes signatures invalid, and a recovery revokes the access key. If the
        // workload has revoked it, the native API must deny the command too.
        Some("AuthenticationFailedException") => {
            key.was_rejected.store(true, Relaxed);
            return None;
        }
        Some("InternalException") => {
            return Some(Reply { is_retryable: true, ..Outcome::Unknown.into() });
        }
        Some("InvalidStateException") => Code::WrongState,
        Some("InvalidCiphertextException") => Code::CryptographicFailure,
        Some("KeyNotFoundException") => Code::NotFound,
        Some("AccessDeniedException") => Code::Forbidden,
        Some("ThrottlingException") => Code::RateLimited,
        Some("DependencyTimeoutException") => dependency_timeout(&body["errorMessage"]),
        Some(other) => return Some(Outcome::Ok(ObservedResponse::Wrong(other.into())).into()),
    };
    Some(Reply::from_rejection(code, receipt))
}

/// The key version and the ciphertext in the response to an encryption.
fn ciphertext(body: &Json) -> Option<(u32, Vec<u8>)> {
    let mut bytes = Vec::new();
    for field in ["ciphertextMetadata", "initializationVector", "ciphertext", "authenticationTag"] {
        bytes.extend(serde_json::from_value::<Bytes64>(body[field].clone()).ok()?.0);
    }
    Some((u32::from_be_bytes(bytes.get(1..METADATA_BYTES)?.try_into().ok()?), bytes))
}

/// The body of a `raw-decrypt` request for a value of an external key.
pub(super) fn raw_decryption(value: &Value, Bytes64(mut aad): Bytes64) -> Json {
    let [metadata, iv, output] = split(value);
    if metadata[0] != 0 {
        let length = u16::try_from(aad.len()).expect("the AAD is short");
        let metadata_length = u8::try_from(metadata.len()).expect("the metadata is short");
        aad = [&length.to_be_bytes()[..], &aad, &[metadata_length], metadata].concat();
    }
    json!({
        "mode": "gcm",
        "iv": base64(iv),
        "ciphertext": base64(output),
        "aad": Bytes64(aad),
        "version": value.version,
    })
}

/// A value's ciphertext, from the response to `raw-encrypt`.
pub(super) fn from_raw(raw: &wire::RawCiphertext) -> Vec<u8> {
    [&[0; METADATA_BYTES][..], &raw.iv.0, &raw.ciphertext.0].concat()
}

fn split(value: &Value) -> [&[u8]; 3] {
    let (metadata, rest) = value.ciphertext.split_at(METADATA_BYTES);
    let (iv, output) = rest.split_at(IV_BYTES);
    [metadata, iv, output]
}

fn base64(bytes: &[u8]) -> Bytes64 {
    Bytes64(bytes.to_vec())
}
