//! `/v1/auth`: sessions. And the revocation of what others have issued.

use gateway::asks::{Login, Logout, RefuseCredential, RevokePrincipal, ShowSelf};
use gateway::{Credential, Edge, Recipient, Services, Shown};
use wire::{Code, LoginMethod};

use crate::answer::Answer;
use crate::call::Call;
use crate::problem::{Problem, Refusal};
use crate::render;
use crate::reply::Reply;

pub(crate) async fn log_in(edge: Edge<Services>, call: Call) -> Answer {
    let wire::Login { method, issuer, jwt, machine, secret, ttl, recipient } = call.json()?;
    let (text, of) = match (method, jwt, secret, issuer, machine) {
        (LoginMethod::Jwt | LoginMethod::Kubernetes, Some(text), None, of, None)
        | (LoginMethod::Machine, None, Some(text), None, of) => (text.into(), of),
        (LoginMethod::Certificate, None, None, of, None) => (String::new().into(), of),
        _ => {
            return Err(Refusal::malformed(
                "the methods `jwt` and `kubernetes` take `jwt` and may take `issuer`; `machine` takes `secret` and may \
                 take `machine`; `certificate` may take `issuer`",
            ));
        }
    };
    let (shown, request) = (Shown { method, text, of, ttl: ttl.map(render::span) }, &call.request);
    if method == LoginMethod::Certificate && request.credential == Credential::None {
        // Nothing was shown, so nothing counts against its address.
        let detail = "the connection has no client certificate";
        return Err(Problem::because(Code::Unauthenticated, detail).into());
    }
    // Whether such a token is good may be known to Kubernetes alone.
    if method != LoginMethod::Kubernetes {
        let credential = || shown.credential().unwrap_or_else(|| request.credential.shown());
        edge.screen(request.source, credential, request.deadline).await?;
    }
    let recipient = recipient.map(|public| Recipient::new(public.0, &[]));
    Reply::changed(edge.ask(request, &Login { shown, recipient }).await?, |(session, token)| {
        Reply::with_text(&session, "token", token)
    })
}

pub(crate) async fn log_out(edge: Edge<Services>, call: Call) -> Answer {
    call.no_body()?;
    Reply::changed(edge.ask(&call.request, &Logout {}).await?, |()| Ok(Reply::done()))
}

pub(crate) async fn caller(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(edge.ask(&call.request, &ShowSelf {}).await?, |found| Reply::json(&found))
}

pub(crate) async fn issuers(edge: Edge<Services>, _: Call) -> Answer {
    Reply::json(&edge.login_issuers()?)
}

pub(crate) async fn revoke_principal(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(edge.ask(&call.request, &RevokePrincipal { asked: call.json()? }).await?, |()| {
        Ok(Reply::done())
    })
}

pub(crate) async fn refuse_credential(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(
        edge.ask(&call.request, &RefuseCredential { asked: call.json()? }).await?,
        |()| Ok(Reply::done()),
    )
}
