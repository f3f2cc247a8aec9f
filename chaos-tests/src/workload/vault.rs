//! Sends encryptions and decryptions through Vault's API. They share one history with the native ones.

use client::{Client, Request, Response};
use serde_json::{Value as Json, json};
use wire::{Bytes64, Code, VaultText};

use super::acknowledged::Value;
use super::command::{Command, Credential, NOT_BACKED_UP, Reply};
use super::rest::classify_error;
use crate::history::{ObservedResponse, Outcome};

/// The native code for the start of each error text. The first match counts.
const CODES: [(&str, Code); 10] = [
    ("key \"", Code::WrongState),
    ("version ", Code::WrongState),
    // The workload's keys exist, so their destruction must be scheduled.
    ("encryption key not found", Code::WrongState),
    ("cipher: ", Code::CryptographicFailure),
    ("invalid ciphertext", Code::CryptographicFailure),
    ("the cluster has no leader", Code::NoLeader),
    ("no healthy HSM", Code::HsmUnavailable),
    ("the disk is nearly full", Code::StorageFull),
    ("this node is shutting down", Code::ShuttingDown),
    (NOT_BACKED_UP, Code::NotBackedUp),
];

/// Returns the path and the body of a command, if Vault's API is used for it.
pub(super) fn request(command: &Command) -> Option<(String, Json)> {
    let key = command.key();
    let aad = command.aad();
    match command {
        // With this `type`, encrypting does not create a missing key.
        Command::Encrypt { seed, len, .. } => Some((
            format!("/v1/transit/encrypt/{key}"),
            json!({"plaintext": Bytes64(Value::plaintext(*seed, *len)), "associated_data": aad, "type": "hmac"}),
        )),
        Command::Decrypt(Value { version, ciphertext, .. }) => Some((
            format!("/v1/transit/decrypt/{key}"),
            json!({"ciphertext": format!("vault:v{version}:{}", Bytes64(ciphertext.clone())), "associated_data": aad}),
        )),
        Command::Manage { .. } | Command::Revoke(_) => None,
    }
}

/// Makes one attempt. `node` must be a client that is pinned to one node's Vault listener.
pub(super) async fn send(
    node: &Client,
    (path, body): (String, Json),
    command: &Command,
    credential: &Credential,
) -> Reply {
    let exchange =
        async { credential.apply_to(node)?.send(Request::usage(path).json(&body)?).await };
    match exchange.await {
        Ok(response) => interpret(command, &response),
        Err(error) => classify_error(command.action(), &error),
    }
}

fn interpret(command: &Command, response: &Response) -> Reply {
    let body: Json = serde_json::from_slice(&response.body).unwrap_or_default();
    let receipt = response.head().leaf;
    let text = body["errors"][0].as_str().unwrap_or_default();
    let code = match response.status.as_u16() {
        200 => return Reply { receipt, ..success(command, &body["data"]) },
        504 => return Reply { is_retryable: true, ..Outcome::Unknown.into() },
        400 if text.starts_with("unknown key type") => {
            return Outcome::Refused(Code::NotFound.as_str().into()).into();
        }
        // Only an authenticated caller's request is audited.
        403 if receipt.is_some() => Code::Forbidden,
        403 => Code::Unauthenticated,
        429 => Code::RateLimited,
        500 => Code::Internal,
        status => match CODES.iter().find(|(start, _)| text.starts_with(start)) {
            Some((_, code)) => *code,
            None if status == 503 => Code::AuditDegraded,
            None => return Outcome::Ok(ObservedResponse::Wrong(format!("{status} {text}"))).into(),
        },
    };
    Reply::from_rejection(code, receipt)
}

fn success(command: &Command, data: &Json) -> Reply {
    let encrypted = data["ciphertext"].as_str().and_then(|it| VaultText::decode(it.as_bytes()));
    Reply::from_success("Vault's API", command, encrypted, &data["plaintext"])
}
