//! What an answer is good for next: its values as parameters of other operations.

use serde_json::{Map, Value, json};
use terms::Action;

use self::Takes::{Ciphertext, Id, Name, Version};

/// What the next operation takes from an answer.
#[derive(Clone, Copy, Debug)]
enum Takes {
    /// `name`, as the name in its path.
    Name,
    /// `id`, as the id in its path.
    Id,
    /// `name` and `primary_version`, as the name and the version in its path.
    Version,
    /// `ciphertext`, in its body, and the name of the same key in its path. The parsers of some generators
    /// refuse a body in a link, so that is said in words.
    Ciphertext,
}

#[rustfmt::skip]
const LINKS: &[(Action, Takes, &[Action])] = &[
    (Action::CreateKey, Name, &[
        Action::ShowKey, Action::UpdateKey, Action::RotateKey, Action::Encrypt, Action::MakeDataKey,
        Action::ListVersions, Action::DisableKey, Action::ScheduleKeyDestruction,
    ]),
    (Action::RotateKey, Version, &[Action::DisableVersion, Action::ScheduleVersionDestruction]),
    (Action::DisableKey, Name, &[Action::EnableKey]),
    (Action::ScheduleKeyDestruction, Name, &[Action::CancelKeyDestruction]),
    (Action::CancelKeyDestruction, Name, &[Action::EnableKey]),
    (Action::Encrypt, Ciphertext, &[Action::Decrypt, Action::Reencrypt]),
    (Action::MakeDataKey, Ciphertext, &[Action::Decrypt]),
    (Action::CreateSink, Id, &[Action::ShowSink, Action::UpdateSink, Action::DeleteSink]),
    (Action::CreateToken, Id, &[Action::RevokeToken]),
    (Action::CreateJoinToken, Id, &[Action::RevokeJoinToken]),
];

/// The links of the answer to an action.
pub(super) fn of(action: Action) -> Option<Value> {
    let (_, takes, next) = LINKS.iter().find(|(from, ..)| *from == action)?;
    let links = next.iter().map(|next| (next.to_string(), link(*takes, *next)));
    Some(links.collect::<Map<_, _>>().into())
}

fn link(takes: Takes, next: Action) -> Value {
    match takes {
        Name => json!({"operationId": next, "parameters": {"name": "$response.body#/name"}}),
        Id => json!({"operationId": next, "parameters": {"id": "$response.body#/id"}}),
        Version => json!({
            "operationId": next,
            "parameters": {
                "name": "$response.body#/name",
                "version": "$response.body#/primary_version",
            },
        }),
        Ciphertext => json!({
            "operationId": next,
            "description": "Send `ciphertext`, with the same `aad`.",
            "parameters": {"name": "$request.path.name"},
        }),
    }
}
