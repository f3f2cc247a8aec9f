//! Bearer tokens of the form `sr.<id>.<secret>`. The cluster stores only their SHA-256 hash.

use std::collections::BTreeSet;

use model::{
    Binding, CreateToken, Holder, IssueToken, Principal, Records, Reject, RenewToken, RevokeToken,
    Token, TokenDetails, usual_scope, view,
};
use model_types::limits::TOKEN_NAME_MAX;
use model_types::text::is_plain_line;
use model_types::{NodeId, Right, Scope, Span, TokenId, TokenRole};
use pipeline::{
    BeKnown, ChangeAccess, Changed, EntityKind, Error, Invocation, Minted, Page, ReadAccess, Seen,
    Sight, mint,
};
use values::TokenKind;
use zeroize::Zeroizing;

use crate::escalation::Ceiling;
use crate::validate::{self, invalid};
use crate::messages;
use crate::service::{Access, Listed, begun, paged};
use crate::render;

/// The maximum number of ancestors of a child token. Every request with the child reads all of
/// them.
const PARENTS_MAX: usize = 3;

impl Access {
    /// Checks that the request has a valid credential, without requiring any permission.
    pub async fn authenticate(&self, invocation: &mut Invocation) -> Result<(), Error> {
        self.requests.authorize::<BeKnown>(invocation).await.map(|permit| drop(permit.spend()))
    }

    /// Creates a token and returns its id and secret. If `is_confined`, all its roles are granted
    /// in the request's namespace.
    pub async fn create_token(
        &self,
        invocation: &mut Invocation,
        new: &messages::CreateToken,
        is_confined: bool,
    ) -> Result<Changed<(TokenId, Zeroizing<String>)>, Error> {
        let Minted { id, text, digest } = mint(self.local.seams(), "sr", "")?;
        // A validation error is only returned after the caller has been authorized.
        let token = token(invocation, (id, digest), new, is_confined);
        self.system.ensure_access_control(invocation.deadline).await?;
        let made = if new.parent.is_some() {
            self.requests.commit_self_service(invocation, |sight| child(sight, token?)).await?
        } else if self.local.has_access() {
            self.change(invocation, |sight| within_ceiling(sight, token?)).await?
        } else {
            let permit = self.requests.authorize::<ChangeAccess>(invocation).await?;
            self.requests.commit(invocation, permit, of_older_format(token?, is_confined)?).await?
        };
        Ok(made.map(|token| (token.id, text)))
    }

