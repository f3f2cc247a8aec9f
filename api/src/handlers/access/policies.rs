//! Handlers for managing and testing policies, and for explaining access decisions.

use gateway::requests::{
    DeletePolicy, Explain, ListPolicies, PutPolicy, ShowPolicy, ShowPolicySchema, TestPolicy,
    WhoCan,
};
use gateway::{Dispatcher, Services};
use model_types::{KeyId, KeyName};
use pipeline::RequestTarget;

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn put(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request =
        PutPolicy { place: call.scope()?, id: call.path_name("policy")?, new: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |(put, is_new)| {
        Reply::put(&put, is_new)
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response = dispatcher
        .dispatch(
            &call.request,
            &ListPolicies { place: call.scope()?, page: pagination::page(&call)? },
        )
        .await?;
    Reply::from_read(response, |(policies, last)| {
        Reply::json(&wire::Policies { policies, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ShowPolicy { place: call.scope()?, id: call.path_name("policy")? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, reply_with_revision)
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = DeletePolicy { place: call.scope()?, id: call.path_name("policy")? };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn schema(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::json(&dispatcher.dispatch(&call.request, &ShowPolicySchema {}).await?)
}

pub(crate) async fn test(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = TestPolicy { place: call.scope()?, asked: call.json()? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn explain(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let query = Box::new(call.json::<wire::Explain>()?);
    let place = target_scope(&dispatcher, &call, query.key.as_deref()).await?;
    let request = Explain { place, asked: query };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn who_can(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let query = Box::new(call.json::<wire::WhoCan>()?);
    let place = target_scope(&dispatcher, &call, query.key.as_deref()).await?;
    let request = WhoCan { place, asked: query };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn who_could(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let question = call.json::<wire::WhoCould>()?;
    // The leader records this request without checking the lookup of its key.
    dispatcher.wait_until_current(&call.request).await?;
    let target = target_scope(&dispatcher, &call, Some(&question.key)).await?;
    Reply::json(&dispatcher.who_could(&call.request, target, &question).await?)
}

/// Resolves a key's name or id. Without the prefix `id:`, a name takes precedence over an id.
async fn target_scope(
    dispatcher: &Dispatcher<Services>,
    call: &RestRequest,
    key: Option<&str>,
) -> Result<RequestTarget, ApiError> {
    let Some(text) = key else { return Ok(RequestTarget::Namespace) };
    let digits = text.strip_prefix("id:");
    let id = KeyId::parse_any(digits.unwrap_or(text));
    // An unknown id keeps a name, so that the leader checks the caller's permission first.
    let name = match id.filter(|_| digits.is_some()) {
        Some(id) => KeyName::new(format!("unknown-id-{id}")),
        None => KeyName::new(text),
    };
    let name = name.map_err(|reason| ApiError::invalid(format!("`key`: {reason}")))?;
    if let Some(id) = id
        && (digits.is_some() || dispatcher.find_named_key(&call.request, &name).await?.is_none())
        && let Some(found) = dispatcher.find_key_name(&call.request, id).await?
    {
        return Ok(RequestTarget::Key(found));
    }
    Ok(RequestTarget::Key(name))
}

#[expect(clippy::needless_pass_by_value, reason = "`Reply` passes the response by value")]
fn reply_with_revision(policy: wire::Policy) -> HandlerResult {
    Ok(Reply::json(&policy)?.with_revision(policy.revision))
}
