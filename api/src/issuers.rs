//! `/v1/issuers`: those who vouch for callers.

use gateway::asks::{CheckIssuer, DeleteIssuer, ListIssuers, PutIssuer, RefreshIssuer, ShowIssuer};
use gateway::{Edge, Services};

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::reply::Reply;

pub(crate) async fn put(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.name_of("issuer")?;
    let wire::Extended { base: asked, extension: options } = call.json()?;
    let ask = PutIssuer { name, asked, options };
    Reply::changed(edge.ask(&call.request, &ask).await?, |(put, is_new)| Reply::put(&put, is_new))
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ListIssuers { page: page::page(&call)? }).await?;
    Reply::seen(seen, |(issuers, last)| {
        Reply::json(&wire::Issuers { issuers, next_page_token: page::token(last) })
    })
}

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(
        edge.ask(&call.request, &ShowIssuer { name: call.name_of("issuer")? }).await?,
        |shown| Ok(Reply::json(&shown)?.at(shown.revision)),
    )
}

pub(crate) async fn check(edge: Edge<Services>, call: Call) -> Answer {
    let request = CheckIssuer { name: call.name_of("issuer")?, credential: call.json()? };
    Reply::seen(edge.ask(&call.request, &request).await?, |result| Reply::json(&result))
}

pub(crate) async fn refresh(edge: Edge<Services>, call: Call) -> Answer {
    call.no_body()?;
    Reply::changed(
        edge.ask(&call.request, &RefreshIssuer { name: call.name_of("issuer")? }).await?,
        |changed| Ok(Reply::json(&changed)?.at(changed.revision)),
    )
}

pub(crate) async fn delete(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(
        edge.ask(&call.request, &DeleteIssuer { name: call.name_of("issuer")? }).await?,
        |()| Ok(Reply::done()),
    )
}
