//! API calls for issuers: trusted identity providers and certificate authorities.

use std::time::Duration;

use http::Method;
use wire::{CheckCredential, CredentialCheck, Issuer, Issuers, PutIssuer};

use super::Call;
use crate::request::encode;
use crate::{Client, Error, Request};

/// The minimum attempt timeout for calls in which the leader fetches an issuer's signing keys.
const KEY_FETCH_TIMEOUT: Duration = Duration::from_secs(25);

impl Client {
    /// Creates or replaces an issuer. Failure to fetch its keys is not an error: check
    /// `keys_state`.
    pub async fn put_issuer(&self, name: &str, body: &PutIssuer) -> Result<Issuer, Error> {
        self.with_key_fetch_timeout().value(self.put_request(path(name, ""), body)).await
    }

    /// Whether the issuer accepts a JWT or certificate. A rejection is not an error: see `reason`.
    pub async fn check_credential(
        &self,
        issuer: &str,
        body: &CheckCredential,
    ) -> Result<CredentialCheck, Error> {
        self.with_key_fetch_timeout().value(Request::usage(path(issuer, "/check")).json(body)).await
    }

    /// Lists all issuers.
    pub fn issuers(&self) -> Call<'_, Vec<Issuer>> {
        self.all_pages(Request::get("/v1/issuers"), |page: Issuers| {
            (page.issuers, page.next_page_token)
        })
    }

    /// Returns an issuer's settings and the state of its signing keys.
    pub fn issuer(&self, name: &str) -> Call<'_, Issuer> {
        self.value(Ok(Request::get(path(name, ""))))
    }

    /// Deletes an issuer, which invalidates its credentials and sessions.
    pub async fn delete_issuer(&self, name: &str) -> Result<(), Error> {
        self.delete(&path(name, "")).await
    }

    /// Makes the cluster fetch the issuer's signing keys now.
    pub async fn refresh_issuer(&self, name: &str) -> Result<Issuer, Error> {
        self.with_key_fetch_timeout()
            .value(self.change_request(Method::POST, path(name, "/refresh")))
            .await
    }

    fn with_key_fetch_timeout(&self) -> Self {
        Self { attempt_timeout: self.attempt_timeout.max(KEY_FETCH_TIMEOUT), ..self.clone() }
    }
}

fn path(name: &str, rest: &str) -> String {
    format!("/v1/issuers/{}{rest}", encode(name))
}
