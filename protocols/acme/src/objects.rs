//! Renders ACME's objects (RFC 8555, section 7.1).

use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, LOCATION};
use axum::response::{IntoResponse, Response};
use gateway::{AcmeObject, AcmeResource};
use model::AcmeOrder;
use model_types::MachineId;
use serde_json::{Value, json};

use crate::problem::Problem;

/// Builds URLs with the host that the client has used, so that they work behind a load balancer.
#[derive(Clone, Copy)]
pub(crate) struct Urls<'a> {
    pub(crate) host: &'a str,
    pub(crate) binding: MachineId,
}

impl Urls<'_> {
    pub(crate) fn of(self, resource: AcmeResource) -> String {
        format!("https://{}/acme/{}/{resource}", self.host, self.binding)
    }
}

pub(crate) fn directory(urls: Urls<'_>) -> Response {
    json_response(&json!({
        "newNonce": urls.of(AcmeResource::NewNonce),
        "newAccount": urls.of(AcmeResource::NewAccount),
        "newOrder": urls.of(AcmeResource::NewOrder),
        "revokeCert": urls.of(AcmeResource::RevokeCertificate),
        "keyChange": urls.of(AcmeResource::KeyChange),
        "meta": {"externalAccountRequired": true},
    }))
}

pub(crate) fn render(
    urls: Urls<'_>,
    requested: AcmeResource,
    object: AcmeObject,
) -> Result<Response, Problem> {
    let located = |is_new, resource, body| {
        let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
        (status, [(LOCATION, urls.of(resource))], json_response(&body)).into_response()
    };
    Ok(match (object, requested) {
        (AcmeObject::Account { is_new, is_deactivated }, _) => {
            let status = if is_deactivated { "deactivated" } else { "valid" };
            let account = json!({"status": status, "orders": urls.of(AcmeResource::Orders)});
            located(is_new, AcmeResource::Account, account)
        }
        (AcmeObject::Orders(ids), _) => {
            let orders: Vec<_> =
                ids.into_iter().map(|id| urls.of(AcmeResource::Order(id))).collect();
            json_response(&json!({"orders": orders}))
        }
        (AcmeObject::Order(order), AcmeResource::Authorization(_, position)) => {
            json_response(&authorization(&order, position).ok_or_else(Problem::not_found)?)
        }
        (AcmeObject::Order(order), _) => located(
            requested == AcmeResource::NewOrder,
            AcmeResource::Order(order.id),
            order_json(urls, &order),
        ),
        (AcmeObject::Certificate(chain), _) => {
            ([(CONTENT_TYPE, "application/pem-certificate-chain")], chain).into_response()
        }
        (AcmeObject::Revoked, _) => StatusCode::OK.into_response(),
    })
}

fn order_json(urls: Urls<'_>, order: &AcmeOrder) -> Value {
    let identifiers: Vec<_> =
        order.dns_names.iter().map(|name| json!({"type": "dns", "value": name})).collect();
    let authorization = |position| urls.of(AcmeResource::Authorization(order.id, position));
    let mut object = json!({
        "status": if order.certificate.is_some() { "valid" } else { "ready" },
        "expires": values::Time(order.expires_at.0),
        "authorizations": (0..identifiers.len()).map(authorization).collect::<Vec<_>>(),
        "identifiers": identifiers,
        "finalize": urls.of(AcmeResource::Finalize(order.id)),
    });
    if order.certificate.is_some() {
        object["certificate"] = urls.of(AcmeResource::Certificate(order.id)).into();
    }
    object
}

/// The binding has authorized the name, so there is no challenge.
fn authorization(order: &AcmeOrder, position: usize) -> Option<Value> {
    let name = order.dns_names.get(position)?;
    let parent = name.strip_prefix("*.");
    let mut object = json!({
        "status": "valid",
        "expires": values::Time(order.expires_at.0),
        "identifier": {"type": "dns", "value": parent.unwrap_or(name)},
        "challenges": [],
    });
    if parent.is_some() {
        object["wildcard"] = true.into();
    }
    Some(object)
}

fn json_response(body: &Value) -> Response {
    ([(CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}
