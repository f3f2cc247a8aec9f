//! Sends the token of a login to a Kubernetes API server for review.

use std::sync::Arc;

use identity::{Jwt, Refused};
use model::{ISSUER_OPTIONS_FORMAT, Issuer, IssuerConfig, view};
use model_types::issuer::IssuerKind;
use outbound::Undelivered;
use pipeline::{Credential, Error, Invocation, digests};
use values::LoginMethod;

use crate::credentials::login::Shown;
use crate::issuers::fetch::Unfetched;
use crate::service::Access;

const REVIEWS: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReviewError {
    #[error(transparent)]
    Rejected(#[from] Refused),
    #[error(
        "the API server does not accept it as the credential for its own review: \
         set `reviewers` in the [access] section of every node"
    )]
    NoReviewer,
    /// The review could not be performed, so the token's validity is unknown.
    #[error("tokens cannot be reviewed: {0}")]
    Unavailable(#[from] Unfetched),
}

impl Access {
    /// Verifies a login's token with a Kubernetes TokenReview. Returns `None` if the issuer does
    /// not use reviews.
    pub(crate) async fn review(
        &self,
        invocation: &Invocation,
        shown: &Shown,
    ) -> Result<Option<Credential>, Error> {
        let jwt = Jwt::parse(shown.text.as_bytes())
            .ok()
            .filter(|_| shown.method == LoginMethod::Kubernetes);
        let Some(jwt) = jwt else { return Ok(None) };
        self.local.barrier().await?;
        for issuer in self.local.read(|view| view::issuers(view))? {
            if issuer.kind != IssuerKind::Kubernetes
                || shown.of.as_deref().is_some_and(|of| issuer.name != of)
            {
                continue;
            }
            let (issuer, body) = self.stored_issuer(&issuer.name)?;
            // Skip the `iss` comparison if the login names the issuer, because a remote cluster's
            // API server URL may differ from the `iss` of its tokens.
            if !body
                .config
                .jwts()
                .is_some_and(|of| of.review && (shown.of.is_some() || of.rules.url == jwt.issuer()))
            {
                continue;
            }
            return match self.review_token(invocation, &issuer, &body.config, &shown.text).await? {
                Ok(credential) => Ok(Some(credential)),
                Err(ReviewError::Rejected(_) | ReviewError::NoReviewer) => {
                    Err(Error::Unauthenticated)
                }
                // Older nodes cannot relay `IssuerUnavailable`, so return `RateLimited`, which
                // clients also retry.
                Err(ReviewError::Unavailable(_))
                    if self.local.state_format()? < ISSUER_OPTIONS_FORMAT =>
                {
                    Err(Error::RateLimited(Error::IssuerUnavailable.to_string().into()))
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
        invocation: &Invocation,
        issuer: &Issuer,
        config: &IssuerConfig,
        token: &str,
    ) -> Result<Result<Credential, ReviewError>, Error> {
        let _place = self.reviews.place(invocation).await?;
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
        let (jwt, of) = (Jwt::parse(token.as_bytes())?, config.jwts().ok_or(Refused::Issuer)?);
        let (url, reviewer) = match self.own_kubernetes(issuer.kind, of).await? {
            // Check `iss` here, because the local API server would accept its tokens regardless of
            // which issuer the login names.
            Some(_) if of.rules.url != jwt.issuer() => return Err(Refused::Issuer.into()),
            Some(own) => own.at(REVIEWS).map(|(url, reviewer)| (url, Some(reviewer)))?,
            None => {
                let reviewer =
                    self.reviewer_file(of).map(|file| files::read_text(file)).transpose();
                (
                    self.url(of, &of.rules.url, REVIEWS).map_err(Unfetched::from)?,
                    reviewer.map_err(Unfetched::from)?,
                )
            }
        };
        let request = identity::review_request(token, &of.rules.audiences);
        let response =
            match url.post_json(Some(reviewer.as_ref().map_or(token, |it| it)), request).await {
                Ok(response) => response,
                Err(Undelivered::Refused { status: 401, .. }) if reviewer.is_none() => {
                    return Err(ReviewError::NoReviewer);
                }
                Err(Undelivered::Refused { status: 403, .. }) => {
                    return Err(Unfetched::ReviewForbidden.into());
                }
                Err(error) => return Err(Unfetched::from(error).into()),
            };
        let mut identity = match identity::reviewed(
            &response,
            &of.rules.audiences,
            &config.patterns,
            self.local.now(),
        ) {
            Err(Refused::Malformed) => return Err(Unfetched::NoReview.into()),
            result => result?,
        };
        // Use the JWT's issue time instead of the review time. Otherwise a revoked principal could
        // log in again with an old token.
        identity.issued_at = identity.issued_at.min(jwt.issued_at().unwrap_or_default());
        Ok(Credential::Reviewed {
            issuer: issuer.name.clone(),
            revision: issuer.revision,
            digests: digests(token.as_bytes(), jwt.twin().as_deref()),
            identity: Arc::new(identity),
        })
    }
}
