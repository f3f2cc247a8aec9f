//! `/v1/auth`: login, logout, and revocation of externally issued credentials.

use gateway::requests::{
    CreateSignInLink, Login, Logout, RefuseCredential, RevokePrincipal, ShowPermissions, ShowSelf,
};
use gateway::{Credential, Dispatcher, LoginRequest, Recipient, Services};
use wire::{Code, LoginMethod};

use crate::parse::request::{RestRequest, key_name};
use crate::problem::{ApiError, Problem};
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;
use crate::routes::route::Parameter;

pub(crate) const KEY: Parameter = Parameter {
    name: "key",
    values: &[],
    description: "Also list the actions on the key with this name",
};

pub(crate) async fn log_in(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::Login { method, issuer, jwt, machine, secret, ttl, recipient } = call.json()?;
    let (text, of) = match (method, jwt, secret, issuer, machine) {
        (LoginMethod::Jwt | LoginMethod::Kubernetes, Some(text), None, of, None)
        | (LoginMethod::Machine, None, Some(text), None, of) => (text.into(), of),
        (LoginMethod::Token | LoginMethod::Link, None, Some(text), None, None) => {
            (text.into(), None)
        }
        (LoginMethod::Certificate, None, None, of, None) => (String::new().into(), of),
        _ => {
            return Err(ApiError::malformed(
                "the methods `jwt` and `kubernetes` take `jwt` and may take `issuer`; `machine` takes `secret` and may \
                 take `machine`; `certificate` may take `issuer`; `token` and `link` take `secret`",
            ));
        }
    };
    let login = LoginRequest { method, text, of, ttl: ttl.map(render::span), is_renewable: false };
    let request = &call.request;
    if method == LoginMethod::Certificate && request.credential == Credential::None {
        // No credential was presented, so this does not count as a failed login for throttling.
        let detail = "the connection has no client certificate";
        return Err(Problem::with_detail(Code::Unauthenticated, detail).into());
    }
    let recipient = recipient.map(|public| Recipient::new(public.0, &[]));
    Reply::from_change(
        dispatcher.dispatch(request, &Login { shown: login, recipient }).await?,
        |(session, token)| Reply::with_text(&session, "token", token),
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
        Reply::json(&result)
    })
}

pub(crate) async fn issuers(dispatcher: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    Reply::json(&wire::LoginIssuers(dispatcher.login_issuers()?))
}

pub(crate) async fn revoke_principal(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let change = RevokePrincipal { asked: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn refuse_credential(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let change = RefuseCredential { asked: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn create_link(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    call.no_body()?;
    Reply::from_change(
        dispatcher.dispatch(&call.request, &CreateSignInLink {}).await?,
        |(end, code)| {
            let expires_at = end.map_or(wire::Time::MAX, render::time);
            Ok(Reply::with_text(&wire::SignInLink { code: None, expires_at }, "code", code)?
                .status(axum::http::StatusCode::CREATED))
        },
    )
}

pub(crate) async fn permissions(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let key = call.parameter(KEY.name).map(|key| key_name(KEY.name, key)).transpose()?;
    Reply::from_read(dispatcher.dispatch(&call.request, &ShowPermissions { key }).await?, |found| {
        Reply::json(&wire::Permissions {
            principal: found.principal,
            name: found.name,
            cluster: found.cluster,
            namespace: found.namespace,
            key: found.key,
            namespaces: found.namespaces,
            depends_on: found.depends_on,
            frozen: found.frozen,
            withheld_roles: found.withheld_roles,
            frozen_namespaces: found.frozen_namespaces,
        })
    })
}

pub(crate) async fn names(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::Principals { principals } = call.json()?;
    Reply::from_read(dispatcher.find_credentials(&call.request, &principals).await?, |found| {
        let mut reply = wire::PrincipalNames::default();
        for (id, credential) in found {
            if credential.is_removed {
                reply.removed.push(id.clone());
            }
            if id != credential.principal.to_string() {
                reply.acts_as.insert(id.clone(), credential.principal.to_string());
            }
            reply.namespaces.insert(id.clone(), credential.namespace.to_string());
            reply.names.insert(id, credential.name);
        }
        Reply::json(&reply)
    })
}

pub(crate) async fn remaining_access(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::RemainingAccessQuery { principal } = call.json()?;
    Reply::from_read(dispatcher.remaining_access(&call.request, &principal).await?, |remaining| {
        Reply::json(&remaining)
    })
}
