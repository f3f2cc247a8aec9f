//! Fetches the signing keys of issuers on the leader.
//!
//! Admins choose the URLs, so each fetch has time and size limits and is restricted by `[access]
//! hosts`. Any client can send a JWT with an unknown key, so that triggers at most one fetch per
//! minute.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use model::{Fetch, Issuer, IssuerBody, IssuerConfig, JwtIssuer, NoteKeys, view};
use model_types::Name;
use model_types::issuer::{IssuerKind, JwtKey};
use outbound::{Hosts, Undelivered, Url};
use pipeline::{EntityKind, Error};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::metrics::{FETCH_FAILURES, FETCHES};
use crate::service::{Access, Fetches, Kubernetes};

const UNKNOWN_KEY_EVERY: Duration = Duration::from_mins(1);
/// How long to wait before retrying a failed fetch, unless the issuer's `refresh` interval is
/// shorter.
const AGAIN_AFTER: Duration = Duration::from_mins(1);
const COMMIT: Duration = Duration::from_secs(5);
/// The maximum number of characters of a fetch error to store.
const ERROR_MAX: usize = 256;
const DISCOVERY: &str = "/.well-known/openid-configuration";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfetched {
    #[error(transparent)]
    Url(#[from] outbound::Unfit),
    #[error(transparent)]
    Answer(#[from] Undelivered),
    #[error(transparent)]
    Keys(#[from] identity::Unfit),
    #[error(transparent)]
    File(#[from] files::Unread),
    #[error("its keys are on another host: name them in `jwks_url`")]
    OtherHost,
    #[error(
        "the API server responds with 403: the reviewer needs the cluster role `system:auth-delegator`"
    )]
    ReviewForbidden,
    #[error("the response is not a TokenReview")]
    NoReview,
}

impl Access {
    pub(crate) fn fetches_of(&self, issuer: &Name) -> Arc<Mutex<Fetches>> {
        let mut all = self.fetches.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(issuer.clone()).or_default())
    }

    /// Refetches an issuer's keys after a JWT with an unknown key id, at most once a minute.
    /// Returns whether the keys changed.
    pub async fn look_for_key(&self, issuer: &Name) -> bool {
        let Ok(mut held) = self.fetches_of(issuer).try_lock_owned() else { return false };
        if !self.local.is_leader()
            || held.for_unknown_key.is_some_and(|at| at.elapsed() < UNKNOWN_KEY_EVERY)
        {
            return false;
        }
        held.for_unknown_key = Some(Instant::now());
        // Fetch in a separate task, so that a client that disconnects cannot cancel this minute's
        // only fetch.
        let (access, issuer) = (self.clone(), issuer.clone());
        tokio::spawn(async move { access.renew_keys(&issuer, &held).await }).await.unwrap_or(false)
    }

    pub(crate) fn take_if_due(
        &self,
        issuer: &Issuer,
    ) -> Result<Option<OwnedMutexGuard<Fetches>>, Error> {
        let (body, last) = self.local.read(|view| {
            Ok::<_, Error>((
                view::issuer_body(view, issuer)?,
                view::keys_fetched(view, &issuer.name)?,
            ))
        })?;
        let Some(fetching) = body.config.fetching() else { return Ok(None) };
        let refresh = Duration::from_millis(fetching.refresh.0);
        let again = refresh.min(AGAIN_AFTER);
        let age = Duration::from_millis(self.local.now().0.saturating_sub(last.tried_at.0));
        let held = self.fetches_of(&issuer.name).try_lock_owned().ok();
        // Also check the local time of the last fetch, because its result may not have been
        // committed.
        let held = held.filter(|it| it.when_due.is_none_or(|at| at.elapsed() >= again));
        let mut held = held.filter(|_| age >= if last.error.is_some() { again } else { refresh });
        if let Some(held) = &mut held {
            held.when_due = Some(Instant::now());
        }
        Ok(held)
    }

    /// Fetches and commits an issuer's keys as a system change. Returns whether the keys changed.
    pub(crate) async fn renew_keys(&self, issuer: &Name, _: &Fetches) -> bool {
        let renewing = async {
            let note = self.fetch_for(issuer).await?;
            let has_changed = note.keys.is_some();
            self.system.commit(note, Instant::now() + COMMIT).await.map(|()| has_changed)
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

    pub(crate) async fn fetch_for(&self, name: &Name) -> Result<NoteKeys, Error> {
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
    ) -> (Option<Vec<JwtKey>>, Fetch) {
        let by = self.local.node_id();
        let Some(of) = config.jwts() else { return (None, Fetch { by, error: None }) };
        FETCHES.inc();
        let fetched = self.keys(config.kind, of).await;
        let error = fetched.as_ref().err().map(|error| {
            FETCH_FAILURES.inc();
            tracing::warn!(%issuer, %error, "the keys of an issuer could not be fetched");
            error.to_string().chars().take(ERROR_MAX).collect()
        });
        (fetched.ok(), Fetch { by, error })
    }

    async fn keys(&self, kind: IssuerKind, of: &JwtIssuer) -> Result<Vec<JwtKey>, Unfetched> {
        let jwks = if let Some(own) = self.own_kubernetes(kind, of).await? {
            let (url, token) = own.at("/openid/v1/jwks")?;
            url.get_json(Some(token.trim())).await?
        } else if let Some(url) = of.fetching.as_ref().and_then(|it| it.jwks_url.as_ref()) {
            self.url(of, url, "")?.get_json(None).await?
        } else {
            let discovery = self.url(of, &of.rules.url, DISCOVERY)?;
            let uri = identity::jwks_uri(&discovery.get_json(None).await?, &of.rules.url)?;
            let url = Some(self.url(of, &uri, "")?).filter(|url| url.host() == discovery.host());
            url.ok_or(Unfetched::OtherHost)?.get_json(None).await?
        };
        Ok(identity::read_keys(&jwks, &of.rules.algorithms)?)
    }

    /// Rejects an issuer configuration with a URL that this node is not allowed to connect to.
    pub(crate) fn check_reach(&self, config: &IssuerConfig) -> Result<(), Error> {
        let is_asked = |of: &&JwtIssuer| of.review || of.fetching.is_some();
        let Some(of) = config
            .jwts()
            .filter(is_asked)
            .filter(|of| self.candidate_kubernetes(config.kind, of).is_none())
        else {
            return Ok(());
        };
        let jwks_url = of.fetching.as_ref().and_then(|it| it.jwks_url.as_ref());
        let (field, url) = jwks_url.map_or(("url", &of.rules.url), |url| ("jwks_url", url));
        self.url(of, url, "")
            .map(drop)
            .map_err(|why| Error::invalid_field(field, format!("`{field}`: {why}")))
    }

    /// Returns the API server of the Kubernetes cluster that this node runs in, if that server
    /// issues this issuer's tokens.
    pub(crate) async fn own_kubernetes(
        &self,
        kind: IssuerKind,
        of: &JwtIssuer,
    ) -> Result<Option<&Kubernetes>, Unfetched> {
        let Some(own) = self.candidate_kubernetes(kind, of) else { return Ok(None) };
        let (url, token) = own.at(DISCOVERY)?;
        match url.get_json(Some(&token)).await {
            Ok(document) => Ok((identity::jwks_uri(&document, &of.rules.url)
                != Err(identity::Unfit::OtherIssuer))
            .then_some(own)),
            // The API server may have OIDC discovery disabled. A token review is still safe,
            // because the server only accepts its own tokens.
            Err(Undelivered::Refused { status: 403 | 404, .. }) if of.review => Ok(Some(own)),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the local Kubernetes API server, unless the issuer has its own CA, JWKS URL or
    /// reviewer and so belongs to another cluster.
    fn candidate_kubernetes(&self, kind: IssuerKind, of: &JwtIssuer) -> Option<&Kubernetes> {
        let is_elsewhere = of.ca_pem.is_some()
            || of.fetching.as_ref().is_some_and(|it| it.jwks_url.is_some())
            || self.reviewer_file(of).is_some();
        self.options.kubernetes.as_ref().filter(|_| kind == IssuerKind::Kubernetes && !is_elsewhere)
    }

    pub(crate) fn reviewer_file(&self, of: &JwtIssuer) -> Option<&PathBuf> {
        self.options.reviewers.get(of.rules.url.trim_end_matches('/'))
    }

    pub(crate) fn url(
        &self,
        of: &JwtIssuer,
        base: &str,
        path: &str,
    ) -> Result<Url, outbound::Unfit> {
        Url::parse(&joined(base, path), of.ca_pem.as_deref(), &self.options.hosts)?
            .through(self.options.proxy.as_ref())
            .private()
    }
}

impl Kubernetes {
    /// Returns the API server URL for `path` and the service account token. The files are reread
    /// each time, because the kubelet rotates the token.
    pub(crate) fn at(&self, path: &str) -> Result<(Url, Zeroizing<String>), Unfetched> {
        let ca = self.ca_file.as_deref().map(files::read_text).transpose()?;
        let url = Url::parse(
            &joined(&self.url, path),
            ca.as_ref().map(|it| it.as_str()),
            &Hosts::default(),
        )?;
        Ok((url.private()?, files::read_text(&self.token_file)?.as_str().to_owned().into()))
    }
}

fn joined(base: &str, path: &str) -> String {
    if path.is_empty() { base.to_owned() } else { format!("{}{path}", base.trim_end_matches('/')) }
}
