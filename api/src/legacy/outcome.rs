//! Encodes the leader's response to a request that was forwarded in the legacy format.

use axum::http::StatusCode;
use bytes::Bytes;
use gateway::{AttemptError, LegacyResponse};
use model_types::NodeId;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::response::reply::Reply;

#[derive(Clone, Debug)]
pub(crate) enum LegacyOutcome {
    Response(Reply),
    Failed(AttemptError),
}

#[derive(Deserialize, Serialize)]
pub(super) enum ResponseHead {
    Answered {
        status: u16,
        is_problem: bool,
        revision: Option<u64>,
        index: Option<u64>,
        replayed: bool,
        retry_after: Option<u32>,
    },
    NotLeader {
        leader: Option<NodeId>,
    },
    Unknown,
}

pub(crate) fn encode(outcome: &LegacyOutcome) -> Bytes {
    match outcome {
        LegacyOutcome::Response(reply) => {
            let head = ResponseHead::Answered {
                status: reply.status.as_u16(),
                is_problem: reply.is_problem,
                revision: reply.revision,
                index: reply.index,
                replayed: reply.replayed,
                retry_after: reply.retry_after,
            };
            frame(&head, &reply.body)
        }
        LegacyOutcome::Failed(AttemptError::NotLeader { leader }) => {
            frame(&ResponseHead::NotLeader { leader: *leader }, b"")
        }
        LegacyOutcome::Failed(AttemptError::NoLeader | AttemptError::NotSent) => {
            frame(&ResponseHead::NotLeader { leader: None }, b"")
        }
        LegacyOutcome::Failed(AttemptError::Unknown) => frame(&ResponseHead::Unknown, b""),
    }
}

/// Decodes the leader's response. If it is corrupt, the request's outcome is unknown.
pub(crate) fn decode(payload: &Bytes) -> LegacyOutcome {
    let Some((head, body)) = unframe::<ResponseHead>(payload) else {
        return LegacyOutcome::Failed(AttemptError::Unknown);
    };
    match head {
        ResponseHead::Answered { status, is_problem, revision, index, replayed, retry_after } => {
            let Ok(status) = StatusCode::from_u16(status) else {
                return LegacyOutcome::Failed(AttemptError::Unknown);
            };
            let location = None;
            LegacyOutcome::Response(Reply {
                max_age: None,
                header_hint: None,
                status,
                body,
                is_problem,
                revision,
                index,
                replayed,
                retry_after,
                location,
            })
        }
        ResponseHead::NotLeader { leader } => {
            LegacyOutcome::Failed(AttemptError::NotLeader { leader })
        }
        ResponseHead::Unknown => LegacyOutcome::Failed(AttemptError::Unknown),
    }
}

/// Concatenates a header and a body. The body may contain a plaintext, so the buffer is zeroized on
/// drop.
pub(crate) fn frame(head: &impl Serialize, body: &[u8]) -> Bytes {
    let head = postcard::to_stdvec(head).expect("the header is serializable");
    let mut payload = Zeroizing::new(Vec::with_capacity(head.len() + body.len()));
    payload.extend_from_slice(&head);
    payload.extend_from_slice(body);
    Bytes::from_owner(payload)
}

pub(crate) fn unframe<T: for<'de> Deserialize<'de>>(payload: &Bytes) -> Option<(T, Bytes)> {
    let (head, body) = postcard::take_from_bytes::<T>(payload).ok()?;
    Some((head, payload.slice_ref(body)))
}

/// Extracts the HTTP reply from the response of a leader that runs release 0.1.
pub(crate) fn reply(legacy: &LegacyResponse) -> Option<Reply> {
    match decode(&legacy.response) {
        LegacyOutcome::Response(reply) => Some(reply),
        LegacyOutcome::Failed(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_round_trip() {
        let reply = Reply { index: Some(4), replayed: true, ..Reply::dry_run() }.with_revision(2);
        let LegacyOutcome::Response(decoded) = decode(&encode(&LegacyOutcome::Response(reply)))
        else {
            panic!("expected a response")
        };
        assert_eq!(
            (decoded.status.as_u16(), decoded.index, decoded.revision),
            (200, Some(4), Some(2))
        );
        assert!(decoded.replayed && decoded.body == "{\"dry_run\":true}");
        for (failed, expected) in [
            (
                AttemptError::NotLeader { leader: Some(NodeId(2)) },
                AttemptError::NotLeader { leader: Some(NodeId(2)) },
            ),
            (AttemptError::NoLeader, AttemptError::NotLeader { leader: None }),
            (AttemptError::Unknown, AttemptError::Unknown),
        ] {
            match decode(&encode(&LegacyOutcome::Failed(failed))) {
                LegacyOutcome::Failed(decoded) => assert_eq!(decoded, expected),
                LegacyOutcome::Response(_) => panic!("{failed:?} must not decode as a response"),
            }
        }
        for broken in [&b""[..], &[9], &[0, 1]] {
            let outcome = decode(&Bytes::from_static(broken));
            assert!(matches!(outcome, LegacyOutcome::Failed(AttemptError::Unknown)), "{broken:?}");
        }
    }
}
