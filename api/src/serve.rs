//! Connections: TLS, HTTP/1.1 and HTTP/2, limits, and an end that drops no request.

mod callers;
mod connection;
mod forwarded_for;
mod guest;
mod idle;
mod paced;
mod proxy_header;
#[cfg(test)]
mod seeded;
mod strangers;
mod unread;

use std::convert::Infallible;
use std::future::{Future, ready};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONNECTION, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Request, Response};
use connection_limiter::{Lobby, Place};
use futures_util::future::Either;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use model_types::Network;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::io::InspectReader;
use tower::Service;
use tracing::{debug, info, warn};

pub use self::callers::{AllStrangers, Callers};
pub(crate) use self::callers::{Hurried, Known};
pub(crate) use self::connection::Connection;
use self::connection::Proxies;
use self::guest::{Guest, InLane};
use self::idle::{Activity, Answering, Awaited, Limits, Room, UnderWay};
use self::paced::Paced;
use self::strangers::Strangers;

const ALPN_HTTP2: &[u8] = b"h2";
const ALPN_HTTP1: &[u8] = b"http/1.1";

/// For the next request of a connection over HTTP/1.1, which is then told that it was the last. Closed
/// without a word, the connection may lose a request that is on its way.
const LAST_REQUEST: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// For the whole TLS handshake, with a PROXY header before it.
    pub handshake_timeout: Duration,
    /// For the head of a request over HTTP/1.1, and for the next request of a caller whom nobody knows.
    pub header_read_timeout: Duration,
    /// For the next request on a connection on which a caller was authenticated.
    pub idle_timeout: Duration,
    /// In place of `header_read_timeout` for callers whom nobody knows, while few more connections fit.
    pub hurried_timeout: Duration,
    /// For one connection more, an old one is closed: a stranger's first.
    pub connections_max: usize,
    /// Requests at once on one HTTP/2 connection.
    pub streams_max: u32,
    /// How long requests under way may take after `stop`.
    pub drain_timeout: Duration,
    /// Peers that are believed when they say for whom they relay.
    pub trusted_proxies: Vec<Network>,
    /// They say it in a PROXY header, and not in `X-Forwarded-For`.
    pub proxy_protocol: bool,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self {
            handshake_timeout: Duration::from_secs(10),
            header_read_timeout: Duration::from_secs(75),
            idle_timeout: Duration::from_secs(620),
            hurried_timeout: Duration::from_secs(10),
            connections_max: 10_000,
            streams_max: 250,
            drain_timeout: Duration::from_secs(10),
            trusted_proxies: Vec::new(),
            proxy_protocol: false,
        }
    }
}

/// Serves until `stop` ends; then accepts no more, lets requests under way finish, and returns when
/// the last connection is closed or the drain timeout is over. Connections end as their protocol wants:
/// whoever uses one is told in time to take another. `tls` is asked for each connection.
pub async fn serve(
    listener: TcpListener,
    tls: impl Fn() -> ServerConfig + Send + Sync + 'static,
    router: Router,
    callers: Arc<dyn Callers>,
    stop: impl Future<Output = ()>,
    options: ServeOptions,
) {
    let server = Arc::new(Server {
        tls: Box::new(tls),
        proxies: Proxies {
            trusted: options.trusted_proxies.clone(),
            proxy_protocol: options.proxy_protocol,
        },
        router,
        callers,
        strangers: Arc::new(Strangers::new()),
        http1: http1(&options),
        http2: http2(&options),
        handshake_timeout: options.handshake_timeout,
        idle: Limits {
            known: options.idle_timeout,
            others: options.header_read_timeout,
            hurried: options.hurried_timeout,
        },
        connections: Lobby::new(options.connections_max),
        connections_max: options.connections_max,
        stopping: watch::Sender::new(false),
    });
    tokio::pin!(stop);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => break,
            accepted = connection_limiter::accept(&listener) => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                let place = server.connections.enter(from.ip().into()).await;
                tokio::spawn(server.clone().connection(stream, place, server.stopping.subscribe()));
            }
            Err(error) => {
                // No descriptors left, most often: some are given back in a moment.
                warn!(%error, "a connection could not be accepted");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
    drop(listener);
    info!(connections = server.stopping.receiver_count(), "draining");
    server.stopping.send_replace(true);
    if timeout(options.drain_timeout, server.stopping.closed()).await.is_err() {
        warn!("some requests were still under way at the end of the drain");
    }
}

