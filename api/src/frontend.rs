//! Connects the REST routes to the gateway: parses each request and renders its result.

use std::pin::Pin;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use gateway::http::{AuthenticatedMarker, HttpBody};
use gateway::listener::ClientInfo;
use gateway::requests::Authenticate;
use gateway::{
    AdmittedRequest, AuditTarget, CompletedRequest, Dispatcher, Gateway, IncomingRequest, Node,
    Receipt, RequestIds, RequestKind, ScreenedRequest, TypedRequest,
};
use model_types::{Action, KeyId, KeyName};
use pipeline::{OriginalRequest, RequestTarget};
use tokio::time::Instant;
use tracing::debug;

use crate::metrics::RouteMetrics;
use crate::pages;
use crate::parse::conditional::Conditions;
use crate::parse::headers::{self, ChangeHeaders};
use crate::parse::request::{self, Pairs, RestRequest};
use crate::parse::unique_header::unique_header;
use crate::problem::{ApiError, Problem};
use crate::response::node_names::{COMPUTED_BY_NAME, NODE_NAME, NodeNameHeaders};
use crate::response::reply::{Reply, StreamedReply};
use crate::routes::route::Route;

const AUDIT: HeaderName = HeaderName::from_static(wire::header::AUDIT);
const COMPUTED_BY: HeaderName = HeaderName::from_static(wire::header::COMPUTED_BY);

/// A route's handler. Its type is erased, so that the code around it is compiled once for all
/// routes.
pub(crate) type Handler<N, T = Reply> =
    Arc<dyn Fn(Dispatcher<N>, RestRequest) -> HandlerFuture<T> + Send + Sync>;
pub(crate) type HandlerFuture<T> = Pin<Box<dyn Future<Output = Result<T, ApiError>> + Send>>;

/// A route together with its Prometheus metrics.
pub(crate) struct MeteredRoute {
    pub(crate) route: Route,
    metrics: RouteMetrics,
}

impl From<Route> for MeteredRoute {
    fn from(route: Route) -> Self {
        let metrics = RouteMetrics::new(route.path, &route.method, route.status);
        Self { route, metrics }
    }
}

impl MeteredRoute {
    /// Records a response in the metrics and the debug log, and adds the receipt to its headers.
    fn finish(
        &self,
        mut response: Response,
        ids: &RequestIds,
        receipt: Receipt,
        started_at: Instant,
    ) -> Response {
        let route = &self.route;
        let status = response.status();
        let took = started_at.elapsed();
        self.metrics.count(status, took);
        gateway::Protocol::Rest.count_request(status.as_u16() < 400, took);
        debug!(request_id = ids.request_id(), route = route.name, status = status.as_u16(), ?took);
        // Success on a non-public route proves that the caller authenticated. Mark such a response,
        // so that the listener relaxes the limits on the caller's connection.
        let is_served = status.is_success() || status == StatusCode::NOT_MODIFIED;
        if is_served && route.kind != RequestKind::Public {
            response.extensions_mut().insert(AuthenticatedMarker);
        }
        if let Some(leaf) = receipt.leaf {
            response.headers_mut().insert(AUDIT, leaf.into());
        }
        if let Some(node) = receipt.computed_by {
            response.headers_mut().insert(COMPUTED_BY, node.0.into());
        }
        response
    }
}

/// The state that the router passes to every route.
#[derive(Clone)]
pub(crate) struct RestFrontend<N> {
    gateway: Gateway<N>,
    /// Serves stored requests. These routes have no such router themselves, so they cannot recurse.
    routes: Option<axum::Router>,
    node_names: NodeNameHeaders,
}

impl<N: Node> RestFrontend<N> {
    pub(crate) fn new(gateway: Gateway<N>) -> Self {
        Self { gateway, routes: None, node_names: NodeNameHeaders::default() }
    }

    pub(crate) fn with_routes(self, routes: axum::Router) -> Self {
        Self { routes: Some(routes), ..self }
    }

    /// Builds the HTTP error response for a request that is rejected before it reaches a handler.
    pub(crate) fn reject(&self, headers: &HeaderMap, problem: Problem) -> Response {
        let ids = self.ids(headers);
        self.render(problem.reply(ids.request_id()), &ids)
    }

    pub(crate) fn page(
        &self,
        metrics: &RouteMetrics,
        request: &HeaderMap,
        html: Bytes,
    ) -> Response {
        let started_at = Instant::now();
        let mut response = self.render(Reply::new(StatusCode::OK, html), &self.ids(request));
        for (name, value) in pages::headers() {
            response.headers_mut().insert(name, value);
        }
        metrics.count(StatusCode::OK, started_at.elapsed());
        response
    }

