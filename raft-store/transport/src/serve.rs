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

use connection_limiter::ConnectionLimiter;
use tokio::io::{AsyncBufReadExt, BufReader, split};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use self::calls::CallHandler;
use self::handshakes::{HandshakeLimiter, PendingHandshake};
pub(crate) use self::inbound::InboundConnections;
use crate::channel::{Channel, PeerCaller};
use crate::frame::{FrameKind, FrameReader, FrameWriter, Welcome};
use crate::link::{AuthenticatedLink, ByteStream, Writer};
use crate::local::LocalEndpoint;
use crate::service::Service;
use crate::session::PeerSession;
use crate::transport::Listener;

/// The frame size limit for peers that are not cluster members and so are untrusted.
const NON_MEMBER_FRAME_BYTES_MAX: usize = 1 << 20;
const NON_MEMBER_CALLS_MAX: usize = 4;
/// The delay after a failed `accept`, which usually means that the process is out of file
/// descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

struct PeerServer {
    local: Arc<LocalEndpoint>,
    inbound: Arc<InboundConnections>,
    service: Arc<dyn Service>,
    stop: CancellationToken,
    tasks: TaskTracker,
    non_members: ConnectionLimiter,
}

pub(crate) async fn serve(
    local: Arc<LocalEndpoint>,
    inbound: Arc<InboundConnections>,
    listener: impl Listener,
    service: Arc<dyn Service>,
    stop: &CancellationToken,
) {
    let stop = stop.child_token();
    let _stops_when_dropped = stop.clone().drop_guard();
    let handshakes = HandshakeLimiter::new(local.options.handshakes_max);
    let non_members = ConnectionLimiter::new(local.options.non_members_max);
    let drain_timeout = local.options.drain_timeout;
    let tasks = TaskTracker::new();
    let server = Arc::new(PeerServer {
        local,
        inbound,
        service,
        stop: stop.clone(),
        tasks: tasks.clone(),
        non_members,
    });
    let accepting = async {
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    let pending = handshakes.admit(from.ip()).await;
                    tasks.spawn(Arc::clone(&server).admit(stream, from, pending));
                }
                Err(error) => {
                    warn!(%error, "a peer's connection could not be accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    };
    stop.run_until_cancelled(async {
        tokio::join!(handshakes.refresh_member_hosts(&server.local), accepting)
    })
    .await;
    drop(listener);
    tasks.close();
    if timeout(drain_timeout, tasks.wait()).await.is_err() {
        warn!(running = tasks.len(), "stopped serving peers while calls were running");
    }
}

impl PeerServer {
    async fn admit(
        self: Arc<Self>,
        stream: Box<dyn ByteStream>,
        from: SocketAddr,
        pending: PendingHandshake,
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
        let handshake = timeout(options.handshake_timeout, pending.run(handshake));
        let AuthenticatedLink { channel: lane, spki, stream } =
            match self.stop.run_until_cancelled(handshake).await {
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
        let close = CancellationToken::new();
        let stop = self.stop.clone();
        let _entry = member.map(|node| self.inbound.register(node, close.clone()));
        let session = PeerSession { roster, channel: lane, spki, close, stop };
        // Check again that the peer is a member. Removing a member closes only its registered
        // connections, so a removal between the handshake and the registration above would have
        // missed this one.
        let (frame_bytes_max, calls_max, non_member) = match session.caller() {
            Some(PeerCaller::Member(_)) => (options.frame_bytes_max, options.calls_max, None),
            Some(PeerCaller::NonMember { .. }) => {
                let permit = self.non_members.admit(from.ip().into()).await;
                let bytes = options.frame_bytes_max.min(NON_MEMBER_FRAME_BYTES_MAX);
                (bytes, options.calls_max.min(NON_MEMBER_CALLS_MAX), Some(permit))
            }
            None => return,
        };
        let idle_timeout = match lane {
            Channel::Snapshot => options.upload_idle_timeout,
            Channel::Raft | Channel::Forward | Channel::Join => options.idle_timeout,
        };
        let (read, write) = split(stream);
        let last_seen = member.map(|node| self.local.last_seen.track(node));
        let reader = FrameReader::new(read, frame_bytes_max, idle_timeout);
        let reader = reader.zeroize_for(lane).with_last_seen(last_seen);
        let mut writer = FrameWriter::new(write).zeroize_for(lane);
        let session = Arc::new(session);
        let ended = async {
            send_welcome(&mut writer, frame_bytes_max, calls_max).await?;
            match lane {
                Channel::Snapshot => upload::receive(&self.service, session, reader, writer).await,
                Channel::Raft | Channel::Forward | Channel::Join => {
                    let service = &self.service;
                    let tasks = &self.tasks;
                    let drain_timeout = options.drain_timeout;
                    let calls = CallHandler { service, session, tasks, calls_max, drain_timeout };
                    calls.run(reader, writer).await
                }
            }
        };
        let ended = match non_member {
            None => ended.await,
            Some(permit) => tokio::select! {
                ended = ended => ended,
                _ = timeout(options.non_member_lifetime, permit.evicted()) => Ok(()),
            },
        };
        match ended {
            Ok(()) => debug!(%from, ?lane, ?member, "a peer's connection ended"),
            Err(error) => debug!(%from, ?lane, ?member, %error, "a peer's connection broke"),
        }
    }
}

async fn send_welcome(
    writer: &mut Writer,
    frame_bytes_max: usize,
    calls_max: usize,
) -> io::Result<()> {
    let limit = |max| u32::try_from(max).expect("the options were validated");
    let welcome = Welcome { frame_bytes_max: limit(frame_bytes_max), calls_max: limit(calls_max) };
    let payload = postcard::to_vec(&welcome).expect("two numbers encode");
    writer.write_frame(0, FrameKind::Welcome, &payload).await?;
    writer.flush().await
}
