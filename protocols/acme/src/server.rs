//! Connects HTTP to the gateway.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, LINK};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use gateway::http::{AuthenticatedMarker, HttpBody};
use gateway::listener::ClientInfo;
use gateway::requests::{
    ChangeAcmeAccount, CreateAcmeOrder, FinalizeAcmeOrder, ReadAcme, RevokeThroughAcme,
};
use gateway::{
    AcmeObject, AcmeResource, AdmittedRequest, Credential, Gateway, GatewayError, IncomingRequest,
    Jws, Protocol, RequestError, ScreenedRequest, Services,
};
use model_types::{Action, MachineId};
use pipeline::Error;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::objects::{self, Urls};
use crate::problem::Problem;

/// Large enough for the largest allowed certificate request, which ACME encodes in base64 twice.
const BODY_MAX: usize = 128 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// No further attempt starts this close to a request's deadline.
const LAST_ATTEMPT: Duration = Duration::from_secs(2);

pub fn router(gateway: Gateway<Services>) -> Router {
    Router::new().route("/acme/{*rest}", any(serve)).with_state(gateway)
}

async fn serve(State(gateway): State<Gateway<Services>>, request: Request) -> Response {
    let started_at = Instant::now();
    let (mut head, body) = request.into_parts();
    let client = head.extensions.remove::<ClientInfo>().unwrap_or_default();
    let target = gateway::http::host(&head).zip(AcmeResource::parse(head.uri.path()));
    let Some((host, (binding, resource))) = target else {
        return Problem::not_found().into_response();
    };
    let urls = Urls { host: host.as_str(), binding };
    let mut response = match (resource, &head.method) {
        // These two also allow POST-as-GET (RFC 8555, section 6.3). They are public, so the signature
        // does not matter.
        (AcmeResource::Directory, &Method::GET | &Method::HEAD | &Method::POST) => {
            objects::directory(urls)
        }
        // RFC 8555, section 7.2: a nonce comes with status 200 for HEAD, and with 204 for GET.
        (AcmeResource::NewNonce, &Method::HEAD) => StatusCode::OK.into_response(),
        (AcmeResource::NewNonce, &Method::GET | &Method::POST) => {
            StatusCode::NO_CONTENT.into_response()
        }
        (AcmeResource::RenewalInfo, &Method::GET | &Method::HEAD) => {
            let identifier = head.uri.path().rsplit('/').next().unwrap_or_default();
            let window = gateway.dispatcher().renewal_window(binding, identifier).await;
            window.map_or_else(|error| Problem::from(error).into_response(), objects::renewal_info)
        }
        (AcmeResource::Directory | AcmeResource::NewNonce | AcmeResource::RenewalInfo, _) => {
            Problem::wrong_method().into_response()
        }
        (_, &Method::POST) => {
            let ids = gateway.request_ids(None);
            let incoming = IncomingRequest {
                protocol: Protocol::Acme,
                action: resource.action(),
                ids: &ids,
                client: &client,
                // An ACME request is authenticated by the signature in its body, which the leader
                // verifies.
                credential: Ok(Credential::None),
            };
            let mut payload = Value::Null;
            let handle = async |screened| {
                handle(&gateway, screened, (&head, body), (urls, resource), &mut payload).await
            };
            let result = gateway.serve(incoming, handle).await.result;
            result.unwrap_or_else(|problem: Problem| {
                problem.for_request(resource, &payload).into_response()
            })
        }
        _ => Problem::wrong_method().into_response(),
    };
    let headers = response.headers_mut();
    // Responses carry a single-use nonce, which a cache must not repeat (RFC 8555, section 7.2).
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // The nonce is made last, so that it is for the leader that has just responded.
    if let Some(nonce) =
        gateway.dispatcher().acme_nonce().ok().and_then(|nonce| nonce.try_into().ok())
    {
        headers.insert("replay-nonce", nonce);
    }
    if let Ok(index) = format!("<{}>;rel=\"index\"", urls.of(AcmeResource::Directory)).try_into() {
        headers.append(LINK, index);
    }
    Protocol::Acme.count_request(response.status().is_success(), started_at.elapsed());
    response
}

