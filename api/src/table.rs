//! Routes with their handlers, and the router that is made of them.

use std::future::Future;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use gateway::asks::Authenticate;
use gateway::{Ask, Edge, Node};
use wire::Code;

use crate::answer::Answer;
use crate::call::Call;
use crate::door::{Door, Handler, Identity, Line};
use crate::metrics::{RouteMetrics, count_unmatched};
use crate::pages::Page;
use crate::problem::{Problem, Refusal};
use crate::reply::Streamed;
use crate::route::{FIXED_ENDS, Route};

/// Routes, and how they are served.
pub(crate) struct Table<N> {
    pub(crate) routes: Vec<Route>,
    router: Router<Door<N>>,
}

impl<N: Node> Default for Table<N> {
    fn default() -> Self {
        Self { routes: Vec::new(), router: Router::new() }
    }
}

impl<N: Node> Table<N>
where
    Authenticate: Ask<N, Answer = ()>,
{
    pub(crate) fn on<F>(
        self,
        route: Route,
        handler: impl Fn(Edge<N>, Call) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        self.answered(route, Arc::new(move |edge, call| Box::pin(handler(edge, call))))
    }

    fn answered(self, route: Route, handler: Handler<N>) -> Self {
        let line = Arc::new(Line::from(route.clone()));
        self.add(route, move |State(door): State<Door<N>>, request: Request| {
            let (line, handler) = (line.clone(), handler.clone());
            async move { door.serve(&line, &handler, request).await }
        })
    }

    /// A route of kind `Here` whose answer is a stream.
    pub(crate) fn stream<F>(
        self,
        route: Route,
        handler: impl Fn(Edge<N>, Call) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Streamed, Refusal>> + Send + 'static,
    {
        let line = Arc::new(Line::from(route.clone()));
        let handler: Handler<N, Streamed> =
            Arc::new(move |edge, call| Box::pin(handler(edge, call)));
        self.add(route, move |State(door): State<Door<N>>, request: Request| {
            let (line, handler) = (line.clone(), handler.clone());
            async move { door.stream(&line, &handler, request).await }
        })
    }

    /// A page for people, the same on every node.
    pub(crate) fn page(mut self, Page { path, pattern, html }: Page) -> Self {
        let metrics = Arc::new(RouteMetrics::new(pattern, &Method::GET, StatusCode::OK));
        let serve = move |State(door): State<Door<N>>, request: HeaderMap| {
            let (metrics, html) = (metrics.clone(), html.clone());
            async move { door.page(&metrics, &request, html) }
        };
        self.router = self.router.route(&path, on(MethodFilter::GET, serve));
        self
    }

    /// At its path, and at that in a namespace where it has one.
    fn add<T: 'static>(
        mut self,
        route: Route,
        serve: impl axum::handler::Handler<T, Door<N>>,
    ) -> Self {
        let filter =
            MethodFilter::try_from(route.method.clone()).expect("the table has no CONNECT");
        let serve = on(filter, serve);
        for path in route.namespaced().iter().map(String::as_str).chain([route.path]) {
            // The path of a tile has slashes, which OpenAPI can not say.
            self.router = self.router.route(&path.replace("{tile}", "{*tile}"), serve.clone());
            for (name, end) in FIXED_ENDS {
                if let Some(rest) = path.strip_suffix(&format!("{{{name}}}")) {
                    self.router = self.router.route(&format!("{rest}{end}"), serve.clone());
                }
            }
        }
        self.routes.push(route);
        self
    }

    pub(crate) fn router(self, door: Door<N>) -> Router {
        let refuse = |code: Code| {
            move |State(door): State<Door<N>>, method: Method, headers: HeaderMap| async move {
                unmatched(&door, code, &method, &headers)
            }
        };
        self.router
            .fallback(refuse(Code::NotFound))
            .method_not_allowed_fallback(refuse(Code::MethodNotAllowed))
            .with_state(door)
    }
}

/// A path that is not in the table, or a method that its path does not take.
fn unmatched<N: Node>(
    door: &Door<N>,
    code: Code,
    method: &Method,
    headers: &HeaderMap,
) -> Response {
    let identity = Identity::of(headers, door.edge.node().seams());
    let reply = Problem::new(code).reply(identity.text());
    count_unmatched(method, reply.status);
    reply.into_response(identity.request_id, door.edge.node().id())
}
