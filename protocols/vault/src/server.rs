//! Connects HTTP to the gateway: finds a request's route, runs its handler and renders the result.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use gateway::http::{AuthenticatedMarker, HttpBody, HttpProtocol, NoResponse};
use gateway::listener::{ClientInfo, Overload};
use gateway::requests::Authenticate;
use gateway::{
    AuditTarget, CompletedRequest, Credential, Gateway, IncomingRequest, Protocol, Receipt,
    RequestIds, RequestOptions, ScreenedRequest, Services,
};
use model_types::limits::{BODY_MAX, CIPHERTEXTS_BODY_MAX};
use model_types::{Action, KeyName, Name, ca_key_name};
use percent_encoding::percent_decode_str;
use pipeline::{Error, RequestTarget};
use tokio::time::Instant;

use crate::call::{Call, HandlerResult, query};
use crate::error::VaultError;
use crate::fields::{Fields, form_to_json};
use crate::reply::Reply;
use crate::routes::{Endpoint, Engine, Location, MatchedRoute, Mounts, Verb};
use crate::{auth, kv, pki, sys, transit};

/// The index of the request's audit record, as in the native API.
const AUDIT: HeaderName = HeaderName::from_static("x-strongroom-audit");

const FORM: &[u8] = b"application/x-www-form-urlencoded";

/// How a node presents itself to Vault clients.
#[derive(Clone, Debug)]
pub struct VaultOptions {
    pub mounts: Mounts,
    /// This listener's port minus that of the native API. Other nodes are assumed to have the same distance.
    pub port_offset: i32,
}

/// Parses Vault's tokens and renders overload errors for the gateway's HTTP server.
#[derive(Debug)]
pub struct VaultProtocol;

impl HttpProtocol for VaultProtocol {
    fn token_header<'a>(&self, headers: &'a HeaderMap) -> Option<&'a HeaderValue> {
        headers
            .get("x-vault-token")
            .filter(|value| !value.is_empty())
            .or_else(|| headers.get(AUTHORIZATION))
    }

    fn credential(&self, headers: &HeaderMap, _: &[Vec<u8>]) -> Option<Credential> {
        Some(Credential::new(token(headers), &[]))
    }

    fn overload_response(&self, _: &HeaderMap, _: Overload) -> Response {
        VaultError::Final(StatusCode::TOO_MANY_REQUESTS, "the server is busy".into())
            .into_response()
    }
}

/// The caller's token, from `X-Vault-Token` or `Authorization`.
pub(crate) fn token(headers: &HeaderMap) -> Option<&[u8]> {
    let own =
        headers.get("x-vault-token").map(HeaderValue::as_bytes).filter(|token| !token.is_empty());
    own.or_else(|| {
        let (scheme, token) =
            headers.get(AUTHORIZATION)?.as_bytes().split_at_checked("Bearer ".len())?;
        scheme.eq_ignore_ascii_case(b"Bearer ").then(|| token.trim_ascii())
    })
}

struct Server {
    gateway: Gateway<Services>,
    options: VaultOptions,
}

/// The router of a cluster member.
pub fn router(gateway: Gateway<Services>, options: VaultOptions) -> Router {
    // Everything goes through the fallback, because axum's routes do not know the method `LIST`.
    Router::new().fallback(serve).with_state(Arc::new(Server { gateway, options }))
}

/// The router of a node that belongs to no cluster yet.
pub fn startup_router(mounts: Mounts) -> Router {
    Router::new().fallback(move |request: Request| async move {
        let head = request.into_parts().0;
        let mut response = sys::before_init(&head);
        let location = mounts.locate("", head.uri.path().trim_start_matches("/v1/"));
        if location.is_ok_and(|location| location.engine == Engine::Kv) {
            // As in `serve`, MariaDB must get no response instead of an error.
            response.extensions_mut().insert(NoResponse);
        }
        response
    })
}

