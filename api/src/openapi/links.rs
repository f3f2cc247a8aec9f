//! OpenAPI links, which say how the values of a response become parameters of other operations.

use model_types::Action;
use serde_json::{Map, Value, json};

use self::LinkSource::{Ciphertext, Field, Version};
use crate::routes::route::Route;

/// The values that a linked operation takes from a response.
#[derive(Clone, Copy, Debug)]
enum LinkSource {
    /// A response field, and the path parameter that receives its value.
    Field(&'static str, &'static str),
    /// The response's `name` and `primary_version` become the path parameters `name` and `version`.
    Version,
    /// The response's `ciphertext` goes into the body of the linked request. The OpenAPI link says
    /// this only in its description, because some client generators reject links that specify a
    /// request body.
    Ciphertext,
}

const NAME: LinkSource = Field("name", "name");
const ID: LinkSource = Field("id", "id");

#[rustfmt::skip]
const LINKS: &[(Action, LinkSource, &[Action])] = &[
    (Action::CreateKey, NAME, &[
        Action::ShowKey, Action::UpdateKey, Action::RotateKey, Action::Encrypt, Action::MakeDataKey,
        Action::ListVersions, Action::DisableKey, Action::ScheduleKeyDestruction,
    ]),
    (Action::LinkKey, NAME, &[Action::ShowKey, Action::ShowPublicKey, Action::Sign, Action::LinkVersion]),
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
    (Action::RegisterCertificate, ID, &[Action::RevokeClientCertificate]),
    (Action::CreateAccessKey, ID, &[Action::RevokeAccessKey]),
    (Action::CreateGrant, ID, &[Action::ShowGrant, Action::RetireGrant, Action::RevokeGrant]),
    (Action::PutAlias, Field("name", "alias"), &[Action::ShowAlias, Action::DeleteAlias]),
    (Action::CreateNamespace, Field("name", "ns"), &[
        Action::ShowNamespace, Action::UpdateNamespace, Action::FreezeNamespace, Action::DeleteNamespace,
    ]),
    (Action::FreezeNamespace, Field("name", "ns"), &[Action::ThawNamespace]),
];

/// Builds the OpenAPI links from a route's response to follow-up operations. Each target has the
/// same name suffix as the route: `put_policy_at_key` links to `show_policy_at_key`.
pub(super) fn for_route(route: &Route) -> Option<Value> {
    let (_, source, next) = LINKS.iter().find(|(from, ..)| *from == route.action)?;
    let suffix = route.name.strip_prefix(route.action.as_str())?;
    let links = next.iter().map(|next| format!("{next}{suffix}"));
    let links = links.map(|next| (next.clone(), link(route, *source, &next)));
    Some(links.collect::<Map<_, _>>().into())
}

fn link(route: &Route, source: LinkSource, next: &str) -> Value {
    match source {
        Field(field, parameter) => {
            let mut parameters = json!({parameter: format!("$response.body#/{field}")});
            // If this route's path names a key or a machine, pass that path parameter to the linked
            // operation too.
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
