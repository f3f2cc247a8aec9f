//! `/v1/auth`: login, logout, and revocation of externally issued credentials.

use gateway::requests::{Login, Logout, RefuseCredential, RevokePrincipal, ShowSelf};
use gateway::{Credential, Dispatcher, LoginRequest, Recipient, Services};
use wire::{Code, LoginMethod};

use crate::convert::Convert;
use crate::parse::request::RestRequest;
use crate::problem::{ApiError, Problem};
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;

pub(crate) async fn log_in(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::Login { method, issuer, jwt, machine, secret, ttl, recipient } = call.json()?;
    let (text, of) = match (method, jwt, secret, issuer, machine) {
        (LoginMethod::Jwt | LoginMethod::Kubernetes, Some(text), None, of, None)
        | (LoginMethod::Machine, None, Some(text), None, of) => (text.into(), of),
        (LoginMethod::Certificate, None, None, of, None) => (String::new().into(), of),
        _ => {
            return Err(ApiError::malformed(
                "the methods `jwt` and `kubernetes` take `jwt` and may take `issuer`; `machine` takes `secret` and may \
                 take `machine`; `certificate` may take `issuer`",
            ));
        }
    };
    let (login, request) =
        (LoginRequest { method, text, of, ttl: ttl.map(render::span) }, &call.request);
    if method == LoginMethod::Certificate && request.credential == Credential::None {
        // No credential was presented, so this does not count as a failed login for throttling.
        let detail = "the connection has no client certificate";
        return Err(Problem::with_detail(Code::Unauthenticated, detail).into());
    }
    let recipient = recipient.map(|public| Recipient::new(public.0, &[]));
    Reply::from_change(
        dispatcher.dispatch(request, &Login { shown: login, recipient }).await?,
        |(session, token)| Reply::with_text(&session.convert(), "token", token),
    )
}

pub(crate) async fn log_out(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    Reply::from_change(dispatcher.dispatch(&call.request, &Logout {}).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn caller(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ShowSelf {}).await?, |result| {
        Reply::json(&result.convert())
    })
}

pub(crate) async fn issuers(dispatcher: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    Reply::json(&wire::LoginIssuers(dispatcher.login_issuers()?.convert()))
}

pub(crate) async fn revoke_principal(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let change = RevokePrincipal { asked: call.json::<wire::RevokePrincipal>()?.convert() };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn refuse_credential(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let change = RefuseCredential { asked: call.json::<wire::RefuseCredential>()?.convert() };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |()| {
        Ok(Reply::no_content())
    })
}