    fn ids(&self, headers: &HeaderMap) -> RequestIds {
        self.gateway.request_ids(headers.get(wire::header::REQUEST_ID).map(HeaderValue::as_bytes))
    }

    fn render(&self, reply: Reply, ids: &RequestIds) -> Response {
        self.with_node_name(
            reply.into_response(id_header(ids), self.gateway.dispatcher().node_id()),
        )
    }

    fn with_node_name(&self, mut response: Response) -> Response {
        let dispatcher = self.gateway.dispatcher();
        self.node_names.insert(&mut response, NODE_NAME, dispatcher.node_id(), dispatcher);
        response
    }
}

impl<N: Node> RestFrontend<N>
where
    Authenticate: TypedRequest<N, Response = ()>,
{
    pub(crate) async fn serve(
        &self,
        metered: &MeteredRoute,
        handler: &Handler<N>,
        request: Request,
    ) -> Response {
        let started_at = Instant::now();
        let ids = self.ids(request.headers());
        let conditions = Conditions::parse(request.method(), request.headers());
        let CompletedRequest { result, receipt } =
            self.run(&metered.route, handler, request, &ids).await;
        let result = result.and_then(|reply| conditions?.apply(reply));
        let reply = result.unwrap_or_else(|error| error.reply(ids.request_id()));
        let mut response = self.render(reply, &ids);
        if let Some(node) = receipt.computed_by {
            self.node_names.insert(
                &mut response,
                COMPUTED_BY_NAME,
                node,
                self.gateway.dispatcher(),
            );
        }
        metered.finish(response, &ids, receipt, started_at)
    }

    /// Serves a route with a streamed response.
    pub(crate) async fn stream(
        &self,
        metered: &MeteredRoute,
        handler: &Handler<N, StreamedReply>,
        request: Request,
    ) -> Response {
        let started_at = Instant::now();
        let ids = self.ids(request.headers());
        let CompletedRequest { result, receipt } =
            self.run(&metered.route, handler, request, &ids).await;
        let response = match result {
            Ok(streamed) => self.with_node_name(
                streamed.into_response(id_header(&ids), self.gateway.dispatcher().node_id()),
            ),
            Err(error) => self.render(error.reply(ids.request_id()), &ids),
        };
        metered.finish(response, &ids, receipt, started_at)
    }

    /// Serves the stored request that `handler` returns, with the credential of this request.
    pub(crate) async fn replay(
        &self,
        metered: &MeteredRoute,
        handler: &Handler<N, OriginalRequest>,
        request: Request,
    ) -> Response {
        let started_at = Instant::now();
        let ids = self.ids(request.headers());
        let mut stored = Request::builder()
            .extension(request.extensions().get::<ClientInfo>().cloned().unwrap_or_default());
        for name in [AUTHORIZATION.as_str(), wire::header::REQUEST_ID] {
            stored = request
                .headers()
                .get(name)
                .into_iter()
                .fold(stored, |it, value| it.header(name, value));
        }
        let CompletedRequest { result, receipt } =
            self.run(&metered.route, handler, request, &ids).await;
        let replayed = result.and_then(|OriginalRequest { method, path, body, approval }| {
            let stored = stored
                .method(&*method)
                .uri(path)
                .extension(approval)
                .header(axum::http::header::CONTENT_TYPE, "application/json");
            let stored = stored.body(Body::from(Bytes::from_owner(body))).ok();
            self.routes
                .clone()
                .zip(stored)
                .ok_or_else(|| ApiError::internal("a stored request cannot be served"))
        });
        match replayed {
            Ok((routes, stored)) => {
                let Ok(response) = tower::ServiceExt::<Request>::oneshot(routes, stored).await;
                response
            }
            Err(error) => metered.finish(
                self.render(error.reply(ids.request_id()), &ids),
                &ids,
                receipt,
                started_at,
            ),
        }
    }

    /// Parses the request and runs `handler` through the gateway, which applies the security checks
    /// that all protocols share.
    async fn run<T>(
        &self,
        route: &Route,
        handler: &Handler<N, T>,
        request: Request,
        ids: &RequestIds,
    ) -> CompletedRequest<T, ApiError> {
        let (mut parts, body) = request.into_parts();
        let client = parts.extensions.remove::<ClientInfo>().unwrap_or_default();
        if route.action == Action::Login {
            // Ignore the `Authorization` header on a login. It may hold an old session token, which
            // would otherwise be used instead of the client certificate.
            parts.headers.remove(AUTHORIZATION);
        }
        let credential = unique_header(&parts.headers, &AUTHORIZATION)
            .and_then(|header| headers::credential(header, &client.certificates))
            .map_err(|error| error.classify(AuditTarget::default));
        let incoming = IncomingRequest {
            protocol: gateway::Protocol::Rest,
            action: route.action,
            ids,
            client: &client,
            credential,
        };
        let parts = &mut parts;
        let handle = |screened| async move {
            let result = match self.parse(route, screened, parts, body).await {
                Ok(call) => handler(self.gateway.dispatcher().clone(), call).await,
                Err(error) => Err(error),
            };
            let error = match result {
                Ok(reply) => return Ok(reply),
                Err(ApiError::LeaderAddress { address }) => redirect(&address, &parts.uri),
                Err(error) => error.for_action(route.action),
            };
            let path = path_parameters(parts).await.unwrap_or_default();
            Err(error.classify(|| audit_target(route, &path, &parts.uri)))
        };
        self.gateway.serve(incoming, handle).await
    }

    async fn parse(
        &self,
        route: &Route,
        screened: ScreenedRequest,
        parts: &mut Parts,
        body: Body,
    ) -> Result<RestRequest, ApiError> {
        let headers = ChangeHeaders::parse(&parts.headers, route)?;
        let path = path_parameters(parts).await?;
        let (mut request, body) =
            screened.admit(&self.gateway, HttpBody::new(parts, body), route.body_max).await?;
        headers::check_content(&parts.method, &parts.headers, &body)?;
        if route.action.can_need_approval() {
            let text = std::str::from_utf8(&body)
                .map_err(|_| ApiError::malformed("the body must be UTF-8"))?;
            request.set_original(OriginalRequest {
                method: parts.method.to_string(),
                path: path_and_query(&parts.uri).to_owned(),
                body: text.to_owned().into(),
                approval: parts
                    .extensions
                    .get::<Option<model_types::ApprovalId>>()
                    .copied()
                    .flatten(),
            });
        }
        if wants_redirect(&parts.headers) {
            request.prefer_redirect();
        }
        let mut call = RestRequest::new(route, request, headers, path, parts.uri.query(), body)?;
        if route.action == Action::CreateAcmeBinding {
            call.host = gateway::http::host(parts).map(|host| host.to_string());
        }
        if let Some(id) = call.key_id()? {
            call.set_key_name(Box::pin(self.name_of_key(route, &call.request, id)).await?);
        }
        Ok(call)
    }

    /// Resolves `id:` in a path. An unknown id resolves to a placeholder name, so that the leader
    /// checks the caller's permission before it reports that the key does not exist.
    async fn name_of_key(
        &self,
        route: &Route,
        request: &AdmittedRequest,
        id: KeyId,
    ) -> Result<String, ApiError> {
        let dispatcher = self.gateway.dispatcher();
        if route.changes() {
            dispatcher.wait_until_current(request).await?;
        }
        let name = dispatcher.find_key_name(request, id).await?;
        Ok(name.map_or_else(|| format!("unknown-id-{id}"), String::from))
    }
}