    pub async fn tokens(
        &self,
        invocation: &mut Invocation,
        kind: TokenKind,
        page: &Page,
    ) -> Result<Listed<messages::Token>, Error> {
        let look = |sight: &Sight<'_>| {
            let (list, after) =
                ((&sight.request().namespace, kind == TokenKind::Session), page.after.as_deref());
            let mut tokens = Vec::new();
            if view::access(sight)?.is_some() {
                for id in view::token_ids(sight, list, after, page.size + 1)? {
                    tokens.extend(view::token(sight, id)?);
                }
            } else if kind == TokenKind::Token {
                tokens = view::tokens(sight)?;
                tokens.retain(|token| Some(token.place().as_str()) > after);
                tokens.sort_by_cached_key(Token::place);
            }
            let (tokens, next) = paged(tokens, page, Token::place);
            let (sees_all, mut listed) =
                (sight.may(Right::ListTokens, &Scope::Cluster)?, Vec::new());
            for token in &tokens {
                if sees_all
                    || view::token_details(sight, token.id)?.is_none_or(|it| !it.is_of_cluster)
                {
                    listed.push(show(sight, token, sees_all)?);
                }
            }
            Ok((listed, next))
        };
        self.requests.read::<ReadAccess, _>(invocation, look).await
    }

    /// Revokes a token. A token needs no permission to revoke itself or its descendants.
    pub async fn revoke_token(
        &self,
        invocation: &mut Invocation,
        id: TokenId,
    ) -> Result<Changed<()>, Error> {
        let own = |sight: &Sight<'_>| {
            let shown = sight.caller().token.as_ref().map(|(id, _)| *id);
            (shown == Some(id) || is_ancestor(sight, id)?)
                .then_some(RevokeToken { id })
                .ok_or(Error::Forbidden)
        };
        if self.requests.read_authenticated_locally(invocation, own).is_ok() {
            return self.requests.commit_self_service(invocation, own).await;
        }
        let look = |sight: &Sight<'_>| reach(sight, id, Right::RevokeToken);
        let (permit, _) = self.requests.decide::<ChangeAccess, _>(invocation, look).await?;
        self.requests.commit(invocation, permit, RevokeToken { id }).await
    }

    /// Extends a token's lifetime. The caller must be an ancestor of the token, or be allowed to
    /// create an equivalent token.
    pub async fn renew_token(
        &self,
        invocation: &mut Invocation,
        id: TokenId,
        ttl: Option<values::Span>,
    ) -> Result<Changed<messages::Token>, Error> {
        let renewal = |sight: &Sight<'_>| {
            let details = view::token_details(sight, id)?.ok_or_else(|| missing(id))?;
            let whole = details.ttl.filter(|_| details.session.is_none() && !details.is_recovery);
            let never = || {
                Error::WrongState(
                    "sessions, recovery tokens and tokens that never expire cannot be renewed"
                        .into(),
                )
            };
            let whole = whole.ok_or_else(never)?;
            Ok(RenewToken { id, ttl: ttl.map_or(whole, |it| Span(it.0)).min(whole) })
        };
        let done =
            if self.requests.read_authenticated_locally(invocation, |sight| is_ancestor(sight, id))
                == Ok(true)
            {
                let decide = |sight: &Sight<'_>| {
                    let details = view::token_details(sight, id)?;
                    let details = details.filter(|it| it.namespace == sight.request().namespace);
                    check_home(sight, &details.ok_or_else(|| missing(id))?)?;
                    renewal(sight)
                };
                self.requests.commit_self_service(invocation, decide).await?
            } else {
                let decide = |sight: &Sight<'_>| {
                    let ceiling = Ceiling::of(sight)?;
                    for binding in reach(sight, id, Right::CreateToken)? {
                        ceiling.check_role(binding.role, &binding.scope)?;
                    }
                    renewal(sight)
                };
                self.change(invocation, decide).await?
            };
        done.try_map(|()| {
            self.local
                .read(|view| show(view, &view::token(view, id)?.ok_or_else(|| missing(id))?, false))
        })
    }

    /// Lists the tokens used since `node` joined the cluster, whose secrets that node may have
    /// seen.
    pub async fn seen_by(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
    ) -> Result<Seen<Vec<messages::Token>>, Error> {
        let seen = self.requests.read::<ReadAccess, _>(invocation, |view| {
            let member = view::member(view, node)?
                .ok_or_else(|| Error::not_found(EntityKind::Node, format!("node {node}")))?;
            let (mut seen, mut page) = (Vec::new(), view::tokens_after(view, None)?);
            while let Some(last) = page.last().map(|token| token.id) {
                for token in &page {
                    // Allow one second of slack, because a token's last use is only recorded to the
                    // second.
                    let used = view::token_use(view, token.id)?;
                    if used.is_some_and(|at| at.plus(Span(1_000)) >= member.joined_at) {
                        seen.push(show(view, token, true)?);
                    }
                }
                page = view::tokens_after(view, Some(last))?;
            }
            Ok(seen)
        });
        seen.await
    }
}

/// Validates the request and builds the token to issue. Does not check for privilege escalation.
fn token(
    invocation: &Invocation,
    (id, digest): (TokenId, [u8; 32]),
    new: &messages::CreateToken,
    is_confined: bool,
) -> Result<IssueToken, Error> {
    let (name, namespace) = (new.name.clone(), invocation.namespace.clone());
    if name.is_empty() || name.len() > TOKEN_NAME_MAX || !is_plain_line(&name) {
        return Err(Error::invalid_field(
            "name",
            format!(
                "`name` must be 1 to {TOKEN_NAME_MAX} bytes without control or invisible characters"
            ),
        ));
    }
    let ttl = new.ttl.map(|ttl| Span(ttl.0));
    if ttl == Some(Span(0)) {
        return Err(Error::invalid_field("ttl", "`ttl` must be greater than zero"));
    }
    if is_confined && new.roles.contains(&TokenRole::Operator) {
        return Err(invalid("`operator` is a cluster-wide role: create the token at /v1/tokens"));
    }
    let scope =
        |role| if is_confined { Scope::Namespace(namespace.clone()) } else { usual_scope(role) };
    let roles = new.roles.iter().map(|role| (scope(*role), *role)).collect();
    let source = validate::sources(&new.source)?;
    let details = TokenDetails { namespace, source, ttl, ..TokenDetails::default() };
    Ok(IssueToken { id, name, digest, details, until: None, roles })
}

fn within_ceiling(sight: &Sight<'_>, mut token: IssueToken) -> Result<IssueToken, Error> {
    if token.roles.iter().any(|(scope, _)| *scope == Scope::Cluster) {
        sight.permit(Right::CreateToken, &Scope::Cluster, sight.context())?;
    }
    let ceiling = Ceiling::of(sight)?;
    token.roles.iter().try_for_each(|(scope, role)| ceiling.check_role(*role, scope))?;
    token.details.owner = Some(sight.caller().principal.clone());
    token.details.persons = ceiling.heirs();
    Ok(token)
}

