//! The door for HTTP: reads a request, has the edge take it to the node that leads, and says what came of
//! it.

mod body;

use std::future::Future;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use gateway::asks::Authenticate;
use gateway::{Ask, Credential, Edge, Kind, Node, Reach, Record};
use model_types::{Action, KeyName, OperationId};
use pipeline::{Ending, Error, Place, Seams, Trace};
use tokio::time::Instant;
use tracing::debug;
use wire::Code;

use self::body::Bodies;
use crate::answer::Answer;
use crate::call::{self, Call, Pairs};
use crate::conditional::Conditions;
use crate::headers::{self, Headers};
use crate::metrics::RouteMetrics;
use crate::older::{self, Head, OlderRequest, target};
use crate::pages;
use crate::problem::{Problem, Refusal};
use crate::reply::{Reply, Streamed};
use crate::route::Route;
use crate::serve::{Callers, Connection, Hurried, Known};

/// Who follows a redirect to another host arrives so.
const NO_CREDENTIAL: &str =
    "there is no `Authorization`: clients leave it out when they follow a redirect";

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// What one request may take, however often it is repeated.
    pub request_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self { request_timeout: Duration::from_secs(10) }
    }
}

/// One request in, one answer out. It has no type of its own, so that the door is compiled once and not for
/// each route.
pub(crate) type Handler<N, T = Reply> = Arc<dyn Fn(Edge<N>, Call) -> Answering<T> + Send + Sync>;
pub(crate) type Answering<T> = Pin<Box<dyn Future<Output = Result<T, Refusal>> + Send>>;

/// A route as it is served.
pub(crate) struct Line {
    pub(crate) route: Route,
    metrics: RouteMetrics,
}

impl From<Route> for Line {
    fn from(route: Route) -> Self {
        let metrics = RouteMetrics::new(route.path, &route.method, route.status);
        Self { route, metrics }
    }
}

impl Line {
    fn note(&self, identity: &Identity, status: StatusCode, began: Instant) {
        let (route, took) = (&self.route, began.elapsed());
        self.metrics.count(status, took);
        debug!(request_id = identity.text(), route = route.name, status = status.as_u16(), ?took);
    }

    /// Tells the connection that its caller was authenticated: nobody else is served here.
    fn marked(&self, mut response: Response) -> Response {
        let status = response.status();
        let is_served = status.is_success() || status == StatusCode::NOT_MODIFIED;
        if is_served && self.route.kind != Kind::Node {
            response.extensions_mut().insert(Known);
        }
        response
    }
}

#[derive(Clone)]
pub(crate) struct Door<N> {
    pub(crate) edge: Edge<N>,
    request_timeout: Duration,
    bodies: Bodies,
}

/// What identifies a request: told to its caller, and kept when it is repeated.
pub(crate) struct Identity {
    pub(crate) request_id: HeaderValue,
    operation: OperationId,
    trace: Trace,
}