/// Extracts the namespace, resource and dry-run flag from the URL of an invalid request, so that
/// its rejection can be recorded in the audit log. Unparsable parts get default values.
fn audit_target(route: &Route, path: &Pairs, uri: &Uri) -> AuditTarget {
    let name = path.iter().find(|(part, _)| part == "name");
    let key = name.and_then(|(_, name)| KeyName::new(name.as_str()).ok());
    AuditTarget {
        namespace: request::namespace(path).unwrap_or_default(),
        resource: key.map_or_else(|| route.scope(), RequestTarget::Key),
        dry_run: uri.query().is_some_and(|query| query.split('&').any(|it| it == "dry_run=true")),
    }
}

fn id_header(ids: &RequestIds) -> HeaderValue {
    HeaderValue::from_str(ids.request_id()).expect("a request id is visible ASCII")
}

async fn path_parameters(parts: &mut Parts) -> Result<Pairs, ApiError> {
    let raw = RawPathParams::from_request_parts(parts, &()).await;
    let raw = raw.map_err(|_| ApiError::malformed("the path is not UTF-8"))?;
    Ok(raw.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// Builds a redirect to the same path and query on the node at `address`.
fn redirect(address: &str, uri: &Uri) -> ApiError {
    let scheme = if address.contains("://") { "" } else { "https://" };
    let location = format!("{scheme}{}{}", address.trim_end_matches('/'), path_and_query(uri));
    HeaderValue::try_from(location).map_or_else(
        |error| {
            ApiError::internal(format!("the leader's address is not valid in a redirect: {error}"))
        },
        ApiError::Redirect,
    )
}

/// Returns only the path and query. An HTTP/2 request URI also contains the scheme and host.
fn path_and_query(uri: &Uri) -> &str {
    uri.path_and_query().map_or("/", |target| target.as_str())
}

fn wants_redirect(headers: &HeaderMap) -> bool {
    headers.get(wire::header::NO_FORWARD).is_some_and(|value| value == "1" || value == "true")
}

#[cfg(test)]
pub(crate) mod tests;
