//! `/v1/issuers`: the identity providers and CAs that the cluster trusts.

use gateway::requests::{
    CheckIssuer, DeleteIssuer, ListIssuers, PutIssuer, RefreshIssuer, ShowIssuer,
};
use gateway::{Dispatcher, Services};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn put(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.path_name("issuer")?;
    let wire::PutIssuer {
        kind,
        url,
        jwks_url,
        audiences,
        keys,
        refresh,
        stale_for,
        max_age,
        algorithms,
        subject,
        groups,
        mfa,
        roots_pem,
        trust_domain,
        ca_pem,
        review,
        login,
        options,
    } = call.json()?;
    let asked = Box::new(values::access::PutIssuer {
        kind,
        url,
        jwks_url,
        audiences,
        keys,
        refresh,
        stale_for,
        max_age,
        algorithms,
        subject,
        groups,
        mfa,
        roots_pem,
        trust_domain,
        ca_pem,
        review,
        login,
    });
    let request = PutIssuer { name, asked, options };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |(put, is_new)| {
        Reply::put(&put, is_new)
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response =
        dispatcher.dispatch(&call.request, &ListIssuers { page: pagination::page(&call)? }).await?;
    Reply::from_read(response, |(issuers, last)| {
        Reply::json(&wire::Issuers { issuers, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(
        dispatcher.dispatch(&call.request, &ShowIssuer { name: call.path_name("issuer")? }).await?,
        reply_with_revision,
    )
}

pub(crate) async fn check(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = CheckIssuer { name: call.path_name("issuer")?, credential: call.json()? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |result| {
        Reply::json(&result)
    })
}

pub(crate) async fn refresh(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    Reply::from_change(
        dispatcher
            .dispatch(&call.request, &RefreshIssuer { name: call.path_name("issuer")? })
            .await?,
        reply_with_revision,
    )
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_change(
        dispatcher
            .dispatch(&call.request, &DeleteIssuer { name: call.path_name("issuer")? })
            .await?,
        |()| Ok(Reply::no_content()),
    )
}

#[expect(clippy::needless_pass_by_value, reason = "`Reply` passes the response by value")]
fn reply_with_revision(issuer: wire::Issuer) -> HandlerResult {
    Ok(Reply::json(&issuer)?.with_revision(issuer.revision))
}