/// Also stores the payload of a registration in `payload`, because its response depends on that.
async fn handle(
    gateway: &Gateway<Services>,
    screened: ScreenedRequest,
    (head, body): (&Parts, Body),
    (urls, resource): (Urls<'_>, AcmeResource),
    payload: &mut Value,
) -> Result<Response, RequestError<Problem>> {
    let (request, body) = screened.admit(gateway, HttpBody::new(head, body), BODY_MAX).await?;
    let media_type = head.headers.get(CONTENT_TYPE).map_or_default(HeaderValue::as_bytes);
    if !media_type.to_ascii_lowercase().starts_with(b"application/jose+json") {
        return Err(RequestError::Malformed(Problem::wrong_media_type()));
    }
    let jws = Jws::parse(&body).map_err(|error| RequestError::Malformed(error.into()))?;
    // The signed URL stops an intermediary from redirecting a request (RFC 8555, section 6.4).
    if jws.url != urls.of(resource) {
        return Err(RequestError::Malformed(Problem::wrong_url()));
    }
    if resource == AcmeResource::NewAccount {
        *payload = serde_json::from_slice(&jws.payload).unwrap_or_default();
    }
    let action = jws.action(resource);
    let jws = String::from_utf8_lossy(&body);
    // Most ACME clients give up after one error, so wait for an election here.
    let (binding, object) = loop {
        match dispatch(gateway, &request, action, jws.to_string()).await {
            Err(GatewayError::Service(error))
                if is_transient(&error) && Instant::now() + LAST_ATTEMPT < request.deadline =>
            {
                sleep(RETRY_DELAY).await;
            }
            result => break result?,
        }
    };
    let mut response = objects::render(Urls { binding, ..urls }, resource, object, payload)
        .map_err(RequestError::Other)?;
    response.extensions_mut().insert(AuthenticatedMarker);
    Ok(response)
}

fn is_transient(error: &Error) -> bool {
    matches!(error, Error::NotLeader { .. } | Error::OutcomeUnknown) || error.subcode().is_some()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`action` returns only these and `ReadAcme`")]
async fn dispatch(
    gateway: &Gateway<Services>,
    request: &AdmittedRequest,
    action: Action,
    jws: String,
) -> Result<(MachineId, AcmeObject), GatewayError> {
    let dispatcher = gateway.dispatcher();
    match action {
        Action::ChangeAcmeAccount => dispatcher.dispatch(request, &ChangeAcmeAccount { jws }).await,
        Action::CreateAcmeOrder => dispatcher.dispatch(request, &CreateAcmeOrder { jws }).await,
        Action::FinalizeAcmeOrder => dispatcher.dispatch(request, &FinalizeAcmeOrder { jws }).await,
        Action::RevokeThroughAcme => dispatcher.dispatch(request, &RevokeThroughAcme { jws }).await,
        _ => dispatcher.dispatch(request, &ReadAcme { jws }).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_acme_path_selects_its_action_and_matches_the_url_that_clients_sign() {
        let urls = Urls { host: "kms.example:8443", binding: MachineId([1; 16]) };
        let order = format!("orders/{}", "02".repeat(16));
        for (rest, expected) in [
            ("new-account", Action::ChangeAcmeAccount),
            ("account", Action::ChangeAcmeAccount),
            ("key-change", Action::ChangeAcmeAccount),
            ("new-order", Action::CreateAcmeOrder),
            ("revoke-cert", Action::RevokeThroughAcme),
            ("orders", Action::ReadAcme),
            (&order, Action::ReadAcme),
            (&format!("{order}/authorizations/1"), Action::ReadAcme),
            (&format!("{order}/finalize"), Action::FinalizeAcmeOrder),
            (&format!("{order}/certificate"), Action::ReadAcme),
        ] {
            let path = format!("/acme/{}/{rest}", urls.binding);
            let (_, resource) = AcmeResource::parse(&path).unwrap();
            assert_eq!(resource.action(), expected, "{rest}");
            assert_eq!(urls.of(resource), format!("https://kms.example:8443{path}"));
        }
    }
}