/// It holds what its request took, until it is written.
type Answer = Response<Answering<Body, (UnderWay, Option<InLane>)>>;

struct Server {
    tls: Box<dyn Fn() -> ServerConfig + Send + Sync>,
    proxies: Proxies,
    router: Router,
    http1: Builder<TokioExecutor>,
    http2: Builder<TokioExecutor>,
    handshake_timeout: Duration,
    idle: Limits,
    callers: Arc<dyn Callers>,
    strangers: Arc<Strangers>,
    connections: Lobby,
    connections_max: usize,
    /// Each connection keeps a receiver as long as it is there.
    stopping: watch::Sender<bool>,
}

impl Server {
    async fn connection(
        self: Arc<Self>,
        stream: TcpStream,
        place: Place,
        stopping: watch::Receiver<bool>,
    ) {
        let place = Arc::new(place);
        let guest = Arc::new(Guest::new(&place, Arc::clone(&self.strangers)));
        let evicted = async {
            place.evicted().await;
            if guest.is_known() {
                guest.last.notify_one();
                sleep(LAST_REQUEST).await;
            }
        };
        // The connection has a task of its own, so that its requests do not wake this one.
        let mut talking =
            tokio::spawn(self.talk(stream, Arc::clone(&place), Arc::clone(&guest), stopping));
        tokio::select! {
            _ = &mut talking => {}
            () = evicted => talking.abort(),
        }
    }

    async fn talk(
        self: Arc<Self>,
        stream: TcpStream,
        place: Arc<Place>,
        guest: Arc<Guest>,
        mut stopping: watch::Receiver<bool>,
    ) {
        let handshake = Box::pin(self.handshake(stream, &place));
        let (stream, end) = match timeout(self.handshake_timeout, handshake).await {
            Ok(Ok(accepted)) => accepted,
            Ok(Err(error)) => return debug!(%error, "a TLS handshake failed"),
            Err(_) => return debug!("a TLS handshake took too long"),
        };
        let (_, session) = stream.get_ref();
        // Known from the handshake, so that no connection can wait undecided without a timeout.
        let is_http2 = session.alpn_protocol() == Some(ALPN_HTTP2);
        let activity = Activity::new();
        let service = service_fn(|request: Request<Incoming>| {
            let from = self.proxies.of_request(&end, request.headers());
            self.answer(request, from, &guest, activity.request(), is_http2)
        });
        let hearing = activity.clone();
        let stream = InspectReader::new(Paced::new(stream, Arc::clone(&guest)), move |_| {
            if !is_http2 {
                hearing.heard();
            }
        });
        let builder = if is_http2 { &self.http2 } else { &self.http1 };
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let stop = async {
            tokio::select! {
                // Its sender outlives the connections.
                _ = stopping.wait_for(|stopping| *stopping) => {}
                () = end.certificate_expires() => guest.is_expiring.store(true, Relaxed),
            }
        };
        let ended = tokio::select! {
            ended = connection.as_mut() => Some(ended),
            () = guest.last.notified() => None,
            awaited = activity.end(self.idle, || guest.is_known(), || self.room()) => match awaited {
                Awaited::Request => None,
                Awaited::Head => return debug!("the head of a request took too long"),
            },
            () = stop => {
                if is_http2 { None } else { timeout(LAST_REQUEST, connection.as_mut()).await.ok() }
            }
        };
        let ended = if let Some(ended) = ended {
            ended
        } else {
            connection.as_mut().graceful_shutdown();
            match timeout(self.idle.hurried, connection.as_mut()).await {
                Ok(ended) => ended,
                Err(_) if guest.is_known() => connection.await,
                Err(_) => return debug!("a stranger's connection did not end when it was told to"),
            }
        };
        if let Err(error) = ended {
            debug!(%error, "a connection ended early");
        }
    }

