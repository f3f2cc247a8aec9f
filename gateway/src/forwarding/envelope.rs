//! The message format of requests that are forwarded to the leader, and of their responses.

#[cfg(test)]
pub(crate) mod golden_tests;

use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, Namespace, NodeId, OperationId};
use pipeline::{Error, ErrorDetail, IdempotencyKey, Precondition, ProtocolHints, RequestContext};
use serde::{Deserialize, Serialize};
use telemetry::stages::{self, StageTimes};
use tokio::time::Instant;

use crate::erased::{DynRequest, EncodedRequest, ErasedRequest, ErasedResponse};
use crate::forwarding::encoding::{DecodeError, Decoder, Encoded, encode, encode_with, expected};
use crate::metadata::{Credential, RequestMetadata, Routing};
use crate::monitor::{self, timed};
use crate::node::Node;
use crate::services::Services;

/// The first byte of a typed request on the forwarding channel between nodes.
pub const REQUEST_PREFIX: u8 = 4;

/// The time reserved for the leader's response to travel back before the deadline.
const RETURN_TRIP_MARGIN: Duration = Duration::from_millis(100);
/// The longest timeout that is accepted in a forwarded request.
const REMAINING_MAX: Duration = Duration::from_mins(1);

/// The maximum length of a request id. It is bounded because the audit log stores it.
pub(crate) const REQUEST_ID_MAX: usize = 128;

/// The metadata that precedes the body of a forwarded request.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct RequestHead {
    action: Action,
    credential: Credential,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_forwarded: bool,
    /// The encoded [`ProtocolHints`]. Released nodes reject a new field, but ignore this one.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "signed")]
    hints: Option<Vec<u8>>,
    id: String,
    operation: OperationId,
    /// How many earlier attempts to forward this request got no response, and so may have been
    /// executed.
    #[serde(default)]
    repeats: u16,
    namespace: Namespace,
    /// The time left until the request's deadline. It is a duration because the nodes' clocks
    /// differ.
    remaining_ms: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
    #[serde(default, skip_serializing_if = "Precondition::is_empty")]
    precondition: Precondition,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    idempotency: Option<IdempotencyKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    original: Option<std::sync::Arc<pipeline::OriginalRequest>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

/// The format of the leader's response to a forwarded request. [`encode_response`] and
/// [`decode_response`] handle it without knowing `T`, and the tests compare them with this type.
#[cfg(test)]
#[derive(Deserialize, Serialize)]
enum ResponseEnvelope<T> {
    Answered(Result<T, Error>),
    /// The leader does not support the request and did not execute it.
    NotServed,
    /// The request's result, and the index of its record in the audit log.
    Recorded(Result<T, Error>, u64),
}

/// The timeout to give the leader. It ends slightly before `deadline`, so that the leader's own
/// timeout error arrives in time.
fn remaining(deadline: Instant, now: Instant) -> Duration {
    let remaining = deadline.saturating_duration_since(now);
    remaining.saturating_sub((remaining / 10).min(RETURN_TRIP_MARGIN))
}

pub(crate) fn encode_request<N>(
    request: &RequestMetadata,
    body: &dyn DynRequest<N>,
    context: &RequestContext,
    now: Instant,
) -> Bytes {
    let head = request_head(request, body.action(), context, now);
    Bytes::from_owner(encode_with(&|encoder| {
        encoder.write(&head);
        body.encode(encoder);
    }))
}

