//! `/v1/keys/{name}/versions`: the versions of a key.

use gateway::asks::ListVersions;
use gateway::{Edge, SeenVersion, Services};
use pipeline::Changed;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::render;
use crate::reply::Reply;

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let page = page::page(&call)?;
    let name = call.key_name()?;
    let seen = edge.ask(&call.request, &ListVersions { name, page }).await?;
    Reply::seen(seen, |(versions, last)| {
        let versions = versions.iter().map(render::version).collect();
        Reply::json(&wire::Versions { versions, next_page_token: page::token(last) })
    })
}

pub(crate) fn changed(outcome: Result<Changed<SeenVersion>, gateway::Refusal>) -> Answer {
    Reply::changed(outcome?, |seen| {
        Ok(Reply::json(&render::version(&seen))?.at(seen.version.revision.0))
    })
}