    async fn handshake(
        &self,
        mut stream: TcpStream,
        place: &Place,
    ) -> io::Result<(TlsStream<TcpStream>, Connection)> {
        let count = |error: &io::Error, source| {
            // A balancer's probe connects and says nothing.
            if error.kind() == io::ErrorKind::InvalidData {
                self.callers.count_stranger(source);
            }
        };
        let peer = stream.peer_addr().ok().map(|address| address.ip().to_canonical());
        let end = self.proxies.accept(&mut stream, peer).await;
        let end = end.inspect_err(|error| count(error, peer))?;
        let mut tls = (self.tls)();
        tls.alpn_protocols = vec![ALPN_HTTP2.to_vec(), ALPN_HTTP1.to_vec()];
        let handshake = TlsAcceptor::from(Arc::new(tls)).accept(stream);
        let stream = if self.room() == Room::Enough {
            handshake.await
        } else {
            place.in_turns(handshake).await
        };
        let stream = stream.inspect_err(|error| count(error, end.source))?;
        let end = end.showing(stream.get_ref().1.peer_certificates().unwrap_or_default());
        Ok((stream, end))
    }

    fn answer(
        self: &Arc<Self>,
        request: Request<Incoming>,
        from: Connection,
        guest: &Arc<Guest>,
        under_way: UnderWay,
        is_http2: bool,
    ) -> impl Future<Output = Result<Answer, Infallible>> + use<> {
        let (mut head, body) = request.into_parts();
        let in_lane = match guest.admit(&head, &from.certificates, &*self.callers) {
            Ok(in_lane) => in_lane,
            Err(why) => {
                self.callers.count_stranger(from.source);
                let answer = self.callers.turn_away(&head.headers, why.into());
                guest.answered(answer.status());
                return Either::Left(ready(Ok(
                    answer.map(|body| Answering { body, held: (under_way, None) })
                )));
            }
        };
        let uses_certificate =
            !from.certificates.is_empty() && !head.headers.contains_key(AUTHORIZATION);
        head.extensions.insert(from);
        let is_hurried = in_lane.as_ref().is_some_and(|it| it.is_hurried);
        if is_hurried {
            head.extensions.insert(Hurried);
        }
        let (body, unread) = unread::lend(body, &head.headers);
        let answering = self.router.clone().call(Request::from_parts(head, body));
        let (server, guest) = (Arc::clone(self), Arc::clone(guest));
        Either::Right(async move {
            let mut answer = answering.await.unwrap_or_else(|never| match never {});
            if !is_hurried {
                unread.discard().await;
            }
            if answer.extensions_mut().remove::<Known>().is_some() {
                guest.mark_known();
            }
            guest.answered(answer.status());
            let headers = answer.headers_mut();
            if uses_certificate && headers.contains_key(WWW_AUTHENTICATE) {
                // The client needs a new connection to present another certificate.
                headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            if is_http2 {
                // HTTP/2 says it of the connection, and not in an answer.
                if headers.remove(CONNECTION).is_some() {
                    guest.last.notify_one();
                }
            } else if *server.stopping.borrow() || guest.is_expiring.load(Relaxed) {
                headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok(answer
                .map(|body| Answering { body, held: (under_way, in_lane.map(InLane::answered)) }))
        })
    }

    fn room(&self) -> Room {
        match Room::of(self.connections.free(), self.connections_max) {
            Room::Enough if self.strangers.is_short() => Room::Little,
            room @ (Room::Enough | Room::Little | Room::None) => room,
        }
    }
}

fn http1(options: &ServeOptions) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new()).http1_only();
    builder
        .http1()
        .timer(TokioTimer::new())
        // It also runs while a connection idles: `idle` ends both earlier.
        .header_read_timeout(options.idle_timeout + options.header_read_timeout)
        .max_buf_size(64 * 1024);
    builder
}

fn http2(options: &ServeOptions) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new()).http2_only();
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(options.streams_max)
        .max_header_list_size(32 * 1024)
        .keep_alive_interval(Duration::from_secs(30))
        .keep_alive_timeout(Duration::from_secs(20));
    builder
}

#[cfg(test)]
mod tests;
