//! Handlers for managing and testing policies, and for explaining access decisions.

use gateway::requests::{
    DeletePolicy, Explain, ListPolicies, PutPolicy, ShowPolicy, ShowPolicySchema, TestPolicy,
    WhoCan,
};
use gateway::{Dispatcher, Services};
use model_types::KeyName;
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
    let request = Explain { place: target_scope(query.key.as_deref())?, asked: query };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn who_can(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let query = Box::new(call.json::<wire::WhoCan>()?);
    let request = WhoCan { place: target_scope(query.key.as_deref())?, asked: query };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn who_could(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let question = call.json::<wire::WhoCould>()?;
    let target = target_scope(Some(&question.key))?;
    Reply::json(&dispatcher.who_could(&call.request, target, &question).await?)
}

fn target_scope(key: Option<&str>) -> Result<RequestTarget, ApiError> {
    let name = key
        .map(KeyName::new)
        .transpose()
        .map_err(|reason| ApiError::invalid(format!("`key`: {reason}")))?;
    Ok(name.map_or(RequestTarget::Namespace, RequestTarget::Key))
}

#[expect(clippy::needless_pass_by_value, reason = "`Reply` passes the response by value")]
fn reply_with_revision(policy: wire::Policy) -> HandlerResult {
    Ok(Reply::json(&policy)?.with_revision(policy.revision))
}
