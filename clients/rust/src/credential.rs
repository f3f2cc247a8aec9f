//! Bearer credentials that can change during a client's lifetime: token files and login sessions.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::HeaderValue;
use http::header::AUTHORIZATION;
use tokio::time::Instant;
use wire::{Login, Time};
use zeroize::Zeroizing;

use crate::digest::{Digest, digest_of};
use crate::reloading::{Reloading, unique_id};
use crate::{Client, Error};

#[derive(Clone)]
pub(crate) enum Credential {
    TokenFile(Arc<Reloading<Zeroizing<String>>>),
    Session(Arc<SharedSession>),
}

/// Identifies a client's cluster, and the credentials or files that it was given.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) struct CredentialDigest(Digest);

/// Identifies who a client is at one moment. It changes with the content of its credential files,
/// and in a forked child.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) struct CredentialId {
    digest: CredentialDigest,
    bearer_version: u64,
    certificate_version: u64,
    process: u32,
}

impl Client {
    pub(crate) fn credential_digest(&self) -> CredentialDigest {
        let token = self.headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
        let source = self.credential.as_ref().map_or(self.http.id, |credential| match credential {
            Credential::TokenFile(file) => file.id,
            Credential::Session(session) => session.id,
        });
        let cluster = self.http.id.to_be_bytes();
        CredentialDigest(digest_of(&[&cluster, &source.to_be_bytes(), token.unwrap_or_default()]))
    }

    /// Takes the result of [`Self::credential_digest`], which is too slow to compute for each use.
    pub(crate) fn credential_id(&self, digest: CredentialDigest) -> CredentialId {
        let bearer_version = self.credential.as_ref().map_or(0, |credential| match credential {
            Credential::TokenFile(file) => file.version(),
            Credential::Session(session) => session.state().login_version,
        });
        let certificate_version = if self.has_certificate_files { self.http.version() } else { 0 };
        CredentialId { digest, bearer_version, certificate_version, process: std::process::id() }
    }
}

/// The session that a client and its clones share.
pub(crate) struct SharedSession {
    id: u64,
    pub(crate) login: Box<dyn Fn() -> Login + Send + Sync>,
    /// Locked during a login, so that concurrent calls share one login.
    pub(crate) login_lock: tokio::sync::Mutex<()>,
    state: Mutex<SessionState>,
}

#[derive(Default)]
struct SessionState {
    bearer: Option<HeaderValue>,
    renew_at: Option<Instant>,
    /// A digest of the request that made the session.
    login: Option<Digest>,
    /// Counts the logins whose JWT or secret differed from that of the previous login.
    login_version: u64,
}

impl SharedSession {
    pub(crate) fn new(login: impl Fn() -> Login + Send + Sync + 'static) -> Self {
        Self {
            id: unique_id(),
            login: Box::new(login),
            login_lock: tokio::sync::Mutex::new(()),
            state: Mutex::default(),
        }
    }

    pub(crate) fn bearer(&self) -> Option<HeaderValue> {
        self.state().bearer.clone()
    }

    /// Returns `true` to exactly one caller, once 90 % of the session's lifetime has passed.
    pub(crate) fn claim_early_renewal(&self) -> bool {
        self.state().renew_at.take_if(|at| *at <= Instant::now()).is_some()
    }

    pub(crate) fn store(&self, login: Digest, bearer: HeaderValue, expires_at: Time) {
        // If the local clock is so far ahead that a new login session already looks expired, do not
        // schedule a renewal. The client then logs in again only when the server responds with 401.
        let lifetime = expires_at.0.checked_sub(Time::now().0).map(Duration::from_millis);
        let renew_at = lifetime.map(|lifetime| Instant::now() + lifetime * 9 / 10);
        let mut state = self.state();
        let is_other_login = state.login.is_some_and(|earlier| earlier != login);
        let login_version = state.login_version + u64::from(is_other_login);
        *state = SessionState { bearer: Some(bearer), renew_at, login: Some(login), login_version };
    }

    fn state(&self) -> MutexGuard<'_, SessionState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn bearer(token: &str) -> Result<HeaderValue, Error> {
    let bearer = Zeroizing::new(format!("Bearer {}", token.trim()));
    let mut value = HeaderValue::from_str(&bearer)
        .map_err(|_| Error::Local("the token is not a valid header value".to_owned()))?;
    value.set_sensitive(true);
    Ok(value)
}
