//! Bearer credentials that can change during a client's lifetime: token files and login sessions.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::HeaderValue;
use tokio::time::Instant;
use wire::{Login, Time};
use zeroize::Zeroizing;

use crate::Error;
use crate::reloading::Reloading;

#[derive(Clone)]
pub(crate) enum Credential {
    TokenFile(Arc<Reloading<Zeroizing<String>>>),
    Session(Arc<SharedSession>),
}

/// The session that a client and its clones share.
pub(crate) struct SharedSession {
    pub(crate) login: Box<dyn Fn() -> Login + Send + Sync>,
    /// Locked during a login, so that concurrent calls share one login.
    pub(crate) login_lock: tokio::sync::Mutex<()>,
    state: Mutex<SessionState>,
}

#[derive(Default)]
struct SessionState {
    bearer: Option<HeaderValue>,
    renew_at: Option<Instant>,
}

impl SharedSession {
    pub(crate) fn new(login: impl Fn() -> Login + Send + Sync + 'static) -> Self {
        Self {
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

    pub(crate) fn store(&self, bearer: HeaderValue, expires_at: Time) {
        // If the local clock is so far ahead that a new login session already looks expired, do not
        // schedule a renewal. The client then logs in again only when the server responds with 401.
        let lifetime = expires_at.0.checked_sub(Time::now().0).map(Duration::from_millis);
        let renew_at = lifetime.map(|lifetime| Instant::now() + lifetime * 9 / 10);
        *self.state() = SessionState { bearer: Some(bearer), renew_at };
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
