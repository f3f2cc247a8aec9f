//! Logins exchange a credential for a session token. The session acts as the same principal, and is
//! revoked together with that credential.

use std::collections::BTreeSet;

use model::{
    IssueRenewableToken, IssueToken, Principal, RevokeToken, Session, Token, TokenDetails, view,
};
use model_types::{Scope, Span, TokenId};
use pipeline::{
    AuthenticatedOnly, AuthorizationContext, Caller, ChangeResponse, Credential, Error,
    MintedToken, ReadResponse, RequestContext, mint,
};
use values::LoginMethod;
use zeroize::Zeroizing;

use crate::credentials::login::LoginRequest;
use crate::messages;
use crate::service::AccessService;
use crate::validate::invalid;
use crate::{bindings, render};

pub(crate) const SESSION_TTL_MAX: Span = Span::from_hours(1);

impl AccessService {
    /// Creates a session, and returns its metadata and its secret token separately.
    pub async fn log_in(
        &self,
        request: &mut RequestContext,
        login_request: &LoginRequest,
    ) -> Result<ChangeResponse<(messages::Session, Zeroizing<String>)>, Error> {
        let credential = match self.review(request, login_request).await? {
            Some(reviewed) => reviewed,
            None => login_request.credential().unwrap_or_else(|| request.credential.clone()),
        };
        let mut login = RequestContext { credential, idempotency: None, ..request.clone() };
        let MintedToken { id, text, digest } = mint(self.local.environment(), "sr", "")?;
        let mut groups = Vec::new();
        let result = if matches!(login_request.method, LoginMethod::Token | LoginMethod::Link) {
            self.derive_session(&mut login, login_request, (id, digest)).await
        } else {
            let decide = |authz: &AuthorizationContext<'_>| {
                let token =
                    new_session(authz, &authz.request().credential, login_request, (id, digest))?;
                groups.extend(
                    token
                        .details
                        .session
                        .iter()
                        .flat_map(|it| render::groups(&it.principal, &it.groups)),
                );
                Ok(token)
            };
            let is_renewable =
                login_request.is_renewable && login_request.method == LoginMethod::Machine;
            self.issue_session(&mut login, is_renewable, decide).await
        };
        // The login ran in its own request context. Copy its `progress` to the original request
        // even after a failure, because it holds the index of the login's audit record and names
        // any JWT issuer whose signing keys must be refetched.
        request.progress = login.progress;
        result?.try_map(|Token { name: principal, expires_at, .. }| {
            let end =
                expires_at.ok_or_else(|| Error::Internal("the session does not expire".into()))?;
            let id = id.to_string();
            let expires_at = render::time(end);
            Ok((
                messages::Session { id, token: None, sealed: None, expires_at, groups, principal },
                text,
            ))
        })
    }

    pub(super) async fn issue_session(
        &self,
        login: &mut RequestContext,
        is_renewable: bool,
        decide: impl FnOnce(&AuthorizationContext<'_>) -> Result<IssueToken, Error> + Send,
    ) -> Result<ChangeResponse<Token>, Error> {
        if is_renewable {
            self.requests
                .commit_self_service(login, |authz| decide(authz).map(IssueRenewableToken))
                .await
        } else {
            self.requests.commit_self_service(login, decide).await
        }
    }

    /// Revokes the session that authenticates this request.
    pub async fn log_out(&self, request: &mut RequestContext) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| match &authz.caller().token {
            Some((id, details)) if details.session.is_some() => Ok(RevokeToken { id: *id }),
            Some(_) | None => {
                Err(invalid("this credential is not a session, so it cannot be logged out"))
            }
        };
        self.requests.commit_self_service(request, decide).await
    }

    /// Returns the caller's identity and role bindings.
    pub async fn show_caller(
        &self,
        request: &mut RequestContext,
    ) -> Result<ReadResponse<messages::Caller>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let Caller { principal, subject, expires_at, .. } = &**authz.caller();
            Ok(messages::Caller {
                principal: principal.to_string(),
                method: subject.method().into(),
                mfa: subject.mfa(),
                groups: subject.groups().iter().map(|id| format!("group:{id}")).collect(),
                expires_at: expires_at.map(render::time),
                bindings: bindings::caller_bindings(authz, authz.caller())?
                    .iter()
                    .map(render::binding)
                    .collect(),
            })
        };
        self.requests.read::<AuthenticatedOnly, _>(request, read).await
    }
}

fn new_session(
    authz: &AuthorizationContext<'_>,
    credential: &Credential,
    login_request: &LoginRequest,
    (id, digest): (TokenId, [u8; 32]),
) -> Result<IssueToken, Error> {
    let Caller { principal, subject, verified, .. } = &**authz.caller();
    let method = subject.method();
    let mfa = subject.mfa();
    let mut session = Session {
        principal: principal.clone(),
        groups: Vec::new(),
        method,
        mfa,
        vouched: None,
        secret: None,
    };
    let mut details = TokenDetails::default();
    let matches_name =
        |name: &str| login_request.of.as_deref().is_none_or(|expected| expected == name);
    let (ttl_max, until) = match (verified, principal, credential) {
        (Some(verified), ..)
            if matches_name(&verified.origin.issuer)
                && verified.identity.session_until > authz.now() =>
        {
            session.groups = verified.identity.stored_groups();
            session.vouched = Some(verified.origin.clone());
            details.is_of_cluster = true;
            (SESSION_TTL_MAX, Some(verified.identity.session_until))
        }
        (_, Principal::Machine(machine), Credential::Secret { digest }) => {
            let stored =
                view::machine(authz, *machine)?.zip(view::secret_by_digest(authz, digest)?);
            let stored =
                stored.filter(|(it, _)| matches_name(&it.name) || matches_name(&it.id.to_string()));
            let (machine, secret) = stored.ok_or(Error::Unauthenticated)?;
            if authz.load_resource(&Scope::Namespace(machine.namespace.clone()))?.is_frozen() {
                return Err(Error::Frozen);
            }
            (session.secret, details.namespace, details.source) =
                (Some(secret.id), machine.namespace, secret.source);
            (machine.session_ttl, None)
        }
        // A token needs the method `token`, whose session ends with it.
        _ => return Err(Error::Unauthenticated),
    };
    check_ttl(login_request)?;
    (details.ttl, details.session) =
        (Some(login_request.ttl.unwrap_or(ttl_max).min(ttl_max)), Some(session));
    Ok(IssueToken {
        id,
        name: principal.to_string(),
        digest,
        details,
        until,
        roles: BTreeSet::new(),
    })
}

pub(super) fn check_ttl(request: &LoginRequest) -> Result<(), Error> {
    if request.ttl == Some(Span(0)) {
        return Err(Error::invalid_field("ttl", "`ttl` must be greater than zero"));
    }
    Ok(())
}