fn request_head(
    request: &RequestMetadata,
    action: Action,
    context: &RequestContext,
    now: Instant,
) -> RequestHead {
    let remaining = remaining(request.deadline, now);
    let parent_span_id = request.hints.trace_id.and_then(|_| {
        stages::with_current(|timeline| timeline.interval_span_id(timeline.intervals.len()))?
    });
    let hints = ProtocolHints { parent_span_id, ..context.origin.hints.clone() };
    RequestHead {
        action,
        credential: request.credential.clone(),
        source: request.source,
        is_forwarded: request.is_forwarded,
        hints: (hints != ProtocolHints::default()).then(|| encode(&hints).to_vec()),
        id: request.id.clone(),
        operation: request.operation,
        repeats: context.attempt - 1,
        namespace: request.namespace.clone(),
        remaining_ms: u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX),
        dry_run: request.dry_run,
        precondition: request.precondition.clone(),
        idempotency: request.idempotency.clone(),
        original: request.original.clone(),
        reason: request.reason.clone(),
    }
}

/// Decodes the metadata of a forwarded request, and returns it with a decoder for the body. Returns
/// `None` if the metadata is invalid or has unknown fields.
pub(crate) fn decode_request(
    from: NodeId,
    payload: &[u8],
    now: Instant,
) -> Option<(Decoder<'_>, RequestContext)> {
    let mut body = Decoder::new(payload);
    let head: RequestHead = body.read().ok()?;
    if head.id.len() > REQUEST_ID_MAX {
        return None;
    }
    let request = RequestMetadata {
        credential: head.credential,
        source: head.source,
        is_forwarded: head.is_forwarded,
        hints: head.hints.and_then(|bytes| Decoder::new(&bytes).read().ok()).unwrap_or_default(),
        id: head.id,
        operation: head.operation,
        namespace: head.namespace,
        deadline: now + Duration::from_millis(head.remaining_ms).min(REMAINING_MAX),
        dry_run: head.dry_run,
        precondition: head.precondition,
        idempotency: head.idempotency,
        stale: false,
        routing: Routing::Leader,
        original: head.original,
        reason: head.reason,
    };
    Some((
        body,
        RequestContext {
            attempt: head.repeats.checked_add(1)?,
            ..request.context(head.action, from)
        },
    ))
}

/// Serves a client request that the member `from` has checked and forwarded to this node. The
/// request is never forwarded again.
///
/// `payload` is the message after [`REQUEST_PREFIX`]. It contains a credential, so its buffer
/// should be zeroized on drop. Protocol crates cannot use this function to bypass the gateway's
/// checks, because they have no access to a `Node`.
pub async fn serve_forwarded<N: Node>(node: &N, from: NodeId, payload: Bytes) -> Bytes {
    let decoded = decode_request(from, &payload, Instant::now()).and_then(|(body, context)| {
        Some((N::decode(context.action, EncodedRequest(body))?, context))
    });
    let Some((request, mut context)) = decoded else {
        tracing::warn!("cannot decode a forwarded request: its sender may run a newer version");
        return Bytes::from_owner(not_served());
    };
    context.attributes = request.0.attributes();
    let mut timeline = Some(monitor::begin_forwarded(node, &context));
    let result = timed(&mut timeline, pin!(execute_locally(node, &*request.0, &mut context))).await;
    let times = timeline.map(|mut timeline| {
        node.monitor().finish_forwarded(&mut timeline, &context, result.as_ref().err());
        timeline.times
    });
    Bytes::from_owner(encode_response(result, context.progress.leaf, times))
}

/// Decodes a forwarded request without executing it, for the fuzz target. Panics if the body of a
/// valid request changes when it is encoded and decoded again.
pub fn is_valid_forwarded_request(payload: &[u8]) -> bool {
    let Some((body, RequestContext { action, .. })) =
        decode_request(NodeId(1), payload, Instant::now())
    else {
        return false;
    };
    let encode_again = |body: Decoder<'_>| {
        let request = Services::decode(action, EncodedRequest(body))?;
        Some(encode_with(&|encoder| request.0.encode(encoder)))
    };
    let Some(encoded) = encode_again(body) else { return false };
    assert!(encode_again(Decoder::new(&encoded)) == Some(encoded.clone()), "the request changed");
    true
}