async fn serve(State(server): State<Arc<Server>>, request: Request) -> Response {
    let (started_at, (mut head, body)) = (Instant::now(), request.into_parts());
    let client = head.extensions.remove::<ClientInfo>().unwrap_or_default();
    let ids = server.gateway.request_ids(None);
    let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
    let location = server.locate(&head, &path).await;
    let engine = location.as_ref().ok().map(|location| location.engine);
    let (CompletedRequest { result, receipt }, is_public) =
        server.run(&head, body, (&client, &ids), location).await;
    let mut response = match result {
        Ok(reply) => reply.into_response(ids.request_id(), engine.map_or("", sys::mount_type)),
        Err(error) => error.into_response(),
    };
    if let Some(leaf) = receipt.leaf {
        response.headers_mut().insert(AUDIT, leaf.into());
    }
    let status = response.status();
    if status.is_success() && !is_public {
        response.extensions_mut().insert(AuthenticatedMarker);
    }
    if engine == Some(Engine::Kv)
        && (status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS)
    {
        // MariaDB aborts after an error response, but keeps its cached key if there is no response.
        response.extensions_mut().insert(NoResponse);
    }
    Protocol::Vault.count_request(status.as_u16() < 400, started_at.elapsed());
    response
}

impl Server {
    async fn locate<'a>(&self, head: &Parts, path: &'a str) -> Result<Location<'a>, VaultError> {
        let path = path
            .strip_prefix("/v1/")
            .ok_or(VaultError::Final(StatusCode::NOT_FOUND, String::new()))?;
        let namespace = head.headers.get("x-vault-namespace").map(HeaderValue::to_str).transpose();
        let namespace = namespace.map_err(|_| VaultError::permission_denied())?;
        let namespace = namespace.unwrap_or_default();
        match self.options.mounts.locate(namespace, path) {
            Err(error) => match Box::pin(self.locate_ca(namespace, path)).await {
                // Many of Vault's `pki` paths need no token, so 403 would mislead.
                Some(location) if !location.is_served() && query(head, "help").is_none() => {
                    Err(VaultError::Final(StatusCode::NOT_FOUND, "unsupported path".into()))
                }
                found => found.ok_or(error),
            },
            found => found,
        }
    }

    async fn locate_ca<'a>(&self, namespace: &str, path: &'a str) -> Option<Location<'a>> {
        let dispatcher = self.gateway.dispatcher();
        let candidates = Location::of_cas(namespace, path);
        let exists =
            |location: &Location<'_>| dispatcher.has_ca(&location.namespace, location.mount);
        if candidates.iter().any(Location::is_served)
            && !candidates.iter().filter(|location| location.is_served()).any(exists)
        {
            // The CA may have just been created.
            dispatcher.catch_up_now().await;
        }
        candidates.into_iter().find(exists)
    }

    /// Returns the result, and whether the endpoint needs no token.
    async fn run(
        &self,
        head: &Parts,
        body: Body,
        (client, ids): (&ClientInfo, &RequestIds),
        location: Result<Location<'_>, VaultError>,
    ) -> (CompletedRequest<Reply, VaultError>, bool) {
        let routed = match location {
            Err(error @ VaultError::Final(..)) => {
                return (
                    CompletedRequest { result: Err(error), receipt: Receipt::default() },
                    true,
                );
            }
            Err(error) => Err(error),
            Ok(at) if query(head, "help").is_some_and(|value| !value.is_empty()) => Ok((at, None)),
            Ok(at) => at.route(verb(head)).map(|matched| (at, Some(matched))),
        };
        let route = routed.as_ref().ok().and_then(|(_, matched)| Some(matched.as_ref()?.route));
        let action = route.map_or(Action::Authenticate, |route| route.action);
        let credential = Credential::new(token(&head.headers).filter(|_| !action.is_public()), &[]);
        let incoming = IncomingRequest {
            protocol: Protocol::Vault,
            action,
            ids,
            client,
            credential: Ok(credential),
        };
        let handle = async |screened| {
            let (location, matched) =
                routed.map_err(|error| error.classify(AuditTarget::default))?;
            let result =
                self.handle(screened, (head, body, client), &location, matched.as_ref()).await;
            result.map_err(|error| error.classify(|| audit_target(location, matched.as_ref())))
        };
        let CompletedRequest { result, receipt } = self.gateway.serve(incoming, handle).await;
        let result =
            result.map_err(|error| auth::login_error(route.map(|route| route.endpoint), error));
        (CompletedRequest { result, receipt }, action.is_public())
    }

    async fn handle(
        &self,
        screened: ScreenedRequest,
        (head, body, client): (&Parts, Body, &ClientInfo),
        location: &Location<'_>,
        matched: Option<&MatchedRoute<'_>>,
    ) -> HandlerResult {
        let wrap_ttl = head.headers.get("x-vault-wrap-ttl").map(HeaderValue::as_bytes);
        if wrap_ttl.is_some_and(|ttl| !matches!(ttl, b"" | b"0" | b"0s")) {
            return Err(VaultError::malformed("response wrapping is not served"));
        }
        let has_ciphertexts = matched.is_some_and(|matched| {
            matches!(
                matched.route.endpoint,
                Endpoint::Decrypt | Endpoint::Rewrap | Endpoint::Restore
            )
        });
        let body_max = if has_ciphertexts { CIPHERTEXTS_BODY_MAX } else { BODY_MAX };
        let (request, body) =
            screened.admit(&self.gateway, HttpBody::new(head, body), body_max).await?;
        let request = request.with_options(RequestOptions {
            namespace: location.namespace.clone(),
            ..RequestOptions::default()
        });
        let Some(matched) = matched else {
            self.gateway.dispatcher().dispatch(&request, &Authenticate {}).await?;
            return Ok(sys::help(location, &self.options.mounts));
        };
        let is_form =
            head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(FORM));
        let form = is_form.then(|| form_to_json(&body)).flatten();
        let fields = Fields::parse(form.as_deref().map_or(&body[..], |json| json))?;
        let call = Call {
            gateway: &self.gateway,
            options: &self.options,
            client,
            head,
            location,
            matched,
            request,
            fields,
        };
        let reply = run_with_current_key(&call).await?;
        Ok(warn_of_unknown_fields(reply, &call.fields.unknown(matched.route.fields)))
    }
}

