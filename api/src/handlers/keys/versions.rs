//! `/v1/keys/{name}/versions`: the versions of a key.

use gateway::requests::ListVersions;
use gateway::{Dispatcher, Services, VersionDetails};
use pipeline::ChangeResponse;

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let page = pagination::page(&call)?;
    let name = call.key_name()?;
    let response = dispatcher.dispatch(&call.request, &ListVersions { name, page }).await?;
    Reply::from_read(response, |(versions, last)| {
        let versions = versions.iter().map(render::version).collect();
        Reply::json(&wire::Versions { versions, next_page_token: pagination::token(last) })
    })
}

pub(crate) fn change_reply(
    outcome: Result<ChangeResponse<VersionDetails>, gateway::GatewayError>,
) -> HandlerResult {
    Reply::from_change(outcome?, |response| {
        Ok(Reply::json(&render::version(&response))?.with_revision(response.version.revision.0))
    })
}
