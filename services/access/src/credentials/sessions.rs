//! Logins exchange a credential for a session token. The session acts as the same principal, and is
//! revoked together with that credential.

use std::collections::BTreeSet;

use model::{IssueToken, Principal, RevokeToken, Session, TokenDetails, view};
use model_types::{Scope, Span, TokenId};
use pipeline::{
    BeKnown, Caller, Changed, Credential, Error, Invocation, Minted, Seen, Sight, mint,
};
use zeroize::Zeroizing;

use crate::validate::invalid;
use crate::credentials::login::Shown;
use crate::messages;
use crate::service::Access;
use crate::{bindings, render};

pub(crate) const SESSION_MAX: Span = Span::from_hours(1);

impl Access {
    /// Creates a session, and returns its metadata and its secret token separately.
    pub async fn log_in(
        &self,
        invocation: &mut Invocation,
        shown: &Shown,
    ) -> Result<Changed<(messages::Session, Zeroizing<String>)>, Error> {
        let credential = match self.review(invocation, shown).await? {
            Some(reviewed) => reviewed,
            None => shown.credential().unwrap_or_else(|| invocation.credential.clone()),
        };
        let mut login = Invocation { credential, idempotency: None, ..invocation.clone() };
        let Minted { id, text, digest } = mint(self.local.seams(), "sr", "")?;
        let mut begun = None;
        let decide = |sight: &Sight<'_>| {
            let token = session(sight, &sight.request().credential, shown, (id, digest))?;
            begun.clone_from(&token.details.session);
            Ok(token)
        };
        let result = self.requests.commit_self_service(&mut login, decide).await;
        // Copy the progress back even if the login failed: it contains the audit record's index,
        // and any issuer whose keys must be refetched.
        invocation.progress = login.progress;
        let made = result?;
        let (Some(Session { principal, groups, .. }), Some(end)) = (begun, made.value.expires_at)
        else {
            return Err(Error::Internal("the login did not create a session".into()));
        };
        let session = messages::Session {
            id: id.to_string(),
            token: None,
            sealed: None,
            expires_at: render::time(end),
            groups: render::groups(&principal, &groups),
            principal: principal.to_string(),
        };
        Ok(made.map(|_| (session, text)))
    }

    /// Revokes the session that authenticates this request.
    pub async fn log_out(&self, invocation: &mut Invocation) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| match &sight.caller().token {
            Some((id, details)) if details.session.is_some() => Ok(RevokeToken { id: *id }),
            Some(_) | None => {
                Err(invalid("this credential is not a session, so it cannot be logged out"))
            }
        };
        self.requests.commit_self_service(invocation, decide).await
    }

    /// Returns the caller's identity and role bindings.
    pub async fn caller(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Seen<messages::Caller>, Error> {
        let look = |sight: &Sight<'_>| {
            let Caller { principal, subject, expires_at, .. } = &**sight.caller();
            Ok(messages::Caller {
                principal: principal.to_string(),
                method: subject.method().into(),
                mfa: subject.mfa(),
                groups: subject.groups().iter().map(|id| format!("group:{id}")).collect(),
                expires_at: expires_at.map(render::time),
                bindings: bindings::of_caller(sight, sight.caller())?
                    .iter()
                    .map(render::binding)
                    .collect(),
            })
        };
        self.requests.read::<BeKnown, _>(invocation, look).await
    }
}

fn session(
    sight: &Sight<'_>,
    credential: &Credential,
    shown: &Shown,
    (id, digest): (TokenId, [u8; 32]),
) -> Result<IssueToken, Error> {
    let Caller { principal, subject, verified, .. } = &**sight.caller();
    let (method, mfa) = (subject.method(), subject.mfa());
    let mut session = Session {
        principal: principal.clone(),
        groups: Vec::new(),
        method,
        mfa,
        vouched: None,
        secret: None,
    };
    let mut details = TokenDetails::default();
    let is_of = |name: &str| shown.of.as_deref().is_none_or(|of| of == name);
    let (longest, until) = match (verified, principal, credential) {
        (Some(verified), ..)
            if is_of(&verified.vouched.issuer) && verified.identity.session_until > sight.now() =>
        {
            session.groups.clone_from(&verified.identity.groups);
            session.vouched = Some(verified.vouched.clone());
            details.is_of_cluster = true;
            (SESSION_MAX, Some(verified.identity.session_until))
        }
        (_, Principal::Machine(machine), Credential::Secret { digest }) => {
            let found = view::machine(sight, *machine)?.zip(view::secret_by_digest(sight, digest)?);
            let found = found.filter(|(it, _)| is_of(&it.name) || is_of(&it.id.to_string()));
            let (machine, secret) = found.ok_or(Error::Unauthenticated)?;
            if sight.site_of(&Scope::Namespace(machine.namespace.clone()))?.is_frozen() {
                return Err(Error::Frozen);
            }
            (session.secret, details.namespace, details.source) =
                (Some(secret.id), machine.namespace, secret.source);
            (machine.session_ttl, None)
        }
        // A token cannot be exchanged for a session, because the session could outlive the token.
        _ => return Err(Error::Unauthenticated),
    };
    if shown.ttl == Some(Span(0)) {
        return Err(Error::invalid_field("ttl", "`ttl` must be greater than zero"));
    }
    (details.ttl, details.session) =
        (Some(shown.ttl.unwrap_or(longest).min(longest)), Some(session));
    Ok(IssueToken {
        id,
        name: principal.to_string(),
        digest,
        details,
        until,
        roles: BTreeSet::new(),
    })
}