/// Runs the handler, and runs it again if the leader found that its copy of the key was outdated.
/// The handler has changed nothing in that case, and this node has caught up.
async fn run_with_current_key(call: &Call<'_>) -> HandlerResult {
    const ATTEMPTS_MAX: usize = 3;
    for _ in 1..ATTEMPTS_MAX {
        match run_handler(call).await {
            Err(error) if error.service() == Some(&Error::OutdatedLookup) => {}
            result => return result,
        }
    }
    run_handler(call).await
}

/// The handlers are boxed, so that a request's future is only as large as its own handler.
fn run_handler<'a>(
    call: &'a Call<'a>,
) -> std::pin::Pin<Box<dyn Future<Output = HandlerResult> + Send + 'a>> {
    match call.matched.route.endpoint {
        Endpoint::Health | Endpoint::SealStatus | Endpoint::InitStatus | Endpoint::Leader => {
            Box::pin(async { sys::status(call) })
        }
        Endpoint::ListMounts => Box::pin(sys::mounts::list(call)),
        Endpoint::ListAuthMounts => Box::pin(sys::mounts::list_auth(call)),
        Endpoint::ListUiMounts => Box::pin(sys::mounts::list_for_ui(call)),
        Endpoint::ShowUiMount => Box::pin(sys::mounts::show_for_ui(call)),
        Endpoint::EnableEngine | Endpoint::EnableAuth => Box::pin(sys::mounts::enable(call)),
        Endpoint::ShowTuning => Box::pin(sys::mounts::show(call)),
        Endpoint::Capabilities => Box::pin(sys::policies::capabilities(call)),
        Endpoint::ListPolicies => Box::pin(sys::policies::list(call)),
        Endpoint::CreateToken => Box::pin(auth::tokens::create(call)),
        Endpoint::LookUpToken(field) => Box::pin(auth::tokens::look_up(call, field)),
        Endpoint::RenewToken(field) => Box::pin(auth::tokens::renew(call, field)),
        Endpoint::RevokeToken(field) => Box::pin(auth::tokens::revoke(call, field)),
        Endpoint::AppRoleLogin => Box::pin(auth::log_in_with_approle(call)),
        Endpoint::JwtLogin => Box::pin(auth::log_in_with_jwt(call, values::LoginMethod::Jwt)),
        Endpoint::KubernetesLogin => {
            Box::pin(auth::log_in_with_jwt(call, values::LoginMethod::Kubernetes))
        }
        Endpoint::ListKeys => Box::pin(transit::keys::list(call)),
        Endpoint::ReadKey => Box::pin(transit::keys::read(call)),
        Endpoint::CreateKey => Box::pin(transit::keys::create(call)),
        Endpoint::DeleteKey => Box::pin(transit::keys::delete(call)),
        Endpoint::RotateKey => Box::pin(transit::keys::rotate(call)),
        Endpoint::ConfigureKey => Box::pin(transit::keys::configure(call)),
        Endpoint::TrimKey => Box::pin(transit::keys::trim(call)),
        Endpoint::WrappingKey => Box::pin(transit::import::wrapping_key(call)),
        Endpoint::Import => Box::pin(transit::import::import(call)),
        Endpoint::ImportVersion => Box::pin(transit::import::import_version(call)),
        Endpoint::Restore => Box::pin(transit::import::restore(call)),
        Endpoint::Export => Box::pin(transit::export::export(call)),
        Endpoint::Backup => Box::pin(transit::export::back_up(call)),
        Endpoint::Encrypt => Box::pin(transit::encryption::encrypt(call)),
        Endpoint::Decrypt => Box::pin(transit::encryption::decrypt(call)),
        Endpoint::Rewrap => Box::pin(transit::encryption::rewrap(call)),
        Endpoint::DataKey => Box::pin(transit::encryption::data_key(call)),
        Endpoint::Sign => Box::pin(transit::signing::sign(call)),
        Endpoint::Verify => Box::pin(transit::signing::verify(call)),
        Endpoint::Hmac => Box::pin(transit::hmac::generate(call)),
        Endpoint::Hash => Box::pin(transit::tools::hash(call)),
        Endpoint::Random => Box::pin(transit::tools::random(call)),
        Endpoint::ReadSecret => Box::pin(kv::read(call)),
        Endpoint::ReadSecretMetadata => Box::pin(kv::metadata(call)),
        Endpoint::SignCsr => Box::pin(pki::sign(call)),
        Endpoint::SignIntermediate => Box::pin(pki::sign_intermediate(call)),
        Endpoint::ReadIssuer => Box::pin(pki::read_issuer(call)),
        Endpoint::Issue => Box::pin(pki::issue(call)),
        Endpoint::Revoke => Box::pin(pki::revoke(call)),
        Endpoint::ReadCa => Box::pin(pki::read_ca(call)),
        Endpoint::ReadCrl => Box::pin(pki::read_crl(call)),
    }
}

fn warn_of_unknown_fields(reply: Reply, names: &[&str]) -> Reply {
    if names.is_empty() {
        return reply;
    }
    reply.with_warning(format!(
        "Endpoint ignored these unrecognized parameters: [{}]",
        names.join(" ")
    ))
}

fn verb(head: &Parts) -> Option<Verb> {
    Some(match head.method.as_str() {
        "POST" | "PUT" => Verb::Write,
        "GET"
            if query(head, "list")
                .is_some_and(|value| matches!(&*value, "true" | "True" | "1")) =>
        {
            Verb::List
        }
        "GET" | "HEAD" => Verb::Read,
        "LIST" => Verb::List,
        "DELETE" => Verb::Delete,
        _ => return None,
    })
}

fn audit_target(location: Location<'_>, matched: Option<&MatchedRoute<'_>>) -> AuditTarget {
    let key = if location.engine == Engine::Pki {
        Name::new(location.mount).ok().as_ref().map(ca_key_name)
    } else {
        matched.and_then(|matched| KeyName::new(matched.key_name()?).ok())
    };
    AuditTarget {
        namespace: location.namespace,
        resource: key.map_or(RequestTarget::Namespace, RequestTarget::Key),
        dry_run: false,
    }
}
