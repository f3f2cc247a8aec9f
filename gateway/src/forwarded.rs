//! A typed request on its way to the leader, and its answer on the way back.

#[cfg(test)]
pub(crate) mod golden_tests;

use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, Namespace, NodeId, OperationId};
use pipeline::{Error, IdempotencyKey, Invocation, Precondition, Trace};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::encoding::{Encoded, Unreadable, decode, decode_head, encode, encode_with_head};
use crate::node::{Ask, Serving};
use crate::request::{Credential, Reach, Request};

/// The first byte of a request on the forward lane that is one of these.
pub const ASK_PREFIX: u8 = 4;

/// What an answer may take on its way back.
const RETURN: Duration = Duration::from_millis(100);
/// No node asks another to wait longer.
const REMAINING_MAX: Duration = Duration::from_mins(1);

/// No door takes a longer request id, and it goes into the audit log.
const ID_MAX: usize = 128;

/// What goes before the ask itself.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Head {
    action: Action,
    credential: Credential,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_forwarded: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signed: Option<Vec<u8>>,
    id: String,
    operation: OperationId,
    /// Attempts before this one whose outcome is unknown.
    #[serde(default)]
    repeats: u16,
    namespace: Namespace,
    /// Of the time the caller is willing to wait. A length and not an instant, as clocks differ.
    remaining_ms: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
    #[serde(default, skip_serializing_if = "Precondition::is_empty")]
    precondition: Precondition,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    idempotency: Option<IdempotencyKey>,
}

/// What the leader says.
#[derive(Deserialize, Serialize)]
enum Told<T> {
    Answered(Result<T, Error>),
    /// It does not know the request: nothing was done.
    NotServed,
    /// With the leaf of the audit log that records it.
    Recorded(Result<T, Error>, u64),
}

/// The time that the other node is given: a little less, so that its own word on a late request is back
/// in time.
pub(crate) fn remaining(deadline: Instant, now: Instant) -> Duration {
    let remaining = deadline.saturating_duration_since(now);
    remaining.saturating_sub((remaining / 10).min(RETURN))
}

pub(crate) fn encode_request<N, A: Ask<N>>(
    request: &Request,
    ask: &A,
    attempt: u16,
    now: Instant,
) -> Bytes {
    let remaining = remaining(request.deadline, now);
    let head = Head {
        action: A::ACTION,
        credential: request.credential.clone(),
        source: request.source,
        is_forwarded: request.is_forwarded,
        signed: request.signed.clone(),
        id: request.id.clone(),
        operation: request.operation,
        repeats: attempt - 1,
        namespace: request.namespace.clone(),
        remaining_ms: u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX),
        dry_run: request.dry_run,
        precondition: request.precondition.clone(),
        idempotency: request.idempotency.clone(),
    };
    Bytes::from_owner(encode_with_head(&head, ask))
}

/// The ask as it came, and the invocation around it. `None` where this program does not know
/// all of it.
pub(crate) fn decode_request(
    from: NodeId,
    payload: &[u8],
    now: Instant,
) -> Option<(&[u8], Invocation)> {
    let (head, body) = decode_head::<Head>(payload).ok()?;
    if head.id.len() > ID_MAX {
        return None;
    }
    let request = Request {
        trace: Trace::default(),
        credential: head.credential,
        source: head.source,
        is_forwarded: head.is_forwarded,
        signed: head.signed,
        id: head.id,
        operation: head.operation,
        namespace: head.namespace,
        deadline: now + Duration::from_millis(head.remaining_ms).min(REMAINING_MAX),
        dry_run: head.dry_run,
        precondition: head.precondition,
        idempotency: head.idempotency,
        stale: false,
        reach: Reach::Here,
        older: None,
    };
    Some((
        body,
        Invocation {
            attempt: head.repeats.checked_add(1)?,
            ..request.invocation(head.action, from)
        },
    ))
}

/// Serves one kind of ask for another node.
pub async fn serve<N, A: Ask<N>>(node: &N, body: &[u8], invocation: Invocation) -> Option<Encoded> {
    let ask: A = decode(body).ok()?;
    let invocation = &Invocation { about: ask.about(), ..invocation };
    let answer = contained(ask.serve(node, invocation)).await;
    Some(encode(&match invocation.trace.leaf() {
        Some(leaf) => Told::Recorded(answer, leaf),
        None => Told::Answered(answer),
    }))
}

/// A panic is one request's failure, and no reason to ask another node for the same.
pub(crate) async fn contained<T>(answering: Serving<'_, T>) -> Result<T, Error> {
    let answer = panics::contain_future(pin!(answering)).await;
    answer.unwrap_or_else(|panicked| Err(Error::Internal(panicked.to_string())))
}

pub(crate) fn not_served() -> Encoded {
    encode(&Told::<()>::NotServed)
}

/// The answer: `Ok(None)` where the other program does not know the request. One that can not be read says
/// nothing of what happened.
pub(crate) fn decode_answer<T: serde::de::DeserializeOwned>(
    answer: &[u8],
    trace: &Trace,
) -> Result<Option<Result<T, Error>>, Unreadable> {
    decode::<Told<T>>(answer).map(|told| match told {
        Told::Answered(answer) => Some(answer),
        Told::NotServed => None,
        Told::Recorded(answer, leaf) => {
            trace.set_leaf(Some(leaf));
            Some(answer)
        }
    })
}
