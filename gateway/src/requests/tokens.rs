//! Requests that manage access tokens.

use access_service::{ListPage, TokenInfo, TokenSelector, messages};
use model_types::{NodeId, TokenId};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use values::TokenKind;
use zeroize::Zeroizing;

use super::attributes::{grant_attributes, token_scope};
use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a bearer token. If `is_confined` is set, all its roles apply only in the request's
    /// namespace.
    CreateToken {
        new: messages::CreateToken,
        is_confined: bool,
    } -> ChangeResponse<(TokenId, Zeroizing<String>)>,
        on grant_attributes(token_scope(&request.new, request.is_confined), &request.new.roles),
        services.access.create_token(context, &request.new, request.is_confined);

    /// Lists the bearer tokens.
    ListTokens { kind: TokenKind, page: Page } -> ListPage<messages::Token>,
        on RequestTarget::Namespace,
        services.access.list_tokens(context, request.kind, &request.page);

    /// Lists the bearer tokens that a node may have seen, so that they can be revoked if that node is
    /// compromised.
    ListSeenTokens { node: NodeId } -> ReadResponse<Vec<messages::Token>>,
        on RequestTarget::Cluster, services.access.tokens_seen_by(context, request.node);

    /// Revokes a bearer token.
    RevokeToken { id: TokenId } -> ChangeResponse<()>,
        on RequestTarget::Namespace,
        services.access.revoke_token(context, request.id);

    /// Extends the lifetime of a bearer token.
    RenewToken {
        id: TokenId,
        ttl: Option<values::Span>,
        /// Whether the token may also expire sooner than before.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_shorten: bool,
    } -> ChangeResponse<messages::Token>,
        on RequestTarget::Namespace,
        services.access.renew_token(context, request.id, request.ttl, request.may_shorten);

    /// Describes one token or session.
    ShowToken { selector: TokenSelector } -> ReadResponse<TokenInfo>,
        on RequestTarget::Cluster, services.access.show_token(context, &request.selector);
}
