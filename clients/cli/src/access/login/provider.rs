//! A public OIDC client for an identity provider.

use std::path::Path;

use client::{Response, Web};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wire::LoginIssuer;

use super::proxy;
use crate::{CliError, display::printable};

pub(super) struct OidcProvider {
    web: Web,
    pub(super) client_id: String,
    /// Google requires a client secret even from public clients, for which it is not confidential.
    pub(super) client_secret: Option<String>,
    pub(super) scope: String,
    pub(super) endpoints: Endpoints,
}

/// The provider's endpoints, from its OIDC discovery document.
#[derive(Deserialize)]
pub(super) struct Endpoints {
    pub(super) issuer: String,
    #[serde(rename = "authorization_endpoint")]
    pub(super) authorization: Option<String>,
    #[serde(rename = "device_authorization_endpoint")]
    pub(super) device: Option<String>,
    #[serde(rename = "token_endpoint")]
    token: String,
}

/// An OAuth 2.0 error response (RFC 6749, 5.2).
#[derive(Debug, Deserialize)]
pub(super) struct OAuthError {
    pub(super) error: String,
    pub(super) error_description: Option<String>,
}

impl From<OAuthError> for CliError {
    fn from(OAuthError { error, error_description }: OAuthError) -> Self {
        let reason = error_description.map_or_default(|reason| format!(": {reason}"));
        let is_about_client = error.ends_with("_client") || reason.contains("client_secret");
        let advice = if is_about_client {
            " (if its client has a secret, pass --client-secret)"
        } else {
            ""
        };
        let message = format!("the identity provider refused the login: {error}{reason}{advice}");
        Self::local(printable::line(&message))
    }
}

impl OidcProvider {
    pub(super) async fn discover(issuer: LoginIssuer, ca: Option<&Path>) -> Result<Self, CliError> {
        let LoginIssuer { url, client_id, client_secret, mut scopes, .. } = issuer;
        let web = Web::new(ca)?.with_proxy(proxy::from_environment);
        let document = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let endpoints: Endpoints = read(&web.get(&document).await?)??;
        if endpoints.issuer != url {
            return Err(CliError::local(format_args!(
                "{document} belongs to the issuer {:?}, but the cluster expects {url:?}",
                endpoints.issuer
            )));
        }
        // Validate the token endpoint now, before the user goes through the login.
        Web::check(&endpoints.token)?;
        // Providers return an ID token only for the `openid` scope.
        if !scopes.iter().any(|scope| scope == "openid") {
            scopes.insert(0, "openid".to_owned());
        }
        Ok(Self { web, client_id, client_secret, scope: scopes.join(" "), endpoints })
    }

    /// Posts a form with the client's credentials.
    pub(super) async fn post(
        &self,
        url: &str,
        fields: &[(&str, &str)],
    ) -> Result<Response, CliError> {
        let mut fields = [fields, &[("client_id", &self.client_id)]].concat();
        fields.extend(self.client_secret.as_deref().map(|secret| ("client_secret", secret)));
        Ok(self.web.post(url, &fields).await?)
    }

    /// Exchanges an OAuth authorization code or device code for an ID token. Any access or refresh
    /// token in the response is discarded.
    pub(super) async fn redeem(
        &self,
        grant: &[(&str, &str)],
    ) -> Result<Result<String, OAuthError>, CliError> {
        #[derive(Deserialize)]
        struct Tokens {
            id_token: Option<String>,
        }
        match read(&self.post(&self.endpoints.token, grant).await?)? {
            Ok(Tokens { id_token: Some(token) }) => Ok(Ok(token)),
            Ok(Tokens { id_token: None }) => Err(CliError::local(
                "the identity provider gave no ID token: its client must allow the scope `openid`",
            )),
            Err(error) => Ok(Err(error)),
        }
    }
}

/// Parses a response from the provider. Errors never quote the body, which may contain tokens.
pub(super) fn read<T: DeserializeOwned>(
    response: &Response,
) -> Result<Result<T, OAuthError>, CliError> {
    // Some providers return errors with status 200.
    if let Ok(error) = serde_json::from_slice(&response.body) {
        return Ok(Err(error));
    }
    let Response { address, status, .. } = response;
    let value = status.is_success().then(|| serde_json::from_slice(&response.body).ok()).flatten();
    value.map(Ok).ok_or_else(|| {
        CliError::local(format_args!(
            "{address} answered {status}, which is not a valid OIDC response"
        ))
    })
}
