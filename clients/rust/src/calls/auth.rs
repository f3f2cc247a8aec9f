//! Sessions, who a caller is, and the revocation of what others have issued.

use wire::{Caller, Login, LoginIssuer, RefuseCredential, RevokePrincipal, Session};

use super::Call;
use crate::session::login_request;
use crate::{Answered, Client, Error, Request};

impl Client {
    /// Exchanges a credential for a session. The token of this client is not sent.
    ///
    /// A login has no idempotency key, since nobody is known yet whose it could be. One without an answer is
    /// repeated, which may leave a session that nobody holds. The secret of a machine may be good for one
    /// login only, so that login is not repeated.
    pub async fn login(&self, body: &Login) -> Result<Answered<Session>, Error> {
        self.without_token().answered(login_request(body)).await
    }

    /// Ends the session that this client uses.
    pub async fn logout(&self) -> Result<(), Error> {
        self.do_it::<()>("/v1/auth/logout", None).await
    }

    pub fn whoami(&self) -> Call<'_, Caller> {
        self.value(Ok(Request::get("/v1/auth/self")))
    }

    /// The issuers at which people can log in. It takes no credential.
    pub async fn login_issuers(&self) -> Result<Vec<LoginIssuer>, Error> {
        self.without_token().value(Ok(Request::get("/v1/auth/issuers"))).await
    }

    pub async fn revoke_principal(&self, body: &RevokePrincipal) -> Result<(), Error> {
        self.do_it("/v1/principals/revoke", Some(body)).await
    }

    pub async fn refuse_credential(&self, body: &RefuseCredential) -> Result<(), Error> {
        self.do_it("/v1/credentials/refuse", Some(body)).await
    }
}
