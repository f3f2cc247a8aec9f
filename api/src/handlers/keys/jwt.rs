//! Handlers that sign JWTs, and publish what their verifiers need (OpenID Connect Discovery 1.0).

use gateway::requests::{DeleteOpenidKey, ListOpenidKeys, PutOpenidKey, Sign};
use gateway::{Dispatcher, Services, SignItem, Signable};
use model_types::{KeyId, Namespace, Scheme, Version};
use serde_json::{Map, Value};

use crate::handlers::keys::encryption::check_size;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::jwk;
use crate::response::reply::Reply;

pub(crate) const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";
/// In base64, longer claims would exceed the message that `verify` accepts.
const CLAIMS_BYTES_MAX: usize = wire::PLAINTEXT_MAX / 4 * 3;
const RESERVED_HEADERS: [&str; 3] = ["alg", "kid", "b64"];

pub(crate) async fn sign(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let mut body: wire::SignJwt = call.json()?;
    let headers = header_members(std::mem::take(&mut body.headers))?;
    let version = body.version.map(Version);
    let issuer_url = dispatcher.issuer_url().filter(|_| !body.omit_issuer);
    let mut claims = body.into_claims(wire::Time::now()).map_err(|reason| {
        ApiError::from(pipeline::Error::invalid_field("claims", reason.to_string()))
    })?;
    if let Some(url) = issuer_url {
        let namespace = Some(&call.request.namespace).filter(|name| **name != Namespace::DEFAULT);
        claims.entry("iss").or_insert_with(|| issuer(url, namespace).into());
    }
    let claims = Value::from(claims).to_string().into_bytes();
    let header_bytes = headers.as_ref().map_or(0, String::len);
    check_size("", "headers", header_bytes, CLAIMS_BYTES_MAX)?;
    check_size("", "claims", claims.len(), CLAIMS_BYTES_MAX - header_bytes)?;
    let jwt = match headers {
        Some(headers) => Signable::JwtWithHeaders { headers, claims },
        None => Signable::JwtClaims(claims),
    };
    let items = vec![SignItem { version, ..SignItem::for_jws(jwt) }];
    let signed = dispatcher.dispatch(&call.request, &Sign { name, items }).await?.remove(0)?;
    let jwt = String::from_utf8_lossy(&signed.bytes).into_owned();
    Reply::json(&wire::SignedJwt { jwt, version: signed.version.0 })
}

/// Returns the caller's header fields and `typ` as JSON without braces, or `None` if there are none.
fn header_members(mut headers: Map<String, Value>) -> Result<Option<String>, ApiError> {
    if let Some(name) = RESERVED_HEADERS.iter().find(|name| headers.contains_key(**name)) {
        let message = format!("`headers` must not have `{name}`, which the cluster decides");
        return Err(pipeline::Error::invalid_field("headers", message).into());
    }
    if headers.is_empty() {
        return Ok(None);
    }
    headers.entry("typ").or_insert_with(|| "JWT".into());
    let object = Value::from(headers).to_string();
    Ok(Some(object[1..object.len() - 1].to_owned()))
}

pub(crate) async fn discovery(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let url = dispatcher.issuer_url();
    let url = url.ok_or_else(|| {
        ApiError::not_found("this node has no `api.issuer_url` in its configuration")
    })?;
    // A verifier requires the issuer to be the URL from which it fetched this document.
    let namespace = (!call.segment("ns").is_empty()).then_some(&call.request.namespace);
    let prefix = namespace.map_or_default(|name| format!("/namespaces/{name}"));
    let rsa = Scheme::RSA_JWS.iter().map(|(name, _)| *name);
    Reply::json(&wire::OpenidConfiguration {
        issuer: issuer(url, namespace),
        jwks_uri: format!("{}/v1{prefix}/openid-jwks", url.trim_end_matches('/')),
        response_types_supported: vec!["id_token".into()],
        subject_types_supported: vec!["public".into()],
        id_token_signing_alg_values_supported: rsa
            .chain(["ES256", "ES384", "ES512"])
            .map(Into::into)
            .collect(),
    })
}

pub(crate) async fn jwks(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let keys = dispatcher.openid_keys(&call.request).await?.iter().map(jwk::render).collect();
    Reply::json(&wire::Jwks { keys })
}

pub(crate) async fn list_keys(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ListOpenidKeys {}).await?, |keys| {
        Reply::json(&keys)
    })
}

pub(crate) async fn put_key(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    let listed = dispatcher.dispatch(&call.request, &PutOpenidKey { id: key_id(&call)? }).await?;
    Reply::from_change(listed, |()| Ok(Reply::no_content()))
}

pub(crate) async fn delete_key(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let deleted =
        dispatcher.dispatch(&call.request, &DeleteOpenidKey { id: key_id(&call)? }).await?;
    Reply::from_change(deleted, |()| Ok(Reply::no_content()))
}

/// Each namespace is an issuer of its own, so that its keys cannot sign for another.
fn issuer(url: &str, namespace: Option<&Namespace>) -> String {
    namespace.map_or_else(
        || url.to_owned(),
        |name| format!("{}/v1/namespaces/{name}", url.trim_end_matches('/')),
    )
}

fn key_id(call: &RestRequest) -> Result<KeyId, ApiError> {
    KeyId::parse_any(call.segment("id")).ok_or_else(|| {
        ApiError::not_found("no key has such an id: give the id that `key show` prints")
    })
}
