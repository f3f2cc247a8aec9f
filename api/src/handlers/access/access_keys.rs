//! `/v1/access-keys`: the credentials with which AWS clients sign requests.

use axum::http::StatusCode;
use gateway::requests::{CreateAccessKey, ListAccessKeys, RevokeAccessKey};
use gateway::{CreatedAccessKey, Dispatcher, Services, XksOptions};
use wire::{AccessKeyKind, SecretText, TokenRole};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::{self, HandlerResult};
use crate::response::reply::Reply;

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::CreateAccessKey { name, roles, principal, ttl, session, kind, keys } = call.json()?;
    let mut new = values::CreateAccessKey { name, roles, principal, ttl, session };
    if kind == AccessKeyKind::Kms && keys.is_some() {
        return Err(ApiError::invalid("`keys` needs the `kind` xks"));
    }
    let xks = (kind == AccessKeyKind::Xks).then_some(XksOptions { keys });
    if xks.is_some() && new.principal.is_none() {
        new.roles.get_or_insert_with(|| vec![TokenRole::User]);
    }
    let request = CreateAccessKey { new, xks };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |created| {
        let CreatedAccessKey { key, secret, session_token } = created;
        let body = wire::CreatedAccessKey {
            id: key.id,
            access_key_id: key.access_key_id,
            secret_access_key: SecretText::new(&secret),
            session_token: session_token.map(|token| SecretText::new(&token)),
            principal: key.principal,
            arn: key.arn,
            expires_at: key.expires_at,
            xks_uri_path: key.kind.map(|_| format!("/{}/kms/xks/v1", call.request.namespace)),
        };
        Ok(Reply::secret(&body, json::length(&body)?)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ListAccessKeys { page: pagination::page(&call)? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |(access_keys, last)| {
        Reply::json(&wire::AccessKeys { access_keys, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn revoke(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = RevokeAccessKey { id: call.segment("id").to_owned() };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |()| {
        Ok(Reply::no_content())
    })
}
