//! Sends commands through the REST API and interprets the responses.

use client::{Client, Error, Place, Repeat, Request, Response};
use http::Method;
use serde_json::json;
use wire::{
    Bytes64, Ciphertext, Code, CreateKey, CreateToken, CreatedToken, Decrypt, Encrypt, Key,
    KeyState, Plaintext, TokenRole,
};

use super::acknowledged::Value;
use super::command::{Command, Credential, Grant, Reply};
use super::xks;
use crate::history::{Action, ObservedResponse, Outcome, Phase};

/// Long enough that the clock jumps of a run never destroy a key.
const DESTRUCTION_DELAY: &str = "365d";

/// Makes one attempt. `node` must be a client that is pinned to one node.
pub(super) async fn send(
    node: &Client,
    command: &Command,
    credential: &Credential,
    idempotency_key: Option<&str>,
) -> Reply {
    let mut receipt = None;
    let mut replayed = false;
    let exchange = async {
        let node = credential.apply_to(node)?;
        let repeat = idempotency_key.map_or(Repeat::Never, |key| Repeat::WithKey(key.to_owned()));
        let response = node.send(request(command, &repeat)?).await?;
        (receipt, replayed) = (response.head().leaf, response.head().replayed);
        // A new key version becomes primary only when it is backed up, so until then the rotation
        // is unfinished. Callers that retry, which send an idempotency key, ask again for its result.
        if idempotency_key.is_some() && is_rotation_awaiting_backup(command, &response) {
            return Ok(Reply { is_retryable: true, ..Outcome::Unknown.into() });
        }
        interpret(command, &response)
    };
    let reply = exchange.await.unwrap_or_else(|error| classify_error(command.action(), &error));
    Reply { receipt, replayed, ..reply }
}

/// Creates a token that never expires. The request has no idempotency key, because a replayed
/// response would not include the secret.
pub(super) async fn create_token(
    client: &Client,
    name: &str,
    roles: &[TokenRole],
) -> Option<CreatedToken> {
    let body =
        CreateToken { name: name.to_owned(), roles: roles.to_vec(), ..CreateToken::default() };
    let request = Request::new(Method::POST, "/v1/tokens", Repeat::Freely).json(&body).ok()?;
    client.send(request).await.ok()?.json().ok()
}

/// Finds the role binding of a token that was created with one role.
pub(super) async fn find_binding(client: &Client, token_id: &str) -> Option<Grant> {
    let subject = format!("token:{token_id}");
    let binding = client.bindings(&Place::Namespace, Some(&subject), None).await.ok()?.pop()?;
    Some(Grant::Binding { id: binding.id })
}

fn request(command: &Command, repeat: &Repeat) -> Result<Request, Error> {
    let key = command.key();
    let new = |method, path: &str| Request::new(method, path, repeat.clone());
    let post = |operation: &str| new(Method::POST, &format!("/v1/keys/{key}/{operation}"));
    let change = |operation: &str| post(operation).json(&json!({}));
    let aad = command.aad();
    let is_raw = command.is_on_external_key();
    match command {
        Command::Encrypt { seed, len, .. } if is_raw => {
            let plaintext = Bytes64(Value::plaintext(*seed, *len));
            post("raw-encrypt").json(&json!({"mode": "gcm", "plaintext": plaintext, "aad": aad}))
        }
        Command::Decrypt(value) if is_raw => {
            post("raw-decrypt").json(&xks::raw_decryption(value, aad))
        }
        Command::Encrypt { seed, len, .. } => {
            let plaintext = Value::plaintext(*seed, *len).into();
            post("encrypt").json(&Encrypt { plaintext, aad, ..Encrypt::default() })
        }
        Command::Decrypt(value) => {
            let ciphertext = value.ciphertext.clone().into();
            post("decrypt").json(&Decrypt { ciphertext, aad, ..Decrypt::default() })
        }
        Command::Revoke(principal) => Ok(match &principal.grant {
            Grant::Token { id } => new(Method::DELETE, &format!("/v1/tokens/{id}")),
            Grant::Binding { id } => new(Method::DELETE, &format!("/v1/bindings/{id}")),
        }),
        Command::Manage { action, .. } => match action {
            Action::Create if is_raw => new(Method::POST, "/v1/keys")
                .json(&json!({"name": key, "algorithm": "aes-256-raw"})),
            Action::Create => new(Method::POST, "/v1/keys")
                .json(&CreateKey { name: key.to_owned(), ..CreateKey::default() }),
            Action::Describe => Ok(Request::get(format!("/v1/keys/{key}"))),
            Action::Rotate => change("rotate"),
            Action::Enable => change("enable"),
            Action::Disable => change("disable"),
            Action::ScheduleDestruction => {
                post("schedule-destruction").json(&json!({ "after": DESTRUCTION_DELAY }))
            }
            Action::CancelDestruction => change("cancel-destruction"),
            Action::EnableVersion(version) => change(&format!("versions/{version}/enable")),
            Action::DisableVersion(version) => change(&format!("versions/{version}/disable")),
            Action::Encrypt | Action::Decrypt(_) | Action::RevokeToken | Action::RevokeBinding => {
                unreachable!("{action} has a command of its own")
            }
        },
    }
}

