//! Policies, and the questions that are asked about them.

use gateway::asks::{
    DeletePolicy, Explain, ListPolicies, PutPolicy, ShowPolicy, ShowPolicySchema, TestPolicy,
    WhoCan,
};
use gateway::{Edge, Services};
use model_types::KeyName;
use pipeline::Place;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::problem::Refusal;
use crate::reply::Reply;

pub(crate) async fn put(edge: Edge<Services>, call: Call) -> Answer {
    let ask = PutPolicy { place: call.place()?, id: call.name_of("policy")?, new: call.json()? };
    Reply::changed(edge.ask(&call.request, &ask).await?, |(put, is_new)| Reply::put(&put, is_new))
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge
        .ask(&call.request, &ListPolicies { place: call.place()?, page: page::page(&call)? })
        .await?;
    Reply::seen(seen, |(policies, last)| {
        Reply::json(&wire::Policies { policies, next_page_token: page::token(last) })
    })
}

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    let ask = ShowPolicy { place: call.place()?, id: call.name_of("policy")? };
    Reply::seen(edge.ask(&call.request, &ask).await?, |shown| {
        Ok(Reply::json(&shown)?.at(shown.revision))
    })
}

pub(crate) async fn delete(edge: Edge<Services>, call: Call) -> Answer {
    let ask = DeletePolicy { place: call.place()?, id: call.name_of("policy")? };
    Reply::changed(edge.ask(&call.request, &ask).await?, |()| Ok(Reply::done()))
}

pub(crate) async fn schema(edge: Edge<Services>, call: Call) -> Answer {
    Reply::json(&edge.ask(&call.request, &ShowPolicySchema {}).await?)
}

pub(crate) async fn test(edge: Edge<Services>, call: Call) -> Answer {
    let ask = TestPolicy { place: call.place()?, asked: call.json()? };
    Reply::seen(edge.ask(&call.request, &ask).await?, |found| Reply::json(&found))
}

pub(crate) async fn explain(edge: Edge<Services>, call: Call) -> Answer {
    let asked: Box<wire::Explain> = call.json()?;
    let ask = Explain { place: place(asked.key.as_deref())?, asked };
    Reply::seen(edge.ask(&call.request, &ask).await?, |found| Reply::json(&found))
}

pub(crate) async fn who_can(edge: Edge<Services>, call: Call) -> Answer {
    let asked: Box<wire::WhoCan> = call.json()?;
    let ask = WhoCan { place: place(asked.key.as_deref())?, asked };
    Reply::seen(edge.ask(&call.request, &ask).await?, |found| Reply::json(&found))
}

fn place(key: Option<&str>) -> Result<Place, Refusal> {
    let name = key
        .map(KeyName::new)
        .transpose()
        .map_err(|why| Refusal::invalid(format!("`key`: {why}")))?;
    Ok(name.map_or(Place::Namespace, Place::Key))
}
