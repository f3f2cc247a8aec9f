//! The server side: accepts connections, authenticates the peers and serves their requests.

mod calls;
mod handshakes;
mod inbound;
mod outcome;
mod upload;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use connection_limiter::Lobby;
use tokio::io::{AsyncBufReadExt, BufReader, split};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use self::calls::CallHandler;
use self::handshakes::{Arrival, Arrivals};
pub(crate) use self::inbound::Inbound;
use crate::channel::{Caller, Lane};
use crate::frame::{FrameReader, FrameWriter, Kind, Welcome};
use crate::link::{ByteStream, Link, Writer};
use crate::local::Local;
use crate::service::Service;
use crate::session::Session;
use crate::transport::Listener;

/// The frame size limit for peers that are not cluster members and so are untrusted.
const STRANGER_FRAME_BYTES_MAX: usize = 1 << 20;
const STRANGER_CALLS_MAX: usize = 4;
/// The delay after a failed `accept`, which usually means that the process is out of file
/// descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

struct Server {
    local: Arc<Local>,
    inbound: Arc<Inbound>,
    service: Arc<dyn Service>,
    stop: CancellationToken,
    tasks: TaskTracker,
    strangers: Lobby,
}

pub(crate) async fn serve(
    local: Arc<Local>,
    inbound: Arc<Inbound>,
    listener: impl Listener,
    service: Arc<dyn Service>,
    stop: &CancellationToken,
) {
    let stop = stop.child_token();
    let _stops_when_dropped = stop.clone().drop_guard();
    let arrivals = Arrivals::new(local.options.handshakes_max);
    let strangers = Lobby::new(local.options.strangers_max);
    let drain_timeout = local.options.drain_timeout;
    let tasks = TaskTracker::new();
    let server = Arc::new(Server {
        local,
        inbound,
        service,
        stop: stop.clone(),
        tasks: tasks.clone(),
        strangers,
    });
    let accepting = async {
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    let arrival = arrivals.enter(from.ip()).await;
                    tasks.spawn(Arc::clone(&server).admit(stream, from, arrival));
                }
                Err(error) => {
                    warn!(%error, "a peer's connection could not be accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    };
    stop.run_until_cancelled(async { tokio::join!(arrivals.follow(&server.local), accepting) })
        .await;
    drop(listener);
    tasks.close();
    if timeout(drain_timeout, tasks.wait()).await.is_err() {
        warn!(running = tasks.len(), "stopped serving peers while calls were running");
    }
}

impl Server {
    async fn admit(
        self: Arc<Self>,
        stream: Box<dyn ByteStream>,
        from: SocketAddr,
        arrival: Arrival,
    ) {
        let options = &self.local.options;
        let handshake = async {
            let mut stream = BufReader::with_capacity(1, stream);
            match stream.fill_buf().await {
                Ok([_, ..]) => Some(self.local.transport.accept(Box::new(stream)).await),
                // Port probes close without sending data. Do not log them as failed handshakes.
                Ok([]) | Err(_) => None,
            }
        };
        let handshake = timeout(options.handshake_timeout, arrival.shake_hands(handshake));
        let Link { lane, spki, stream } = match self.stop.run_until_cancelled(handshake).await {
            None => return,
            Some(Err(_)) => return debug!(%from, "a peer's handshake took too long"),
            Some(Ok(ended)) => match ended.flatten() {
                None => return,
                Some(Err(error)) => return info!(%from, %error, "a peer's handshake failed"),
                Some(Ok(link)) => link,
            },
        };
        let roster = Arc::clone(&self.local.roster);
        let member = roster.node(&spki);
        let (cut, stop) = (CancellationToken::new(), self.stop.clone());
        let _entry = member.map(|node| self.inbound.enter(node, cut.clone()));
        let session = Session { roster, lane, spki, cut, stop };
        // Check membership again now that the connection is registered. A removal just before the
        // registration would not have closed it.
        let (frame_bytes_max, calls_max, stranger) = match session.caller() {
            Some(Caller::Member(_)) => (options.frame_bytes_max, options.calls_max, None),
            Some(Caller::Stranger { .. }) => {
                let place = self.strangers.enter(from.ip().into()).await;
                let bytes = options.frame_bytes_max.min(STRANGER_FRAME_BYTES_MAX);
                (bytes, options.calls_max.min(STRANGER_CALLS_MAX), Some(place))
            }
            None => return,
        };
        let silence_max = match lane {
            Lane::Snapshot => options.upload_silence_max,
            Lane::Raft | Lane::Forward | Lane::Join => options.silence_max,
        };
        let (read, write) = split(stream);
        let heard = member.map(|node| self.local.heard.mark(node));
        let reader = FrameReader::new(read, frame_bytes_max, silence_max);
        let reader = reader.wiping(lane).marking(heard);
        let mut writer = FrameWriter::new(write).wiping(lane);
        let session = Arc::new(session);
        let ended = async {
            welcome(&mut writer, frame_bytes_max, calls_max).await?;
            match lane {
                Lane::Snapshot => upload::receive(&self.service, session, reader, writer).await,
                Lane::Raft | Lane::Forward | Lane::Join => {
                    let (service, tasks) = (&self.service, &self.tasks);
                    let drain_timeout = options.drain_timeout;
                    let calls = CallHandler { service, session, tasks, calls_max, drain_timeout };
                    calls.run(reader, writer).await
                }
            }
        };
        let ended = match stranger {
            None => ended.await,
            Some(place) => tokio::select! {
                ended = ended => ended,
                _ = timeout(options.stranger_time_max, place.evicted()) => Ok(()),
            },
        };
        match ended {
            Ok(()) => debug!(%from, ?lane, ?member, "a peer's connection ended"),
            Err(error) => debug!(%from, ?lane, ?member, %error, "a peer's connection broke"),
        }
    }
}

async fn welcome(writer: &mut Writer, frame_bytes_max: usize, calls_max: usize) -> io::Result<()> {
    let limit = |max| u32::try_from(max).expect("checked with the options");
    let welcome = Welcome { frame_bytes_max: limit(frame_bytes_max), calls_max: limit(calls_max) };
    let payload = postcard::to_stdvec(&welcome).expect("two numbers encode");
    writer.put(0, Kind::Welcome, &payload).await?;
    writer.flush().await
}
