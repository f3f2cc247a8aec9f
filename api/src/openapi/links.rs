//! What an answer is good for next: its values as parameters of other operations.

use model_types::Action;
use serde_json::{Map, Value, json};

use self::Takes::{Ciphertext, Field, Version};
use crate::routes::route::Route;

/// What the next operation takes from an answer.
#[derive(Clone, Copy, Debug)]
enum Takes {
    /// A field, as this parameter of its path.
    Field(&'static str, &'static str),
    /// `name` and `primary_version`, as the name and the version in its path.
    Version,
    /// `ciphertext`, in its body, and the name of the same key in its path. The parsers of some generators
    /// refuse a body in a link, so that is said in words.
    Ciphertext,
}

const NAME: Takes = Field("name", "name");
const ID: Takes = Field("id", "id");

#[rustfmt::skip]
const LINKS: &[(Action, Takes, &[Action])] = &[
    (Action::CreateKey, NAME, &[
        Action::ShowKey, Action::UpdateKey, Action::RotateKey, Action::Encrypt, Action::MakeDataKey,
        Action::ListVersions, Action::DisableKey, Action::ScheduleKeyDestruction,
    ]),
    (Action::RotateKey, Version, &[Action::DisableVersion, Action::ScheduleVersionDestruction]),
    (Action::DisableKey, NAME, &[Action::EnableKey]),
    (Action::ScheduleKeyDestruction, NAME, &[Action::CancelKeyDestruction]),
    (Action::CancelKeyDestruction, NAME, &[Action::EnableKey]),
    (Action::Encrypt, Ciphertext, &[Action::Decrypt, Action::Reencrypt]),
    (Action::MakeDataKey, Ciphertext, &[Action::Decrypt]),
    (Action::CreateSink, ID, &[Action::ShowSink, Action::UpdateSink, Action::DeleteSink]),
    (Action::CreateToken, ID, &[Action::RenewToken, Action::RevokeToken]),
    (Action::CreateJoinToken, ID, &[Action::RevokeJoinToken]),
    (Action::CreateBinding, ID, &[Action::DeleteBinding]),
    (Action::PutPolicy, Field("id", "policy"), &[Action::ShowPolicy, Action::DeletePolicy]),
    (Action::PutIssuer, Field("name", "issuer"), &[Action::ShowIssuer, Action::CheckIssuer, Action::RefreshIssuer, Action::DeleteIssuer]),
    (Action::CreateMachine, Field("name", "machine"), &[
        Action::ShowMachine, Action::CreateMachineSecret, Action::RevokeMachine,
    ]),
    (Action::CreateMachineSecret, ID, &[Action::RevokeMachineSecret]),
    (Action::CreateNamespace, Field("name", "ns"), &[
        Action::ShowNamespace, Action::UpdateNamespace, Action::FreezeNamespace, Action::DeleteNamespace,
    ]),
    (Action::FreezeNamespace, Field("name", "ns"), &[Action::ThawNamespace]),
];

/// The links of the answer of a route. They stay in its scope: from `put_policy_at_key` to `show_policy_at_key`.
pub(super) fn of(route: &Route) -> Option<Value> {
    let (_, takes, next) = LINKS.iter().find(|(from, ..)| *from == route.action)?;
    let ending = route.name.strip_prefix(route.action.as_str())?;
    let links = next.iter().map(|next| format!("{next}{ending}"));
    let links = links.map(|next| (next.clone(), link(route, *takes, &next)));
    Some(links.collect::<Map<_, _>>().into())
}

fn link(route: &Route, takes: Takes, next: &str) -> Value {
    match takes {
        Field(field, parameter) => {
            let mut parameters = json!({parameter: format!("$response.body#/{field}")});
            // What the answer is a part of.
            for owner in ["name", "machine"] {
                if owner != parameter && route.path.contains(&format!("{{{owner}}}")) {
                    parameters[owner] = json!(format!("$request.path.{owner}"));
                }
            }
            json!({"operationId": next, "parameters": parameters})
        }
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