impl<N: Node> Door<N>
where
    Authenticate: Ask<N, Answer = ()>,
{
    pub(crate) fn new(edge: Edge<N>, request_timeout: Duration) -> Self {
        Self { edge, request_timeout, bodies: Bodies::default() }
    }

    pub(crate) async fn serve(
        &self,
        line: &Line,
        handler: &Handler<N>,
        request: Request,
    ) -> Response {
        let began = Instant::now();
        let (mut parts, body) = request.into_parts();
        if let Some(head) = parts.extensions.remove::<Head>() {
            let request_id = head.request_id().to_owned();
            let mut answer = Box::pin(self.forwarded(line, handler, parts, body, head, began));
            let answer = contained(answer.as_mut()).await;
            let mut response = Response::new(Body::empty());
            response.extensions_mut().insert(older::settle(answer, &request_id));
            return response;
        }
        let identity = Identity::of(&parts.headers, self.edge.node().seams());
        let source = source(&parts);
        let conditions = Conditions::of(&parts.method, &parts.headers);
        let answer =
            contained(pin!(self.answer(line, parts, body, &identity, began, handler))).await;
        let answer = answer.and_then(|reply| conditions?.settle(reply));
        let reply = answer.unwrap_or_else(|refusal| refusal.reply(identity.text()));
        line.note(&identity, reply.status, began);
        let response = line.marked(reply.into_response(identity.request_id, self.edge.node().id()));
        self.audited(response, &identity.trace, source)
    }

    /// A caller's request for a stream. It is answered here, and never comes from another node.
    pub(crate) async fn stream(
        &self,
        line: &Line,
        handler: &Handler<N, Streamed>,
        request: Request,
    ) -> Response {
        let began = Instant::now();
        let (parts, body) = request.into_parts();
        let source = source(&parts);
        let identity = Identity::of(&parts.headers, self.edge.node().seams());
        let answer =
            contained(pin!(self.answer(line, parts, body, &identity, began, handler))).await;
        let answer = answer.map_err(|refusal| refusal.reply(identity.text()));
        let status = answer.as_ref().map_or_else(|reply| reply.status, |_| StatusCode::OK);
        line.note(&identity, status, began);
        let node = self.edge.node().id();
        let response = match answer {
            Ok(streamed) => line.marked(streamed.into_response(identity.request_id, node)),
            Err(reply) => reply.into_response(identity.request_id, node),
        };
        self.audited(response, &identity.trace, source)
    }

    /// A known caller gets the receipt; a stranger is counted.
    fn audited(&self, mut response: Response, trace: &Trace, source: Option<IpAddr>) -> Response {
        if response.headers().contains_key(WWW_AUTHENTICATE) {
            self.edge.node().count_stranger(source);
        } else if let Some(leaf) = trace.leaf() {
            response.headers_mut().insert(wire::header::AUDIT, leaf.into());
        }
        response
    }

    /// Authenticates the caller of a request that is refused here. A value out of range gets a record.
    async fn refuse(
        &self,
        line: &Line,
        headers: &Headers,
        parts: &mut Parts,
        code: Code,
    ) -> Result<(), Refusal> {
        let refusal = if code == Code::NotFound {
            Error::NotFound(String::new())
        } else {
            Error::Invalid(String::new())
        };
        if !matches!(code, Code::InvalidArgument | Code::NotFound) || !self.edge.node().is_audited()
        {
            return Ok(self.edge.authenticate(&headers.request()).await?);
        }
        let path = path_parameters(parts).await?;
        let name = path.iter().find(|(part, _)| part == "name");
        let key = name.and_then(|(_, name)| KeyName::new(name.as_str()).ok());
        let about = key.map_or_else(|| line.route.place(), Place::Key).into();
        let namespace = call::namespace(&path).unwrap_or_default();
        let dry_run =
            parts.uri.query().is_some_and(|query| query.split('&').any(|it| it == "dry_run=true"));
        let record = Record { action: line.route.action, about, ending: Ending::Refused(refusal) };
        match self
            .edge
            .ask(&gateway::Request { namespace, dry_run, ..headers.request() }, &record)
            .await
        {
            Err(refusal @ gateway::Refusal::Failed(Error::Unauthenticated)) => Err(refusal.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(crate) fn page(
        &self,
        metrics: &RouteMetrics,
        request: &HeaderMap,
        html: Bytes,
    ) -> Response {
        let began = Instant::now();
        let identity = Identity::of(request, self.edge.node().seams());
        let reply = Reply::new(StatusCode::OK, html);
        let mut response = reply.into_response(identity.request_id, self.edge.node().id());
        for (name, value) in pages::headers() {
            response.headers_mut().insert(name, value);
        }
        metrics.count(StatusCode::OK, began.elapsed());
        response
    }

    /// A caller's request. A credential that is refused counts against its address.
    async fn answer<T>(
        &self,
        line: &Line,
        parts: Parts,
        body: Body,
        identity: &Identity,
        began: Instant,
        handler: &Handler<N, T>,
    ) -> Result<T, Refusal> {
        let source = source(&parts);
        let answer = self.attempt(line, parts, body, identity, began, handler).await;
        if answer.as_ref().is_err_and(Refusal::refuses_credential) {
            self.edge.note_failure(source)?;
        }
        answer
    }

    /// Of a request that can not be read only those are told what is wrong who are known.
    async fn attempt<T>(
        &self,
        line: &Line,
        mut parts: Parts,
        body: Body,
        identity: &Identity,
        began: Instant,
        handler: &Handler<N, T>,
    ) -> Result<T, Refusal> {
        let connection = parts.extensions.get::<Connection>().cloned().unwrap_or_default();
        let is_public = line.route.action.is_public();
        if line.route.action == Action::Login {
            // What is left of an earlier session must not hide the certificate.
            parts.headers.remove(AUTHORIZATION);
        }
        let mut headers = Headers::parse(
            &parts.headers,
            &connection,
            identity.text(),
            identity.operation,
            began + self.request_timeout,
        )?;
        headers.trace = identity.trace.clone();
        if !is_public && headers.credential == Credential::None {
            return Err(Problem::because(Code::Unauthenticated, NO_CREDENTIAL).into());
        }
        if !is_public {
            self.edge
                .screen(headers.source, || headers.credential.shown(), headers.deadline)
                .await?;
        }
        if !is_public && parts.extensions.get::<Hurried>().is_some() {
            // The leader knows a fresh token. For the body of anybody else nobody waits.
            Box::pin(self.edge.authenticate(&headers.request())).await?;
        }
        if let Some(needed) = line.route.action.required_format()
            && let current = self.edge.node().state_format()?
            && current < needed
        {
            Box::pin(self.edge.authenticate(&headers.request())).await?;
            return Err(Error::from(model::Reject::NeedsFormat { needed, current }).into());
        }
        let uri = parts.uri.clone();
        let answer = async {
            headers.read_conditions(&parts.headers, &line.route)?;
            let call = self.read(line, &headers, &mut parts, body).await?;
            handler(self.edge.clone(), call).await
        };
        match answer.await {
            Err(Refusal::Unread(problem)) if !is_public => {
                Box::pin(self.refuse(line, &headers, &mut parts, problem.told.code)).await?;
                Err(Refusal::Problem(problem))
            }
            Err(Refusal::Elsewhere { address }) => Err(redirect(&address, &uri)),
            answer => answer.map_err(|refusal| refusal.of(line.route.action)),
        }
    }

    /// Everything that can be refused without asking who leads.
    async fn read(
        &self,
        line: &Line,
        headers: &Headers,
        parts: &mut Parts,
        body: Body,
    ) -> Result<Call, Refusal> {
        let path = path_parameters(parts).await?;
        let is_known = || self.edge.node().knows(&headers.credential.shown());
        let room = self.bodies.room(parts, line.route.body_max, is_known)?;
        let body = body::read(parts, body, line.route.body_max, headers.deadline).await?;
        headers::check_content(&parts.method, &parts.headers, &body)?;
        let older = OlderRequest::new(parts.method.clone(), parts.uri.clone(), body.clone());
        let mut call = Call::new(&line.route, headers, path, parts.uri.query(), body)?;
        call.request.older = Some(Arc::new(older));
        if wants_redirect(&parts.headers) {
            call.request.reach = Reach::Told;
        }
        call.room = room;
        Ok(call)
    }

    /// A request that another node forwarded, whose program is older than format 4: here or not at all.
    async fn forwarded(
        &self,
        line: &Line,
        handler: &Handler<N>,
        mut parts: Parts,
        body: Body,
        head: Head,
        began: Instant,
    ) -> Answer {
        let headers = head.into_headers(began);
        let path = path_parameters(&mut parts).await?;
        let body = body::read(&parts, body, line.route.body_max, headers.deadline).await?;
        let mut call = Call::new(&line.route, &headers, path, parts.uri.query(), body)?;
        call.request.reach = Reach::Here;
        let answer = handler(self.edge.clone(), call).await;
        answer.map_err(|refusal| refusal.of(line.route.action))
    }
}

impl<N: Node> Callers for Edge<N> {
    fn knows(&self, headers: &HeaderMap, certificates: &[Vec<u8>]) -> bool {
        let credential = headers::credential(headers.get(AUTHORIZATION), certificates);
        credential.is_ok_and(|credential| self.node().knows(&credential.shown()))
    }

    fn count_stranger(&self, source: Option<IpAddr>) {
        self.node().count_stranger(source);
    }

    fn turn_away(&self, headers: &HeaderMap, problem: wire::Problem) -> Response {
        let identity = Identity::of(headers, self.node().seams());
        Problem::of(problem)
            .reply(identity.text())
            .into_response(identity.request_id, self.node().id())
    }
}

impl Identity {
    /// The request's id, taken or made, and the id under which it happens at most once.
    pub(crate) fn of(headers: &HeaderMap, seams: &Seams) -> Self {
        // Both at once: each draw is a system call.
        let drawn =
            seams.secret().expect("the operating system gives randomness or nothing is safe");
        let (ids, _) = drawn.as_chunks();
        let request_id = headers::request_id(headers).cloned().unwrap_or_else(|| {
            HeaderValue::try_from(hex::encode(ids[0])).expect("hexadecimal digits are a header")
        });
        Self { request_id, operation: OperationId(ids[1]), trace: Trace::default() }
    }

    pub(crate) fn text(&self) -> &str {
        self.request_id.to_str().expect("a request id is visible ASCII")
    }
}

/// A panic is one request's failure, and no reason to end the node.
///
/// An `async fn` that pins its argument holds it twice, and every waiting request would.
async fn contained<T>(
    answer: Pin<&mut impl Future<Output = Result<T, Refusal>>>,
) -> Result<T, Refusal> {
    let answer = panics::contain_future(answer).await;
    answer.unwrap_or_else(|panicked| Err(Refusal::internal(panicked.to_string())))
}

async fn path_parameters(parts: &mut Parts) -> Result<Pairs, Refusal> {
    let raw = RawPathParams::from_request_parts(parts, &()).await;
    let raw = raw.map_err(|_| Refusal::malformed("the path is not UTF-8"))?;
    Ok(raw.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// To the same place at another node.
fn redirect(address: &str, uri: &Uri) -> Refusal {
    let scheme = if address.contains("://") { "" } else { "https://" };
    let location = format!("{scheme}{}{}", address.trim_end_matches('/'), target(uri));
    HeaderValue::try_from(location).map_or_else(
        |error| Refusal::internal(format!("the leader's address: {error}")),
        Refusal::Redirect,
    )
}

fn source(parts: &Parts) -> Option<IpAddr> {
    parts.extensions.get::<Connection>()?.source
}

fn wants_redirect(headers: &HeaderMap) -> bool {
    headers.get(wire::header::NO_FORWARD).is_some_and(|value| value == "1" || value == "true")
}

#[cfg(test)]
pub(crate) mod tests;
