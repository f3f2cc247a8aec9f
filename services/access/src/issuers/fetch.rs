//! Fetches the signing keys of issuers on the leader.
//!
//! Admins choose the URLs, so each fetch has time and size limits and is restricted by `[access]
//! hosts`. Any client can send a JWT with an unknown key, so that triggers at most one fetch per
//! minute.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use model::{Issuer, IssuerBody, IssuerConfig, JwksFetchAttempt, JwtIssuer, NoteKeys, view};
use model_types::Name;
use model_types::issuer::{IssuerKind, JwtKey};
use outbound::{AllowedHosts, SendError, Url};
use pipeline::{EntityKind, Error};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::metrics::{FETCH_FAILURES, FETCHES};
use crate::service::{AccessService, FetchTimes, KubernetesApi};

const UNKNOWN_KEY_FETCH_INTERVAL: Duration = Duration::from_mins(1);
/// How long to wait before retrying a failed fetch, unless the issuer's `refresh` interval is
/// shorter.
const RETRY_DELAY: Duration = Duration::from_mins(1);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of characters of a fetch error to store.
const ERROR_MAX: usize = 256;
pub(super) const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error(transparent)]
    Url(#[from] outbound::DestinationError),
    #[error(transparent)]
    Response(#[from] SendError),
    #[error(transparent)]
    Keys(#[from] identity::IssuerConfigError),
    #[error(transparent)]
    File(#[from] files::FileReadError),
    #[error("its keys are on another host: name them in `jwks_url`")]
    OtherHost,
    #[error(
        "the API server responds with 403: the reviewer needs the cluster role `system:auth-delegator`"
    )]
    ReviewForbidden,
    #[error("the response is not a TokenReview")]
    InvalidReview,
    #[error("the response is not what OpenID Connect specifies for this issuer")]
    NotOidc,
}

impl AccessService {
    pub(crate) fn fetch_lock(&self, issuer: &Name) -> Arc<Mutex<FetchTimes>> {
        let mut all = self.fetches.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(issuer.clone()).or_default())
    }

    /// Refetches an issuer's keys after a JWT with an unknown key id, at most once a minute.
    /// Returns whether the keys changed.
    pub async fn refresh_for_unknown_key(&self, issuer: &Name) -> bool {
        let Ok(mut guard) = self.fetch_lock(issuer).try_lock_owned() else { return false };
        if !self.local.is_leader()
            || guard.for_unknown_key.is_some_and(|at| at.elapsed() < UNKNOWN_KEY_FETCH_INTERVAL)
        {
            return false;
        }
        guard.for_unknown_key = Some(Instant::now());
        // Fetch in a separate task, so that a client that disconnects cannot cancel this minute's
        // only fetch.
        let access = self.clone();
        let issuer = issuer.clone();
        tokio::spawn(async move { access.refresh_keys(&issuer, &guard).await })
            .await
            .unwrap_or(false)
    }

    pub(crate) fn lock_if_refresh_due(
        &self,
        issuer: &Issuer,
    ) -> Result<Option<OwnedMutexGuard<FetchTimes>>, Error> {
        let (body, last) = self.local.read(|view| {
            Ok::<_, Error>((
                view::issuer_body(view, issuer)?,
                view::jwks_fetch_status(view, &issuer.name)?,
            ))
        })?;
        let Some(fetching) = body.config.fetching() else { return Ok(None) };
        let refresh = Duration::from_millis(fetching.refresh.0);
        let retry_delay = refresh.min(RETRY_DELAY);
        let age = Duration::from_millis(self.local.now().0.saturating_sub(last.tried_at.0));
        let guard = self.fetch_lock(&issuer.name).try_lock_owned().ok();
        // The replicated time of the last key fetch is out of date if that fetch's result was not
        // committed. Also check the time kept in memory, to avoid fetching again too soon.
        let guard = guard.filter(|it| it.scheduled.is_none_or(|at| at.elapsed() >= retry_delay));
        let mut guard =
            guard.filter(|_| age >= if last.error.is_some() { retry_delay } else { refresh });
        if let Some(guard) = &mut guard {
            guard.scheduled = Some(Instant::now());
        }
        Ok(guard)
    }

    /// Fetches an issuer's signing keys and commits them on behalf of the cluster itself, not of a
    /// caller. Returns whether the keys changed.
    pub(crate) async fn refresh_keys(&self, issuer: &Name, _: &FetchTimes) -> bool {
        let renewing = async {
            let update = self.fetch_key_update(issuer).await?;
            let has_changed = update.keys.is_some();
            self.system.commit(update, Instant::now() + COMMIT_TIMEOUT).await.map(|()| has_changed)
        };
        renewing.await.unwrap_or_else(|error: Error| {
            tracing::debug!(%issuer, %error, "could not update the issuer's keys; keeping the current keys");
            false
        })
    }

    pub(crate) fn fetching_issuer(&self, name: &Name) -> Result<(Issuer, IssuerBody), Error> {
        let (issuer, body) = self.stored_issuer(name)?;
        if body.config.fetching().is_none() {
            return Err(Error::WrongState(
                format!("the issuer {name} is not configured to fetch keys").into(),
            ));
        }
        Ok((issuer, body))
    }

    pub(crate) async fn fetch_key_update(&self, name: &Name) -> Result<NoteKeys, Error> {
        let (issuer, body) = self.fetching_issuer(name)?;
        let (keys, fetch) = self.fetch(name, &body.config).await;
        let keys = keys.filter(|keys| *keys != body.keys);
        Ok(NoteKeys { name: issuer.name, configured: issuer.configured, keys, fetch })
    }

    pub(crate) fn stored_issuer(&self, name: &Name) -> Result<(Issuer, IssuerBody), Error> {
        self.local.read(|view| {
            let issuer = view::issuer(view, name)?.ok_or_else(|| {
                Error::not_found(EntityKind::Issuer, format!("the issuer {name}"))
            })?;
            let body = view::issuer_body(view, &issuer)?;
            Ok((issuer, body))
        })
    }

    pub(crate) async fn fetch(
        &self,
        issuer: &Name,
        config: &IssuerConfig,
    ) -> (Option<Vec<JwtKey>>, JwksFetchAttempt) {
        let by = self.local.node_id();
        let Some(jwt_issuer) = config.jwts() else {
            return (None, JwksFetchAttempt { by, error: None });
        };
        FETCHES.inc();
        let fetched = self.download_keys(config.kind, jwt_issuer).await;
        let error = fetched.as_ref().err().map(|error| {
            FETCH_FAILURES.inc();
            tracing::warn!(%issuer, %error, "the keys of an issuer could not be fetched");
            error.to_string().chars().take(ERROR_MAX).collect()
        });
        (fetched.ok(), JwksFetchAttempt { by, error })
    }

    async fn download_keys(
        &self,
        kind: IssuerKind,
        jwt_issuer: &JwtIssuer,
    ) -> Result<Vec<JwtKey>, FetchError> {
        let jwks = if let Some(local_api) = self.local_kubernetes(kind, jwt_issuer).await? {
            let (url, token) = local_api.url_and_token("/openid/v1/jwks")?;
            url.get_json(Some(token.trim())).await?
        } else if let Some(url) = jwt_issuer.fetching.as_ref().and_then(|it| it.jwks_url.as_ref()) {
            self.url(jwt_issuer, url, "")?.get_json(None).await?
        } else {
            let discovery = self.url(jwt_issuer, &jwt_issuer.rules.url, DISCOVERY_PATH)?;
            let uri = identity::jwks_uri(&discovery.get_json(None).await?, &jwt_issuer.rules.url)?;
            let url =
                Some(self.url(jwt_issuer, &uri, "")?).filter(|url| url.host() == discovery.host());
            url.ok_or(FetchError::OtherHost)?.get_json(None).await?
        };
        Ok(identity::read_keys(&jwks, &jwt_issuer.rules.algorithms)?)
    }

    /// Rejects an issuer configuration with a URL that this node is not allowed to connect to.
    pub(crate) fn check_url_allowed(&self, config: &IssuerConfig) -> Result<(), Error> {
        let is_contacted =
            |jwt_issuer: &&JwtIssuer| jwt_issuer.review || jwt_issuer.fetching.is_some();
        let Some(jwt_issuer) = config
            .jwts()
            .filter(is_contacted)
            .filter(|jwt_issuer| self.candidate_kubernetes(config.kind, jwt_issuer).is_none())
        else {
            return Ok(());
        };
        let jwks_url = jwt_issuer.fetching.as_ref().and_then(|it| it.jwks_url.as_ref());
        let (field, url) = jwks_url.map_or(("url", &jwt_issuer.rules.url), |url| ("jwks_url", url));
        self.url(jwt_issuer, url, "")
            .map(drop)
            .map_err(|error| Error::invalid_field(field, format!("`{field}`: {error}")))
    }

    /// Returns the API server of the Kubernetes cluster that this node runs in, if that server
    /// issues this issuer's tokens.
    pub(crate) async fn local_kubernetes(
        &self,
        kind: IssuerKind,
        jwt_issuer: &JwtIssuer,
    ) -> Result<Option<&KubernetesApi>, FetchError> {
        let Some(local_api) = self.candidate_kubernetes(kind, jwt_issuer) else { return Ok(None) };
        let (url, token) = local_api.url_and_token(DISCOVERY_PATH)?;
        match url.get_json(Some(&token)).await {
            Ok(document) => Ok((identity::jwks_uri(&document, &jwt_issuer.rules.url)
                != Err(identity::IssuerConfigError::IssuerMismatch))
            .then_some(local_api)),
            // The Kubernetes API server may have OIDC discovery disabled, so we cannot confirm that
            // it is the configured issuer. Asking it to review a token is still safe, because it
            // accepts only tokens that it issued.
            Err(SendError::Refused { status: 403 | 404, .. }) if jwt_issuer.review => {
                Ok(Some(local_api))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the API server of the Kubernetes cluster that this node runs in. Returns `None` if
    /// the issuer is configured with its own CA, JWKS URL or token review credentials, which
    /// indicate a different Kubernetes cluster.
    fn candidate_kubernetes(
        &self,
        kind: IssuerKind,
        jwt_issuer: &JwtIssuer,
    ) -> Option<&KubernetesApi> {
        let is_remote = jwt_issuer.ca_pem.is_some()
            || jwt_issuer.fetching.as_ref().is_some_and(|it| it.jwks_url.is_some())
            || self.reviewer_file(jwt_issuer).is_some();
        self.options.kubernetes.as_ref().filter(|_| kind == IssuerKind::Kubernetes && !is_remote)
    }

    pub(crate) fn reviewer_file(&self, jwt_issuer: &JwtIssuer) -> Option<&PathBuf> {
        self.options.reviewers.get(jwt_issuer.rules.url.trim_end_matches('/'))
    }

    pub(crate) fn url(
        &self,
        jwt_issuer: &JwtIssuer,
        base: &str,
        path: &str,
    ) -> Result<Url, outbound::DestinationError> {
        Url::parse(&join_url(base, path), jwt_issuer.ca_pem.as_deref(), &self.options.hosts)?
            .with_proxy(self.options.proxy.as_ref())
            .require_confidential()
    }
}

impl KubernetesApi {
    /// Returns the API server URL for `path` and the service account token. The files are reread
    /// each time, because the kubelet rotates the token.
    pub(crate) fn url_and_token(&self, path: &str) -> Result<(Url, Zeroizing<String>), FetchError> {
        let ca = self.ca_file.as_deref().map(files::read_text).transpose()?;
        let url = Url::parse(
            &join_url(&self.url, path),
            ca.as_ref().map(|it| it.as_str()),
            &AllowedHosts::default(),
        )?;
        Ok((
            url.require_confidential()?,
            files::read_text(&self.token_file)?.as_str().to_owned().into(),
        ))
    }
}

fn join_url(base: &str, path: &str) -> String {
    if path.is_empty() { base.to_owned() } else { format!("{}{path}", base.trim_end_matches('/')) }
}
