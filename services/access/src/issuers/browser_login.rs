//! The calls to an identity provider that the console's OIDC sign-in needs. Any node makes them.
//!
//! Unauthenticated clients trigger these calls, so their concurrency is limited, and they reach only
//! the URLs in an issuer's own discovery document.

use std::net::IpAddr;
use std::time::Duration;

use model::JwtIssuer;
use model_types::Name;
use pipeline::Error;
use serde::Deserialize;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::fetch::{DISCOVERY_PATH, FetchError};
use crate::service::AccessService;

const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: Zeroizing<String>,
}

impl AccessService {
    /// The URL at which a browser signs in with this issuer.
    pub async fn authorization_endpoint(
        &self,
        issuer: &Name,
        source: Option<IpAddr>,
    ) -> Result<String, Error> {
        self.call_provider(issuer, source, async |_, discovery| {
            outbound::Url::parse(
                &discovery.authorization_endpoint,
                None,
                &outbound::AllowedHosts::default(),
            )?
            .require_confidential()?;
            Ok(discovery.authorization_endpoint)
        })
        .await
    }

    /// Posts a form to the issuer's token endpoint, and returns the ID token without verifying it.
    pub async fn redeem_code(
        &self,
        issuer: &Name,
        source: Option<IpAddr>,
        form: String,
    ) -> Result<Zeroizing<String>, Error> {
        self.call_provider(issuer, source, async move |config, discovery| {
            let response = self.url(config, &discovery.token_endpoint, "")?.post_form(form).await?;
            Ok(serde_json::from_slice::<TokenResponse>(&response)
                .or(Err(FetchError::NotOidc))?
                .id_token)
        })
        .await
    }

    async fn call_provider<T>(
        &self,
        name: &Name,
        source: Option<IpAddr>,
        call: impl AsyncFnOnce(&JwtIssuer, Discovery) -> Result<T, FetchError>,
    ) -> Result<T, Error> {
        let (_, body) = self.stored_issuer(name)?;
        let config = body.config.jwts().filter(|it| it.login.is_some());
        let config = config.ok_or_else(|| Error::NotFound(format!("the issuer {name}").into()))?;
        let permits = self.browser_logins.acquire_for(source, Instant::now() + QUEUE_TIMEOUT).await;
        let _permits = permits.ok_or_else(|| {
            Error::RateLimited("too many sign-ins are waiting: try again later".into())
        })?;
        let called = match self.discover(config).await {
            Ok(discovery) => call(config, discovery).await,
            Err(error) => Err(error),
        };
        called.map_err(|error| {
            tracing::debug!(issuer = %name, %error, "a sign-in to the console failed at the identity provider");
            Error::IssuerUnavailable
        })
    }

    async fn discover(&self, config: &JwtIssuer) -> Result<Discovery, FetchError> {
        let document = self.url(config, &config.rules.url, DISCOVERY_PATH)?.get_json(None).await?;
        serde_json::from_slice(&document)
            .ok()
            .filter(|it: &Discovery| it.issuer == config.rules.url)
            .ok_or(FetchError::NotOidc)
    }
}