fn is_rotation_awaiting_backup(command: &Command, response: &Response) -> bool {
    command.action() == Action::Rotate
        && response.json().is_ok_and(|key: Key| key.backed_up == Some(false))
}

fn interpret(command: &Command, response: &Response) -> Result<Reply, Error> {
    let mut value = None;
    let observed = match command {
        Command::Encrypt { key, seed, len } => {
            let (ciphertext, version) = if command.is_on_external_key() {
                response
                    .json()
                    .map(|raw: wire::RawCiphertext| (xks::from_raw(&raw), raw.version))?
            } else {
                response.json().map(|made: Ciphertext| (made.ciphertext.0, made.version))?
            };
            value = Some(Value { key: key.clone(), version, ciphertext, seed: *seed, len: *len });
            ObservedResponse::Used { version }
        }
        Command::Decrypt(Value { seed, len, .. }) => {
            let decrypted: Plaintext = response.json()?;
            if decrypted.plaintext.expose(|bytes| bytes == Value::plaintext(*seed, *len)) {
                ObservedResponse::Used { version: decrypted.version }
            } else {
                ObservedResponse::Wrong("the plaintext differs from the original".into())
            }
        }
        Command::Revoke(_) => response.json().map(|()| ObservedResponse::Done)?,
        Command::Manage {
            action: Action::EnableVersion(_) | Action::DisableVersion(_), ..
        } => response.json().map(|_: wire::Version| ObservedResponse::Done)?,
        Command::Manage { .. } => observed_key(&response.json()?),
    };
    Ok(Reply { value, ..Outcome::Ok(observed).into() })
}

pub(super) fn classify_error(action: Action, error: &Error) -> Reply {
    let (outcome, is_retryable) = match error {
        Error::Problem(problem) if problem.code == Code::OutcomeUnknown => (Outcome::Unknown, true),
        // An internal error can occur after the change was committed.
        Error::Problem(_) if !error.is_definite() && !action.is_read() => (Outcome::Unknown, false),
        Error::Problem(problem) => {
            (Outcome::Refused(problem.code.as_str().into()), problem.code.is_retryable())
        }
        Error::Unreachable { maybe_done: true, .. } => (Outcome::Unknown, true),
        Error::Unreachable { .. } => (Outcome::Refused("unreachable".into()), true),
        Error::Protocol { .. } => (Outcome::Ok(ObservedResponse::Wrong(error.to_string())), false),
        Error::Local(_) => (Outcome::Refused("client_error".into()), false),
    };
    Reply { is_retryable, ..outcome.into() }
}

fn observed_key(key: &Key) -> ObservedResponse {
    let phase = match key.state {
        KeyState::Enabled => Phase::Enabled,
        KeyState::Disabled => Phase::Disabled,
        KeyState::DestructionScheduled => Phase::DestructionScheduled,
        KeyState::Destroyed => Phase::Destroyed,
        KeyState::PendingImport
        | KeyState::PreActive
        | KeyState::Suspended
        | KeyState::Deactivated
        | KeyState::Compromised
        | KeyState::Unknown => {
            return ObservedResponse::Wrong(format!("the state of key {}", key.name));
        }
    };
    ObservedResponse::Key { phase, primary: key.primary_version }
}
