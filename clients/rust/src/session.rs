//! Attaches the current credential to each request, and logs in again when the session ends.

use std::path::Path;
use std::sync::Arc;

use http::header::AUTHORIZATION;
use http::{HeaderValue, Method};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};
use wire::{Login, LoginMethod, Session};
use zeroize::Zeroizing;

use crate::credential::{Credential, SharedSession, bearer};
use crate::digest::digest_of;
use crate::reloading::credential_file;
use crate::{Answered, Client, Error, Repeat, Request, Response};

/// The path of the health endpoint. Requests to it never trigger an automatic login, because
/// logging in needs a Raft quorum and health checks must work without one.
const HEALTH: &str = "/v1/sys/health";

impl Client {
    /// Sends a request to a live node, retries it where safe, and parses the response.
    pub async fn call<T: DeserializeOwned>(&self, request: Request) -> Result<Answered<T>, Error> {
        let response = self.response(request).await?;
        Ok(Answered { value: response.json()?, head: response.head() })
    }

    /// Like [`Client::call`], but returns the raw response. An HTTP error status is `Ok` here.
    pub async fn send(&self, mut request: Request) -> Result<Response, Error> {
        let deadline = Instant::now() + self.deadline;
        let session = self.authenticate(&mut request, deadline).await?;
        let response = self.send_until(&request, deadline).await?;
        if self.reauthenticate(session, &mut request, &response, deadline).await? {
            return self.send_until(&request, deadline).await;
        }
        Ok(response)
    }

    /// Returns a client that logs in on its first call and again whenever its session ends, even
    /// after [`Client::logout`]. Its clones share the session. `login.recipient` is ignored.
    #[must_use]
    pub fn with_login(&self, login: Login) -> Self {
        self.with_renewal(SharedSession::new(move || login.clone()))
    }

    /// Like [`Client::with_login`], but each login takes its JWT or machine secret from the current content
    /// of `file`.
    pub fn with_login_file(&self, login: Login, file: &Path) -> Result<Self, Error> {
        let field: fn(&mut Login) -> &mut Option<String> = match login.method {
            LoginMethod::Jwt | LoginMethod::Kubernetes => |login| &mut login.jwt,
            LoginMethod::Machine | LoginMethod::Token | LoginMethod::Link => {
                |login| &mut login.secret
            }
            LoginMethod::Certificate => {
                return Err(Error::Local(
                    "a certificate login takes no file: use `with_login`".to_owned(),
                ));
            }
        };
        let file = credential_file(file)?;
        Ok(self.with_renewal(SharedSession::new(move || {
            let mut login = login.clone();
            *field(&mut login) = Some(file.current().as_str().to_owned());
            login
        })))
    }

    fn with_renewal(&self, renewal: SharedSession) -> Self {
        Self { credential: Some(Credential::Session(Arc::new(renewal))), ..self.without_token() }
    }

    /// Sets the `Authorization` header unless it is already set. Returns the session used, if any.
    pub(crate) async fn authenticate(
        &self,
        request: &mut Request,
        deadline: Instant,
    ) -> Result<Option<&SharedSession>, Error> {
        let is_set =
            [&request.headers, &self.headers].iter().any(|it| it.contains_key(AUTHORIZATION));
        if is_set || request.path.starts_with(HEALTH) {
            return Ok(None);
        }
        let (value, session) = match &self.credential {
            None => return Ok(None),
            Some(Credential::TokenFile(file)) => (bearer(&file.current())?, None),
            Some(Credential::Session(session)) => {
                (Box::pin(self.session_bearer(session, deadline)).await?, Some(&**session))
            }
        };
        request.headers.insert(AUTHORIZATION, value);
        Ok(session)
    }

    /// Logs in again if `response` rejected the session token, and returns whether to resend the
    /// request. Resending cannot apply a change twice: if an earlier attempt may have been applied,
    /// the retry code has already turned the 401 into `outcome_unknown`.
    pub(crate) async fn reauthenticate(
        &self,
        session: Option<&SharedSession>,
        request: &mut Request,
        response: &Response,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let Some(session) = session.filter(|_| response.is_unauthenticated()) else {
            return Ok(false);
        };
        let old = request.headers.get(AUTHORIZATION);
        let new = Box::pin(self.replace_session(session, old, deadline)).await?;
        request.headers.insert(AUTHORIZATION, new);
        Ok(true)
    }

    async fn session_bearer(
        &self,
        session: &SharedSession,
        deadline: Instant,
    ) -> Result<HeaderValue, Error> {
        match session.bearer() {
            None => self.replace_session(session, None, deadline).await,
            // The session expires soon, so log in again, using at most half of the call's time
            // limit. If that fails, continue with the old session, which is still valid.
            Some(old) if session.claim_early_renewal() => {
                let half = deadline - self.deadline / 2;
                Ok(self.replace_session(session, Some(&old), half).await.unwrap_or(old))
            }
            Some(current) => Ok(current),
        }
    }

    /// Logs in and returns the new `Authorization` header. Skips the login if a concurrent call has
    /// already replaced the `old` one.
    async fn replace_session(
        &self,
        session: &SharedSession,
        old: Option<&HeaderValue>,
        deadline: Instant,
    ) -> Result<HeaderValue, Error> {
        let _lock = timeout_at(deadline, session.login_lock.lock()).await.map_err(|_| {
            let tried = vec!["login: no session before the deadline".to_owned()];
            Error::Unreachable { tried, maybe_done: false }
        })?;
        if let Some(current) = session.bearer().filter(|current| Some(current) != old) {
            return Ok(current);
        }
        let request = login_request(&Login { recipient: None, ..(session.login)() })?;
        let new: Session = self.send_until(&request, deadline).await?.json()?;
        let token = new.token.map(Zeroizing::new);
        let value =
            bearer(&token.ok_or_else(|| Error::Local("the login returned no token".to_owned()))?)?;
        session.store(digest_of(&[&request.body]), value.clone(), new.expires_at);
        Ok(value)
    }
}

/// Builds a login request. A machine login is never retried, because its secret may be single-use.
pub(crate) fn login_request(body: &Login) -> Result<Request, Error> {
    let repeat = if body.secret.is_some() { Repeat::Never } else { Repeat::Freely };
    Request::new(Method::POST, "/v1/auth/login", repeat).json(body)
}
