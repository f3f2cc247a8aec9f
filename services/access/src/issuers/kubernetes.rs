//! Validates the service account token presented at login by sending a `TokenReview` to a
//! Kubernetes API server.

use std::sync::Arc;

use identity::{CredentialError, Jwt};
use model::{Issuer, IssuerConfig, view};
use model_types::issuer::IssuerKind;
use outbound::SendError;
use pipeline::{Credential, Error, RequestContext, digests};
use values::LoginMethod;

use crate::credentials::login::LoginRequest;
use crate::issuers::fetch::FetchError;
use crate::service::AccessService;

const TOKEN_REVIEW_PATH: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReviewError {
    #[error(transparent)]
    Rejected(#[from] CredentialError),
    #[error(
        "the API server does not accept it as the credential for its own review: \
         set `reviewers` in the [access] section of every node"
    )]
    NoReviewer,
    /// The review could not be performed, so the token's validity is unknown.
    #[error("tokens cannot be reviewed: {0}")]
    Unavailable(#[from] FetchError),
}

impl AccessService {
    /// Verifies a login's token with a Kubernetes TokenReview. Returns `None` if the issuer does
    /// not use reviews.
    pub(crate) async fn review(
        &self,
        request: &RequestContext,
        login: &LoginRequest,
    ) -> Result<Option<Credential>, Error> {
        let jwt = Jwt::parse(login.text.as_bytes())
            .ok()
            .filter(|_| login.method == LoginMethod::Kubernetes);
        let Some(jwt) = jwt else { return Ok(None) };
        self.local.barrier().await?;
        for issuer in self.local.read(|view| view::active_issuers(view))? {
            if issuer.kind != IssuerKind::Kubernetes
                || login.of.as_deref().is_some_and(|name| issuer.name != name)
            {
                continue;
            }
            let (issuer, body) = self.stored_issuer(&issuer.name)?;
            // If the login request names an issuer explicitly, do not require the JWT's `iss` claim
            // to equal that issuer's URL. A remote Kubernetes API server may be reached at a URL
            // other than the `iss` of its tokens.
            if !body.config.jwts().is_some_and(|jwt_issuer| {
                jwt_issuer.review && (login.of.is_some() || jwt_issuer.rules.url == jwt.issuer())
            }) {
                continue;
            }
            return match self.review_token(request, &issuer, &body.config, &login.text).await? {
                Ok(credential) => Ok(Some(credential)),
                Err(ReviewError::Rejected(_) | ReviewError::NoReviewer) => {
                    Err(Error::Unauthenticated)
                }
                Err(ReviewError::Unavailable(_)) => Err(Error::IssuerUnavailable),
            };
        }
        Ok(None)
    }

    /// Requests a TokenReview within the concurrency limits, and records whether the API server was
    /// available.
    pub(crate) async fn review_token(
        &self,
        request: &RequestContext,
        issuer: &Issuer,
        config: &IssuerConfig,
        token: &str,
    ) -> Result<Result<Credential, ReviewError>, Error> {
        let _permits = self.reviews.acquire(request).await?;
        let result = self.request_review(issuer, config, token).await;
        let failure = result.as_ref().err().filter(|it| matches!(it, ReviewError::Unavailable(_)));
        self.reviews.record(issuer, failure.map(ToString::to_string));
        Ok(result)
    }

    async fn request_review(
        &self,
        issuer: &Issuer,
        config: &IssuerConfig,
        token: &str,
    ) -> Result<Credential, ReviewError> {
        let jwt = Jwt::parse(token.as_bytes())?;
        let jwt_issuer = config.jwts().ok_or(CredentialError::Issuer)?;
        let (url, reviewer) = match self.local_kubernetes(issuer.kind, jwt_issuer).await? {
            // Compare the JWT's `iss` claim with the configured issuer. The local Kubernetes API
            // server accepts any token that it issued, and does not know which issuer the login
            // request named.
            Some(_) if jwt_issuer.rules.url != jwt.issuer() => {
                return Err(CredentialError::Issuer.into());
            }
            Some(local_api) => local_api
                .url_and_token(TOKEN_REVIEW_PATH)
                .map(|(url, reviewer)| (url, Some(reviewer)))?,
            None => {
                let reviewer =
                    self.reviewer_file(jwt_issuer).map(|file| files::read_text(file)).transpose();
                (
                    self.url(jwt_issuer, &jwt_issuer.rules.url, TOKEN_REVIEW_PATH)
                        .map_err(FetchError::from)?,
                    reviewer.map_err(FetchError::from)?,
                )
            }
        };
        let request = identity::review_request(token, &jwt_issuer.rules.audiences);
        let response =
            match url.post_json(Some(reviewer.as_ref().map_or(token, |it| it)), request).await {
                Ok(response) => response,
                Err(SendError::Refused { status: 401, .. }) if reviewer.is_none() => {
                    return Err(ReviewError::NoReviewer);
                }
                Err(SendError::Refused { status: 403, .. }) => {
                    return Err(FetchError::ReviewForbidden.into());
                }
                Err(error) => return Err(FetchError::from(error).into()),
            };
        let mut identity = match identity::parse_review_response(
            &response,
            &jwt_issuer.rules.audiences,
            &config.patterns,
            self.local.now(),
        ) {
            Err(CredentialError::Malformed) => return Err(FetchError::InvalidReview.into()),
            result => result?,
        };
        // Use the JWT's issue time instead of the review time. Otherwise a revoked principal could
        // log in again with an old token.
        identity.issued_at = identity.issued_at.min(jwt.issued_at().unwrap_or_default());
        Ok(Credential::Reviewed {
            issuer: issuer.name.clone(),
            revision: issuer.revision,
            digests: digests(token.as_bytes(), jwt.malleated().as_deref()),
            identity: Arc::new(identity),
        })
    }
}
