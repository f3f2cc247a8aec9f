//! The routes that carry credentials and their revocations through a restore.

use gateway::requests::{ListAccessTombstones, ListSuspendedCredentials, ResumeCredentials};
use gateway::{Dispatcher, Services};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ListSuspendedCredentials { page: pagination::page(&call)? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |(credentials, last)| {
        let next_page_token = pagination::token(last);
        Reply::json(&wire::SuspendedCredentials { credentials, next_page_token })
    })
}

pub(crate) async fn resume(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = ResumeCredentials { selection: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |resumed| {
        Reply::json(&wire::ResumedCredentials { resumed })
    })
}

pub(crate) async fn tombstones(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let request = ListAccessTombstones { page: pagination::page(&call)? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |mut page| {
        page.next_page_token = pagination::token(page.next_page_token);
        Reply::json(&page)
    })
}
