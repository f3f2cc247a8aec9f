//! Handlers for managing and testing policies, and for explaining access decisions.

use gateway::requests::{
    DeletePolicy, Explain, ListPolicies, PutPolicy, ShowPolicy, ShowPolicySchema, TestPolicy,
    WhoCan,
};
use gateway::{Dispatcher, Services};
use model_types::KeyName;
use pipeline::Place;

use crate::convert::Convert;
use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn put(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = PutPolicy {
        place: call.place()?,
        id: call.name_of("policy")?,
        new: call.json::<wire::PutPolicy>()?.convert(),
    };
    Reply::changed(dispatcher.dispatch(&call.request, &request).await?, |(put, is_new)| {
        Reply::put(&put.convert(), is_new)
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let seen = dispatcher
        .dispatch(
            &call.request,
            &ListPolicies { place: call.place()?, page: pagination::page(&call)? },
        )
        .await?;
    Reply::seen(seen, |(policies, last)| {
        Reply::json(&wire::Policies {
            policies: policies.convert(),
            next_page_token: pagination::token(last),
        })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ShowPolicy { place: call.place()?, id: call.name_of("policy")? };
    Reply::seen(dispatcher.dispatch(&call.request, &request).await?, reply_with_revision)
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = DeletePolicy { place: call.place()?, id: call.name_of("policy")? };
    Reply::changed(dispatcher.dispatch(&call.request, &request).await?, |()| Ok(Reply::done()))
}

pub(crate) async fn schema(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::json(&dispatcher.dispatch(&call.request, &ShowPolicySchema {}).await?.convert())
}

pub(crate) async fn test(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request =
        TestPolicy { place: call.place()?, asked: call.json::<wire::TestPolicy>()?.convert() };
    Reply::seen(dispatcher.dispatch(&call.request, &request).await?, |found| {
        Reply::json(&found.convert())
    })
}

pub(crate) async fn explain(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let asked = Box::new(call.json::<wire::Explain>()?.convert());
    let request = Explain { place: place(asked.key.as_deref())?, asked };
    Reply::seen(dispatcher.dispatch(&call.request, &request).await?, |found| {
        Reply::json(&found.convert())
    })
}

pub(crate) async fn who_can(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let asked = Box::new(call.json::<wire::WhoCan>()?.convert());
    let request = WhoCan { place: place(asked.key.as_deref())?, asked };
    Reply::seen(dispatcher.dispatch(&call.request, &request).await?, |found| {
        Reply::json(&found.convert())
    })
}

fn place(key: Option<&str>) -> Result<Place, ApiError> {
    let name = key
        .map(KeyName::new)
        .transpose()
        .map_err(|why| ApiError::invalid(format!("`key`: {why}")))?;
    Ok(name.map_or(Place::Namespace, Place::Key))
}

fn reply_with_revision(policy: gateway::access::Policy) -> HandlerResult {
    let policy = policy.convert();
    Ok(Reply::json(&policy)?.at(policy.revision))
}
