//! Sends encryptions and decryptions through the AWS KMS API. They share one history with the native ones.

use client::Response;
use crypto::Header;
use serde_json::{Value as Json, json};
use wire::{Bytes64, Code};

use super::acknowledged::Value;
use super::command::{Command, Reply, dependency_timeout};
use super::rest::classify_error;
use crate::aws::AwsCaller;
use crate::history::{ObservedResponse, Outcome};

/// The sizes of plaintexts that AWS accepts.
const SIZES: std::ops::RangeInclusive<usize> = 1..=4096;

/// Makes one attempt. Returns `None` if the command must use the native API instead.
pub(super) async fn send(caller: &AwsCaller, command: &Command) -> Option<Reply> {
    let (operation, mut body) = match command {
        Command::Encrypt { seed, len, .. } if SIZES.contains(len) => {
            ("Encrypt", json!({"Plaintext": Bytes64(Value::plaintext(*seed, *len))}))
        }
        Command::Decrypt(value) if SIZES.contains(&value.len) => {
            ("Decrypt", json!({"CiphertextBlob": Bytes64(value.ciphertext.clone())}))
        }
        Command::Encrypt { .. }
        | Command::Decrypt(_)
        | Command::Manage { .. }
        | Command::Revoke(_) => return None,
    };
    body["KeyId"] = format!("alias/{}", command.key()).into();
    body["EncryptionContext"] = json!({"key": command.key()});
    match caller.send(operation, &body).await {
        Ok(response) => interpret(command, &response),
        Err(error) => Some(classify_error(command.action(), &error)),
    }
}

fn interpret(command: &Command, response: &Response) -> Option<Reply> {
    let body: Json = serde_json::from_slice(&response.body).unwrap_or_default();
    let receipt = response.head().leaf;
    let code = match body["__type"].as_str() {
        None => return Some(Reply { receipt, ..success(command, &body) }),
        // A shifted clock makes signatures invalid, and a recovery revokes the access key.
        Some("InvalidSignatureException" | "UnrecognizedClientException") => return None,
        Some("KMSInternalException") => {
            return Some(Reply { is_retryable: true, ..Outcome::Unknown.into() });
        }
        // AWS has no destroyed keys, and the workload's keys exist.
        Some("DisabledException" | "KMSInvalidStateException" | "NotFoundException") => {
            Code::WrongState
        }
        Some("InvalidCiphertextException" | "IncorrectKeyException") => Code::CryptographicFailure,
        Some("AccessDeniedException") => Code::Forbidden,
        Some("ThrottlingException") => Code::RateLimited,
        Some("DependencyTimeoutException") => dependency_timeout(&body["message"]),
        Some("KeyUnavailableException") => Code::HsmUnavailable,
        Some(other) => return Some(Outcome::Ok(ObservedResponse::Wrong(other.into())).into()),
    };
    Some(Reply::from_rejection(code, receipt))
}

fn success(command: &Command, body: &Json) -> Reply {
    let encrypted = serde_json::from_value(body["CiphertextBlob"].clone())
        .ok()
        .and_then(|Bytes64(bytes)| Some((Header::parse(&bytes).ok()?.version, bytes)));
    Reply::from_success("the AWS KMS API", command, encrypted, &body["Plaintext"])
}