/// Encodes the leader's response to a forwarded request. If it has errors, a list with the
/// [`ErrorDetail`] of each follows the main message. The time of each stage comes last, in
/// microseconds. Earlier releases ignore the trailing data that they do not know.
fn encode_response(
    mut result: Result<ErasedResponse, Error>,
    leaf: Option<u64>,
    times: Option<StageTimes>,
) -> Encoded {
    let times = times
        .map(|times| times.0.map(|ns| u32::try_from(ns / 1000).unwrap_or(u32::MAX).to_le_bytes()));
    let details = collect_details(&errors(&mut result));
    encode_with(&|encoder| {
        if leaf.is_some() {
            encoder.variant("Recorded");
            encoder.array(2);
        } else {
            encoder.variant("Answered");
        }
        match &result {
            Ok(response) => {
                encoder.variant("Ok");
                response.encode(encoder);
            }
            Err(error) => {
                encoder.variant("Err");
                encoder.write(error);
            }
        }
        if let Some(leaf) = &leaf {
            encoder.write(leaf);
        }
        if !details.is_empty() {
            encoder.write(&details);
        }
        if let Some(times) = &times {
            encoder.binary(times.as_flattened());
        }
    })
}

type ErrorDetails = Vec<Option<ErrorDetail>>;

fn errors(result: &mut Result<ErasedResponse, Error>) -> Vec<&mut Error> {
    match result {
        Ok(response) => response.item_errors(),
        Err(error) => vec![error],
    }
}

fn collect_details(errors: &[&mut Error]) -> ErrorDetails {
    errors.iter().map(|error| error.detail().cloned().map(ErrorDetail::for_peer)).collect()
}

/// Reads the optional error details appended to the leader's response, and attaches them to
/// `errors`. Missing or undecodable details are ignored, because the leader may run an older or a
/// newer release.
fn restore_details(errors: Vec<&mut Error>, trailer: &mut Decoder<'_>) {
    if errors.is_empty() {
        return;
    }
    let details: ErrorDetails = trailer.read().unwrap_or_default();
    for (error, detail) in errors.into_iter().zip(details) {
        if let Some(detail) = detail {
            error.set_detail(ErrorDetail::from_peer(detail));
        }
    }
}

/// Adds the leader's stages to the current request.
fn restore_times(trailer: &mut Decoder<'_>) {
    let Ok(encoded) = trailer.binary() else { return };
    let mut times = StageTimes::default();
    for (ns, micros) in times.0.iter_mut().zip(encoded.as_chunks().0) {
        *ns = u64::from(u32::from_le_bytes(*micros)) * 1000;
    }
    stages::with_current(|timeline| timeline.add_remote(&times));
}

/// Executes a request on this node, and turns a panic into an internal error. Without a response,
/// the request would be retried and could cause the same panic on another node.
pub(crate) async fn execute_locally<N: Node>(
    node: &N,
    request: &dyn DynRequest<N>,
    context: &mut RequestContext,
) -> Result<ErasedResponse, Error> {
    // A node that leads before the migration counts as no leader, so the request waits for one.
    if !node.is_migrated() {
        return Err(Error::NotLeader { leader: None });
    }
    let response =
        panics::contain_future(pin!(node.execute(ErasedRequest(request), context))).await;
    response.unwrap_or_else(|panicked| Err(Error::Internal(panicked.to_string())))
}

pub(crate) fn not_served() -> Encoded {
    encode(&"NotServed")
}

