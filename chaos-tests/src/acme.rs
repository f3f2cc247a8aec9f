//! A minimal ACME client (RFC 8555). Unlike a real one, it lets its caller choose the node for each
//! request, and never retries.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::{Client, Repeat, Request, Response};
use http::Method;
use serde_json::{Value, json};
use wire::CreatedAcmeBinding;

use crate::issuer::{Signer, encoded};

/// A request that got no response, or an unexpected one.
#[derive(Debug, thiserror::Error)]
pub enum AcmeError {
    #[error(transparent)]
    Request(#[from] client::Error),
    #[error("the response was {0}: {1}")]
    Response(u16, String),
}

impl AcmeError {
    pub(crate) fn from_response(response: &Response) -> Self {
        Self::Response(response.status.as_u16(), String::from_utf8_lossy(&response.body).into())
    }
}

/// A registered account. Each method takes a client that is pinned to one node.
#[derive(Debug)]
pub struct Account {
    key: Signer,
    /// The key id of the external account binding (RFC 8555, section 7.3.4). Every URL contains it.
    binding: String,
    /// The account's URL, which is unknown during the registration.
    url: Option<String>,
}

impl Account {
    /// Creates an account with a new key.
    pub async fn register(node: &Client, binding: CreatedAcmeBinding) -> Result<Self, AcmeError> {
        let key = Signer::es256("");
        let mut account = Self { key, binding: binding.kid, url: None };
        let secret = URL_SAFE_NO_PAD.decode(binding.hmac_key.expose()).unwrap_or_default();
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let response = account.post_with(node, "new-account", |url| {
            let header = json!({"alg": "HS256", "kid": account.binding, "url": url});
            let jwk = account.key.jwk();
            let signed = format!("{}.{}", encoded(header.to_string()), encoded(jwk.to_string()));
            let mac = encoded(hmac::sign(&secret, signed.as_bytes()));
            json!({"externalAccountBinding": flatten(&format!("{signed}.{mac}"))}).to_string()
        });
        account.url = Some(header(&response.await?, "location")?);
        Ok(account)
    }

    /// Orders a certificate for one name, and returns its chain in PEM.
    pub async fn order(&self, node: &Client, name: &str, csr: &[u8]) -> Result<String, AcmeError> {
        let order = json!({"identifiers": [{"type": "dns", "value": name}]});
        let location = header(&self.post(node, "new-order", &order).await?, "location")?;
        let id = location.rsplit('/').next().unwrap_or_default();
        self.post(node, &format!("orders/{id}/finalize"), &json!({"csr": encoded(csr)})).await?;
        let certificate = format!("orders/{id}/certificate");
        let response = self.post_with(node, &certificate, |_| String::new()).await?;
        Ok(String::from_utf8_lossy(&response.body).into())
    }

    pub(crate) async fn revoke(&self, node: &Client, certificate: &[u8]) -> Result<(), AcmeError> {
        let revocation = json!({"certificate": encoded(certificate)});
        self.post(node, "revoke-cert", &revocation).await.map(drop)
    }

    async fn post(
        &self,
        node: &Client,
        resource: &str,
        payload: &Value,
    ) -> Result<Response, AcmeError> {
        self.post_with(node, resource, |_| payload.to_string()).await
    }

    /// Sends a signed request. `payload` receives the request's URL.
    async fn post_with(
        &self,
        node: &Client,
        resource: &str,
        payload: impl FnOnce(&str) -> String,
    ) -> Result<Response, AcmeError> {
        let node = node.without_token();
        let base = format!("/acme/{}", self.binding);
        let fresh = node.send(Request::get(format!("{base}/new-nonce"))).await?;
        let url = format!("{}{base}/{resource}", fresh.address);
        let mut protected =
            json!({"alg": "ES256", "url": url, "nonce": header(&fresh, "replay-nonce")?});
        match &self.url {
            Some(account) => protected["kid"] = json!(account),
            None => protected["jwk"] = self.key.jwk(),
        }
        let jws = flatten(&self.key.sign_text(&protected, &payload(&url)));
        let request = Request::new(Method::POST, format!("{base}/{resource}"), Repeat::Never);
        let response = node.send(request.raw("application/jose+json", jws.to_string())).await?;
        if response.status.is_success() {
            Ok(response)
        } else {
            Err(AcmeError::from_response(&response))
        }
    }
}

/// Converts a JWS from the compact to the flattened JSON serialization.
fn flatten(compact: &str) -> Value {
    ["protected", "payload", "signature"].into_iter().zip(compact.split('.')).collect()
}

fn header(response: &Response, name: &str) -> Result<String, AcmeError> {
    let value = response.headers.get(name).and_then(|value| value.to_str().ok());
    value.map(str::to_owned).ok_or_else(|| AcmeError::from_response(response))
}
