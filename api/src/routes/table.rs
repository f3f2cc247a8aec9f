//! Registers routes with their handlers, and builds the axum router.

use std::future::Future;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use bytes::Bytes;
use gateway::requests::Authenticate;
use gateway::{Dispatcher, Node, TypedRequest};
use pipeline::OriginalRequest;
use wire::Code;

use crate::frontend::{Handler, MeteredRoute, RestFrontend};
use crate::metrics::{RouteMetrics, count_unmatched};
use crate::pages::Page;
use crate::parse::request::RestRequest;
use crate::problem::{ApiError, Problem};
use crate::response::json::HandlerResult;
use crate::response::reply::StreamedReply;
use crate::routes::route::{BATCH_SUFFIX, LITERAL_SEGMENTS, Route};

/// The route descriptions, together with the router that serves them.
pub(crate) struct RouteTable<N> {
    pub(crate) routes: Vec<Route>,
    router: Router<RestFrontend<N>>,
}

impl<N: Node> Default for RouteTable<N> {
    fn default() -> Self {
        Self { routes: Vec::new(), router: Router::new() }
    }
}

impl<N: Node> RouteTable<N>
where
    Authenticate: TypedRequest<N, Response = ()>,
{
    pub(crate) fn on<F>(
        self,
        route: Route,
        handler: impl Fn(Dispatcher<N>, RestRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        self.add_handler(
            route,
            Arc::new(move |dispatcher, call| Box::pin(handler(dispatcher, call))),
        )
    }

    fn add_handler(self, route: Route, handler: Handler<N>) -> Self {
        let metered = Arc::new(MeteredRoute::from(route.clone()));
        self.add(route, move |State(frontend): State<RestFrontend<N>>, request: Request| {
            let metered = metered.clone();
            let handler = handler.clone();
            // Boxed here, because axum moves the future several times before it boxes it.
            Box::pin(async move { frontend.serve(&metered, &handler, request).await })
        })
    }

    /// Adds a route that the receiving node serves itself, with a streamed response.
    pub(crate) fn stream<F>(
        self,
        route: Route,
        handler: impl Fn(Dispatcher<N>, RestRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<StreamedReply, ApiError>> + Send + 'static,
    {
        let metered = Arc::new(MeteredRoute::from(route.clone()));
        let handler: Handler<N, StreamedReply> =
            Arc::new(move |dispatcher, call| Box::pin(handler(dispatcher, call)));
        self.add(route, move |State(frontend): State<RestFrontend<N>>, request: Request| {
            let metered = metered.clone();
            let handler = handler.clone();
            async move { frontend.stream(&metered, &handler, request).await }
        })
    }

    /// Adds a route whose handler returns a stored request, which the router then serves.
    pub(crate) fn replay<F>(
        self,
        route: Route,
        handler: impl Fn(Dispatcher<N>, RestRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<OriginalRequest, ApiError>> + Send + 'static,
    {
        let metered = Arc::new(MeteredRoute::from(route.clone()));
        let handler: Handler<N, OriginalRequest> =
            Arc::new(move |dispatcher, call| Box::pin(handler(dispatcher, call)));
        self.add(route, move |State(frontend): State<RestFrontend<N>>, request: Request| {
            let metered = metered.clone();
            let handler = handler.clone();
            async move { frontend.replay(&metered, &handler, request).await }
        })
    }

    /// Adds a static HTML page.
    pub(crate) fn page(mut self, Page { path, pattern, html }: Page) -> Self {
        let metrics = Arc::new(RouteMetrics::new(pattern, &Method::GET, StatusCode::OK));
        let serve = move |State(frontend): State<RestFrontend<N>>, request: HeaderMap| {
            let metrics = metrics.clone();
            let html = Bytes::clone(&html);
            async move { frontend.page(&metrics, &request, html) }
        };
        self.router = self.router.route(&path, on(MethodFilter::GET, serve));
        self
    }

    /// Registers a handler at the route's path, and at its namespaced path if it has one.
    fn add<T: 'static>(
        mut self,
        route: Route,
        serve: impl axum::handler::Handler<T, RestFrontend<N>>,
    ) -> Self {
        let filter =
            MethodFilter::try_from(route.method.clone()).expect("the table has no CONNECT");
        let serve = on(filter, serve);
        for path in route.namespaced().iter().map(String::as_str).chain([route.path]) {
            // The names of aliases and of the tiles of the audit log's Merkle tree contain
            // slashes. OpenAPI paths have no wildcard syntax, so add axum's wildcard only here.
            let pattern = path.replace("{tile}", "{*tile}").replace("{alias}", "{*alias}");
            self.router = self.router.route(&pattern, serve.clone());
            if route.has_batches() {
                self.router = self.router.route(&format!("{path}{BATCH_SUFFIX}"), serve.clone());
            }
            for (name, end) in LITERAL_SEGMENTS {
                if let Some(rest) = path.strip_suffix(&format!("{{{name}}}")) {
                    self.router = self.router.route(&format!("{rest}{end}"), serve.clone());
                }
            }
        }
        self.routes.push(route);
        self
    }

    pub(crate) fn router(self, frontend: RestFrontend<N>) -> Router {
        let reject = |code: Code| {
            move |State(frontend): State<RestFrontend<N>>, method: Method, headers: HeaderMap| async move {
                unmatched(&frontend, code, &method, &headers)
            }
        };
        let frontend = frontend.clone().with_routes(self.router.clone().with_state(frontend));
        self.router
            .fallback(reject(Code::NotFound))
            .method_not_allowed_fallback(reject(Code::MethodNotAllowed))
            .with_state(frontend)
    }
}

/// Responds to a request with an unknown path or an unsupported method.
fn unmatched<N: Node>(
    frontend: &RestFrontend<N>,
    code: Code,
    method: &Method,
    headers: &HeaderMap,
) -> Response {
    let response = frontend.reject(headers, Problem::new(code));
    count_unmatched(method, response.status());
    response
}
