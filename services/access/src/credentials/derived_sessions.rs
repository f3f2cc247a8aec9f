//! Sessions that are made from a token or another session, for the web console.
//!
//! A derived session has no rights of its own: each of its requests is authenticated and authorized
//! as its parent. A sign-in link is a short-lived derived session whose secret works only for one login.

use std::collections::BTreeSet;

use model::{IssueToken, RedeemLink, Session, Token, TokenDetails, view};
use model_types::{Span, TokenId};
use pipeline::{
    AuthorizationContext, ChangeResponse, Credential, Error, MintedToken, RequestContext, mint,
};
use values::LoginMethod;
use zeroize::Zeroizing;

use crate::credentials::login::LoginRequest;
use crate::service::AccessService;
use crate::validate::invalid;

/// No session has this name, because a session is named after its principal.
pub(super) const LINK_NAME: &str = "sign-in link";
const LINK_TTL: Span = Span(5 * 60_000);
const SESSION_TTL_MAX: Span = Span::from_hours(12);

impl AccessService {
    /// Creates a sign-in link for the caller. Returns its record and its secret.
    pub async fn create_link(
        &self,
        request: &mut RequestContext,
    ) -> Result<ChangeResponse<(Token, Zeroizing<String>)>, Error> {
        let MintedToken { id, text, .. } = mint(self.local.environment(), "srl", "")?;
        let decide = |authz: &AuthorizationContext<'_>| {
            let reason = "only a token or a login session can create a sign-in link: log in first";
            let (parent, details) = authz
                .caller()
                .token
                .as_ref()
                .filter(|it| !it.1.is_derived_session())
                .ok_or_else(|| invalid(reason))?;
            let link = derive(
                authz,
                (*parent, details),
                (id, Credential::link_digest(text.as_bytes())),
                LINK_TTL,
            )?;
            Ok(IssueToken { name: LINK_NAME.into(), ..link })
        };
        Ok(self.requests.commit_self_service(request, decide).await?.map(|link| (link, text)))
    }

    /// Exchanges the token or the sign-in link that authenticates `login` for a session.
    pub(super) async fn derive_session(
        &self,
        login: &mut RequestContext,
        request: &LoginRequest,
        new: (TokenId, [u8; 32]),
    ) -> Result<ChangeResponse<Token>, Error> {
        super::sessions::check_ttl(request)?;
        let ttl = request.ttl.unwrap_or(SESSION_TTL_MAX).min(SESSION_TTL_MAX);
        if request.method == LoginMethod::Link {
            let redeem = |authz: &AuthorizationContext<'_>| {
                let (link, details) =
                    authz.caller().token.as_ref().ok_or(Error::Unauthenticated)?;
                let parent = *details.parents.last().ok_or(Error::Unauthenticated)?;
                let details = view::token_details(authz, parent)?.ok_or(Error::Unauthenticated)?;
                Ok(RedeemLink {
                    link: *link,
                    session: derive(authz, (parent, &details), new, ttl)?,
                })
            };
            self.requests.commit_self_service(login, redeem).await
        } else {
            let exchange = |authz: &AuthorizationContext<'_>| {
                // A derived session that could be exchanged again would never have to end.
                let token = authz.caller().token.as_ref().filter(|it| !it.1.is_derived_session());
                let (parent, details) = token.ok_or(Error::Unauthenticated)?;
                derive(authz, (*parent, details), new, ttl)
            };
            self.issue_session(login, request.is_renewable, exchange).await
        }
    }
}

fn derive(
    authz: &AuthorizationContext<'_>,
    (parent, details): (TokenId, &TokenDetails),
    (id, digest): (TokenId, [u8; 32]),
    ttl: Span,
) -> Result<IssueToken, Error> {
    let caller = authz.caller();
    let session = Session {
        principal: caller.principal.clone(),
        groups: Vec::new(),
        method: caller.subject.method(),
        mfa: caller.subject.mfa(),
        vouched: None,
        secret: None,
    };
    let parents = details.parents.iter().copied().chain([parent]).collect();
    Ok(IssueToken {
        id,
        name: caller.principal.to_string(),
        digest,
        details: TokenDetails {
            parents,
            ttl: Some(ttl),
            session: Some(session),
            ..details.clone()
        },
        until: view::token(authz, parent)?.ok_or(Error::Unauthenticated)?.expires_at,
        roles: BTreeSet::new(),
    })
}