fn child(sight: &Sight<'_>, mut token: IssueToken) -> Result<IssueToken, Error> {
    begun(sight)?;
    let (caller, ceiling) = (sight.caller(), Ceiling::of(sight)?);
    let (parent, of_parent) = caller
        .token
        .as_ref()
        .ok_or_else(|| invalid("only a token or session can create a child token: log in first"))?;
    token.roles.iter().try_for_each(|(scope, role)| ceiling.check_child(*role, scope))?;
    // Creating a child requires no permission, so keep a child without roles in its parent's
    // namespace. Otherwise it could use up another namespace's quota.
    if token.roles.is_empty() {
        token.details.namespace = of_parent.namespace.clone();
        token.details.is_of_cluster = of_parent.is_of_cluster;
    }
    check_home(sight, &token.details)?;
    if of_parent.parents.len() >= PARENTS_MAX {
        return Err(invalid(format!("a token must have at most {PARENTS_MAX} ancestors")));
    }
    token.details.parents = of_parent.parents.iter().chain([parent]).copied().collect();
    token.details.owner = Some(caller.principal.clone());
    token.details.persons = ceiling.heirs();
    Ok(IssueToken { until: caller.expires_at, ..token })
}

/// Checks that a child token's namespace exists and is not frozen. A parent's requests for its
/// child skip the usual authorization, which would check this.
fn check_home(sight: &Sight<'_>, child: &TokenDetails) -> Result<(), Error> {
    let home = sight.site_of(&Scope::Namespace(child.namespace.clone()))?;
    if !home.namespace_exists() {
        return Err(Error::not_found(
            EntityKind::Namespace,
            format!("the namespace {}", child.namespace),
        ));
    }
    if home.is_frozen() && !child.is_of_cluster { Err(Error::Frozen) } else { Ok(()) }
}

fn of_older_format(token: IssueToken, is_confined: bool) -> Result<CreateToken, Error> {
    let IssueToken { id, name, digest, details, roles, .. } = token;
    let roles: BTreeSet<_> = roles.into_iter().map(|(_, role)| role).collect();
    if is_confined || roles.contains(&TokenRole::Admin) || !details.source.is_empty() {
        return Err(Reject::no_access().into());
    }
    Ok(CreateToken { id, name, digest, roles, ttl: details.ttl })
}

fn is_ancestor(sight: &Sight<'_>, id: TokenId) -> Result<bool, Error> {
    let both = sight.caller().token.as_ref().zip(view::token_details(sight, id)?);
    Ok(both.is_some_and(|((shown, _), details)| details.parents.contains(shown)))
}

/// Returns the bindings of a token in the request's namespace. Managing a cluster-wide token
/// requires `right` at cluster scope.
fn reach(sight: &Sight<'_>, id: TokenId, right: Right) -> Result<Vec<Binding>, Error> {
    let details = view::token_details(sight, id)?;
    if details.as_ref().is_some_and(|it| it.namespace != sight.request().namespace) {
        return Err(missing(id));
    }
    let TokenDetails { is_of_cluster, session, .. } = details.unwrap_or_default();
    if is_of_cluster {
        sight.permit(right, &Scope::Cluster, sight.context())?;
    }
    crate::bindings::in_reach(sight, session.map_or(Principal::Token(id), |it| it.principal), right)
}

fn missing(id: TokenId) -> Error {
    Error::not_found(EntityKind::Token, format!("the token {id}"))
}

/// Converts a token to its response type. Unless `sees_all` is set, bindings in other namespaces
/// are hidden.
fn show(records: &impl Records, token: &Token, sees_all: bool) -> Result<messages::Token, Error> {
    let (details, own) = (view::token_details(records, token.id)?, Principal::Token(token.id));
    let mut bindings = view::bindings_of(records, &Holder::Principal(own.clone()))?;
    let home = details.as_ref().map(|it| &it.namespace);
    bindings.retain(|it| sees_all || it.scope == Scope::Cluster || it.scope.namespace() == home);
    let roles: BTreeSet<_> = match details {
        Some(_) => bindings.iter().map(|it| it.role).filter(|it| *it != TokenRole::Admin).collect(),
        None => token.roles.clone(),
    };
    let TokenDetails { namespace, owner, source, parents, session, .. } =
        details.unwrap_or_default();
    Ok(messages::Token {
        id: token.id.to_string(),
        name: token.name.clone(),
        roles: roles.into_iter().map(Into::into).collect(),
        created_at: render::time(token.created_at),
        expires_at: token.expires_at.map(render::time),
        namespace: Some(namespace.into()),
        kind: Some(if session.is_some() { TokenKind::Session } else { TokenKind::Token }.into()),
        principal: Some(session.map_or(own, |it| it.principal).to_string()),
        owner: owner.map(|owner| owner.to_string()),
        parent: parents.last().map(TokenId::to_string),
        source: render::networks(&source),
        bindings: bindings.iter().map(render::binding).collect(),
        last_used_at: view::token_use(records, token.id)?.map(render::time),
    })
}
