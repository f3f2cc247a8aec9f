//! The bearer token of each request: a configured token, the PIN, or a session that is renewed.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use serde::de::IgnoredAny;
use wire::{Code, Login, LoginMethod, Session, Time};
use zeroize::{Zeroize, Zeroizing};

use super::{Cluster, Request, RequestKind, parse};
use crate::config::{Credential, read_secret};
use crate::error::{Error, Result, ensure, error};
use crate::fork::ForkSafeMutex;
use crate::log;

const LOGIN_POLL_INTERVAL: Duration = Duration::from_millis(5);

type Secret = Arc<Zeroizing<String>>;

#[derive(Default)]
pub(super) struct Authentication {
    state: ForkSafeMutex<State>,
    /// The id of the process if one of its threads is logging in, and otherwise 0. Unlike a mutex,
    /// this does not stay locked in the child of a `fork`.
    logging_in: AtomicU32,
}

#[derive(Default)]
struct State {
    bearer: Option<Secret>,
    renew_at: Option<Instant>,
    /// The last content of the credential's file.
    stored: Secret,
}

impl Authentication {
    pub(super) fn new(credential: &Credential) -> Result<Self> {
        let mut state = State::default();
        match credential {
            Credential::Pin | Credential::ClientCertificate => {}
            Credential::Token(token) => {
                ensure!(is_token(token), CKR_GENERAL_ERROR, "STRONGROOM_TOKEN is not a token");
                state.bearer = Some(Arc::new(token.clone()));
            }
            Credential::TokenFile(path) => {
                state.stored = Arc::new(read_secret(path)?);
                state.bearer = Some(Arc::clone(&state.stored));
            }
            Credential::Login(_, path) => state.stored = Arc::new(read_secret(path)?),
        }
        Ok(Self { state: ForkSafeMutex::new(state), logging_in: AtomicU32::new(0) })
    }

    /// Reads the file again. A worker process that has dropped its privileges may be unable to, and
    /// then uses what its parent read.
    fn current_secret(&self, path: &Path) -> Secret {
        let read = read_secret(path).ok();
        self.state.with(|state| {
            if let Some(secret) = read {
                state.stored = Arc::new(secret);
            }
            Arc::clone(&state.stored)
        })
    }
}

/// A guard for `logging_in`. Dropping it lets the next thread log in.
struct LoginTurn<'a>(&'a AtomicU32);

impl Drop for LoginTurn<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Release);
    }
}

impl Cluster {
    pub(crate) fn uses_pin(&self) -> bool {
        matches!(self.config.credential, Credential::Pin)
    }

    pub(crate) fn has_credential(&self) -> bool {
        !self.uses_pin() || self.authentication.state.with(|state| state.bearer.is_some())
    }

    /// Checks the PIN and uses it as the token, unless a credential is configured.
    pub(crate) fn set_pin(&self, pin: &[u8]) -> Result<()> {
        if !self.uses_pin() {
            return Ok(());
        }
        let token = str::from_utf8(pin).unwrap_or_default().trim();
        ensure!(is_token(token), CKR_PIN_INCORRECT, "the PIN must be a Strongroom token");
        let request = self.request(RequestKind::Other, "/v1/auth/self".into())?;
        parse::<IgnoredAny>(&request, &self.send(&request, Some(token))?).map_err(|error| {
            match error.problem {
                Some(Code::Unauthenticated) => error!(CKR_PIN_INCORRECT, "{}", error.cause),
                _ => error,
            }
        })?;
        let token = Arc::new(token.to_owned().into());
        self.authentication.state.with(|state| state.bearer = Some(token));
        Ok(())
    }

    pub(crate) fn forget_pin(&self) {
        if self.uses_pin() {
            self.authentication.state.with(|state| state.bearer = None);
        }
    }

    /// Returns the token for the next request, and logs in first if that is due.
    pub(super) fn bearer(&self, deadline: Instant) -> Result<Option<Secret>> {
        let (bearer, is_due) = self.authentication.state.with(|state| {
            (state.bearer.clone(), state.renew_at.take_if(|at| *at <= Instant::now()).is_some())
        });
        match bearer {
            None if self.uses_pin() => Err(error!(CKR_USER_NOT_LOGGED_IN)),
            None => self.replace_bearer(None, deadline),
            // The old session is still valid, so a failed renewal must leave time to use it.
            Some(old) if is_due => {
                let halfway = Instant::now() + self.config.timeout / 2;
                let renewed = self.replace_bearer(Some(&old), halfway);
                let report = |error: &Error| log::write(format_args!("cannot renew: {error}"));
                Ok(renewed.inspect_err(report).unwrap_or(Some(old)))
            }
            current => Ok(current),
        }
    }

    /// Returns a token other than `old`, if the credential can provide one.
    pub(super) fn replace_bearer(
        &self,
        old: Option<&Secret>,
        deadline: Instant,
    ) -> Result<Option<Secret>> {
        let Authentication { state, logging_in } = &self.authentication;
        match &self.config.credential {
            Credential::Token(_) | Credential::ClientCertificate => Ok(None),
            // This logs the application out, so that it can give a new PIN.
            Credential::Pin => {
                state.with(|state| state.bearer.take_if(|bearer| Some(&*bearer) == old));
                Ok(None)
            }
            Credential::TokenFile(path) => {
                let token = self.authentication.current_secret(path);
                state.with(|state| state.bearer = Some(Arc::clone(&token)));
                Ok(Some(token).filter(|token| Some(token) != old))
            }
            Credential::Login(method, path) => {
                // Threads share one login, because a machine's secret can have a limited number of uses.
                let process = std::process::id();
                while logging_in.swap(process, Ordering::AcqRel) == process {
                    ensure!(Instant::now() < deadline, CKR_DEVICE_ERROR, "the login took too long");
                    std::thread::sleep(LOGIN_POLL_INTERVAL);
                }
                let _turn = LoginTurn(logging_in);
                match state.with(|state| state.bearer.clone()) {
                    Some(renewed) if Some(&renewed) != old => Ok(Some(renewed)),
                    _ => self.log_in(*method, path, deadline).map(Some),
                }
            }
        }
    }

    fn log_in(&self, method: LoginMethod, file: &Path, deadline: Instant) -> Result<Secret> {
        let secret = self.authentication.current_secret(file);
        let field = |wanted| (method == wanted).then(|| secret.as_str().to_owned());
        let mut login = Login {
            method,
            issuer: None,
            jwt: field(LoginMethod::Jwt),
            machine: None,
            secret: field(LoginMethod::Machine),
            ttl: None,
            recipient: None,
        };
        let request = self.request(RequestKind::Other, "/v1/auth/login".into())?.with_body(&login);
        login.jwt.zeroize();
        login.secret.zeroize();
        let request = Request { deadline, ..request };
        let session: Session = parse(&request, &self.send(&request, None)?)?;
        let token = session.token.map(Zeroizing::new).filter(|token| is_token(token));
        let token =
            Arc::new(token.ok_or_else(|| error!(CKR_DEVICE_ERROR, "the login gave no token"))?);
        // If the local clock is so far ahead that the session looks expired, only a 401 renews it.
        let lifetime = session.expires_at.0.checked_sub(Time::now().0).map(Duration::from_millis);
        self.authentication.state.with(|state| {
            state.bearer = Some(Arc::clone(&token));
            state.renew_at = lifetime.map(|lifetime| Instant::now() + lifetime * 9 / 10);
        });
        Ok(token)
    }
}

/// Whether the text can be sent in a header.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
