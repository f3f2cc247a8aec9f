//! `/v1/tokens`: bearer tokens.

use axum::http::StatusCode;
use gateway::asks::{CreateToken, ListSeenTokens, ListTokens, RenewToken, RevokeToken};
use gateway::{Edge, Services};
use wire::TokenKind;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::problem::Refusal;
use crate::reply::Reply;
use crate::route::Parameter;

pub(crate) const LIST: &[Parameter] = &[
    page::SIZE,
    page::TOKEN,
    Parameter { name: "kind", words: &["token", "session"], describe: "`token` when absent" },
];

pub(crate) async fn create(edge: Edge<Services>, call: Call) -> Answer {
    let ask = CreateToken { new: new_token(&call)?, is_confined: call.names_namespace() };
    Reply::changed(edge.ask(&call.request, &ask).await?, |(id, secret)| {
        created_reply(&id.to_string(), &secret)
    })
}

/// A child needs no name.
fn new_token(call: &Call) -> Result<wire::CreateToken, Refusal> {
    call.json().or_else(|refusal| {
        let fields = call.json::<serde_json::Map<String, serde_json::Value>>().ok();
        let named = fields
            .filter(|it| it.contains_key("parent") && !it.contains_key("name"))
            .and_then(|mut it| {
                it.insert("name".into(), "child".into());
                serde_json::from_value(it.into()).ok()
            });
        named.ok_or(refusal)
    })
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let kind = call.parameter("kind").and_then(|it| it.parse().ok()).unwrap_or(TokenKind::Token);
    let seen = edge.ask(&call.request, &ListTokens { kind, page: page::page(&call)? }).await?;
    Reply::seen(seen, |(tokens, last)| {
        Reply::json(&wire::Tokens { tokens, next_page_token: page::token(last) })
    })
}

pub(crate) async fn seen(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ListSeenTokens { node: call.node_id()? }).await?;
    Reply::seen(seen, |tokens| Reply::json(&wire::Tokens { tokens, next_page_token: None }))
}

pub(crate) async fn renew(edge: Edge<Services>, call: Call) -> Answer {
    let wire::RenewToken { ttl } = call.json_or_default()?;
    let renewed = edge.ask(&call.request, &RenewToken { id: call.token_id()?, ttl }).await?;
    Reply::changed(renewed, |token| Reply::json(&token))
}

pub(crate) async fn revoke(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(edge.ask(&call.request, &RevokeToken { id: call.token_id()? }).await?, |()| {
        Ok(Reply::done())
    })
}

/// An id and the secret that goes with it: the one time that it is seen.
pub(crate) fn created_reply(id: &str, secret: &str) -> Answer {
    #[derive(serde::Serialize)]
    struct Created<'a> {
        id: &'a str,
        token: &'a str,
    }
    // Borrowed rather than put into the wire's type, whose string would not be wiped.
    let size = id.len() + secret.len() + 32;
    Ok(Reply::secret(&Created { id, token: secret }, size)?.status(StatusCode::CREATED))
}
