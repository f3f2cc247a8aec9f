//! Streams `AppendEntries` requests to one member, and overlaps them if it is distant
//! (docs/internals/adr/0032-group-commit.md).

use std::pin::Pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, Fuse, FuturesOrdered};
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::time::{Instant, sleep_until};

use crate::consensus::append_order::AppendPosition;
use crate::consensus::messages::AppendReply;
use crate::consensus::network::{CallResult, RaftClient, SentAppend};
use crate::types::TypeConfig;

const REQUESTS_MAX: u32 = 32;
/// No further request is sent while this many bytes are in flight. Heartbeats share the connection,
/// so a larger window would delay them on a slow link.
const BYTES_MAX: usize = 256 << 10;
/// Tokio's timers cannot wait for less.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

type Request = AppendEntriesRequest<TypeConfig>;
type Response = (SentAppend, CallResult<AppendReply>);

struct AppendWindow<'a> {
    client: &'a RaftClient,
    requests: Fuse<Pin<Box<dyn Stream<Item = Request> + Send>>>,
    time_limit: Duration,
    in_flight: FuturesOrdered<BoxFuture<'a, Response>>,
    /// The size of the entries in flight.
    bytes: usize,
    /// The member's round trip, if the next request may overlap those in flight.
    round_trip: Option<Duration>,
    /// The position of the newest request, if it had one.
    position: Option<AppendPosition>,
    last_sent: Instant,
}

/// Yields the responses in the order of the requests. It ends after the first that does not
/// acknowledge its whole request, because the later ones then say nothing about the member's log.
pub(super) fn stream_appends(
    client: &RaftClient,
    requests: Pin<Box<dyn Stream<Item = Request> + Send>>,
    time_limit: Duration,
) -> impl Stream<Item = CallResult<AppendResult<TypeConfig>>> {
    let window = AppendWindow {
        client,
        requests: requests.fuse(),
        time_limit,
        in_flight: FuturesOrdered::new(),
        bytes: 0,
        round_trip: None,
        position: None,
        last_sent: Instant::now(),
    };
    stream::unfold(Some(window), |window| async move {
        let mut window = window?;
        let (sent, reply) = match window.next_response().await? {
            Ok(response) => response,
            Err(error) => return Some((Err(error), None)),
        };
        let result = reply.and_then(|reply| window.client.finish_append(&sent, reply));
        let is_acknowledged = matches!(&result, Ok(Ok(matched)) if *matched == sent.last);
        Some((result, is_acknowledged.then_some(window)))
    })
}

impl AppendWindow<'_> {
    /// Sends requests until the oldest one is finished.
    async fn next_response(&mut self) -> Option<CallResult<Response>> {
        loop {
            let has_room = self.has_room();
            let send_at = self.send_at();
            let requests = &mut self.requests;
            let next_request = async {
                if let Some(send_at) = send_at {
                    sleep_until(send_at).await;
                }
                requests.next().await
            };
            let request = tokio::select! {
                biased;
                Some((sent, reply)) = self.in_flight.next() => {
                    self.bytes -= sent.bytes;
                    return Some(Ok((sent, reply)));
                }
                Some(request) = next_request, if has_room => request,
                else => return None,
            };
            if let Err(error) = self.send(request).await {
                return Some(Err(error));
            }
        }
    }

    fn has_room(&self) -> bool {
        self.in_flight.is_empty()
            || (self.round_trip.is_some()
                && self.in_flight.len() < REQUESTS_MAX as usize
                && self.bytes < BYTES_MAX)
    }

    /// Spreads the requests over the round trip. Otherwise a distant standby would get a request
    /// for each of a busy leader's commits, until the window is full.
    fn send_at(&self) -> Option<Instant> {
        let send_at = self.last_sent + self.round_trip? / REQUESTS_MAX;
        (self.bytes > 0 && send_at > Instant::now() + TIMER_RESOLUTION).then_some(send_at)
    }

    async fn send(&mut self, request: Request) -> CallResult<()> {
        if self.bytes == 0 {
            self.round_trip = self.client.round_trip_for_pipelining();
            // A request without entries changes no log, so later ones may overtake it.
            let starts_sequence = self.round_trip.is_some() && !request.entries.is_empty();
            self.position = starts_sequence.then(|| self.client.new_sequence());
        } else {
            self.position = self.position.map(AppendPosition::next);
        }
        let client = self.client;
        let (sent, message) =
            client.prepare_append(request, self.position, self.time_limit).await?;
        self.bytes += sent.bytes;
        self.last_sent = Instant::now();
        self.in_flight
            .push_back(async move { (sent, client.send_append(&sent, message).await) }.boxed());
        Ok(())
    }
}