/// Decodes the leader's response, and stores the index of the request's audit record in `leaf`.
/// `Ok(None)` means that the leader does not support the request. If decoding fails, the request
/// may or may not have taken effect.
pub(crate) fn decode_response<N>(
    request: &dyn DynRequest<N>,
    response: &[u8],
    leaf: &mut Option<u64>,
) -> Result<Option<Result<ErasedResponse, Error>>, DecodeError> {
    let mut decoder = Decoder::new(response);
    let is_recorded = match decoder.variant()? {
        ("NotServed", false) => return Ok(None),
        ("Answered", true) => false,
        ("Recorded", true) => true,
        _ => return Err(expected("a response")),
    };
    if is_recorded {
        decoder.array(2)?;
    }
    let mut result = match decoder.variant()? {
        ("Ok", true) => Ok(request.decode_response(&mut decoder)?),
        ("Err", true) => Err(decoder.read()?),
        _ => return Err(expected("a result")),
    };
    if is_recorded {
        *leaf = Some(decoder.read()?);
    }
    restore_details(errors(&mut result), &mut decoder);
    restore_times(&mut decoder);
    Ok(Some(result))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::requests::Sign;
    use crate::requests::sealing::BatchResults;

    fn decode(bytes: &[u8]) -> (Result<ErasedResponse, Error>, Option<u64>) {
        let request = Sign { name: model_types::KeyName::new("k").unwrap(), items: Vec::new() };
        let mut leaf = None;
        (decode_response::<Services>(&request, bytes, &mut leaf).unwrap().unwrap(), leaf)
    }

    fn details_in(bytes: &[u8]) -> Option<ErrorDetails> {
        let details = collect_details(&errors(&mut decode(bytes).0));
        details.iter().any(Option::is_some).then_some(details)
    }

    #[test]
    fn responses_are_encoded_like_the_envelope() {
        let results = || -> [Result<BatchResults, Error>; 2] {
            [Ok(vec![Err(Error::Cryptographic)]), Err(Error::Forbidden)]
        };
        let answered = results().map(|result| (ResponseEnvelope::Answered(result), None));
        let recorded = results().map(|result| (ResponseEnvelope::Recorded(result, 7), Some(7)));
        for (envelope, expected_leaf) in answered.into_iter().chain(recorded) {
            let bytes = encode(&envelope);
            let (result, leaf) = decode(&bytes);
            assert_eq!(leaf, expected_leaf);
            let details = encode(&[None::<ErrorDetail>]);
            assert_eq!(*encode_response(result, leaf, None), [&bytes[..], &details[..]].concat());
        }
        assert_eq!(not_served(), encode(&ResponseEnvelope::<()>::NotServed));
    }

    #[test]
    fn the_leaders_stages_follow_every_kind_of_response() {
        let times = StageTimes([0, 0, 0, 0, 1000, 2000, 3000, 4000]);
        let results: [Result<BatchResults, Error>; 4] = [
            Ok(Vec::new()),
            Ok(vec![Err(Error::Cryptographic)]),
            Err(Error::OutcomeUnknown),
            Err(Error::invalid_field("ttl", "too long")),
        ];
        for result in results {
            let bytes = encode_response(crate::erased::erase_response(result), None, Some(times));
            let mut timeline = Some(Box::default());
            let _installed = stages::install(&mut timeline);
            let _stage = stages::enter(stages::Stage::Forward);
            drop(decode(&bytes));
            assert_eq!(stages::with_current(|timeline| timeline.times), Some(times));
        }
    }

    #[test]
    fn error_details_follow_an_unchanged_envelope() {
        let error = Error::invalid_field("ttl", "too long");
        let detail = Some(ErrorDetail::Field { name: "ttl".into() });
        let items: BatchResults = vec![Err(Error::Cryptographic), Err(error.clone())];
        for (result, expected) in
            [(Err(error), vec![detail.clone()]), (Ok(items), vec![None, detail])]
        {
            let envelope =
                encode(&ResponseEnvelope::Recorded(result.as_ref().map_err(Error::clone), 7));
            let bytes = encode_response(crate::erased::erase_response(result), Some(7), None);
            assert!(bytes.starts_with(&envelope));
            assert_eq!(details_in(&bytes), Some(expected));
            assert_eq!(details_in(&envelope), None, "an older node sends no details");
            let unknown = encode(&["FromALaterRelease"]);
            assert_eq!(details_in(&[&envelope[..], &unknown[..]].concat()), None);
        }
    }
}
