//! What goes back to the member that forwarded a request.

use axum::http::StatusCode;
use bytes::Bytes;
use gateway::{AttemptError, LegacyResponse};
use model_types::NodeId;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::response::reply::Reply;

#[derive(Clone, Debug)]
pub(crate) enum LegacyOutcome {
    Answered(Reply),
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
        LegacyOutcome::Answered(reply) => {
            let told = ResponseHead::Answered {
                status: reply.status.as_u16(),
                is_problem: reply.is_problem,
                revision: reply.revision,
                index: reply.index,
                replayed: reply.replayed,
                retry_after: reply.retry_after,
            };
            frame(&told, &reply.body)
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

/// An answer that can not be read says nothing of what happened.
pub(crate) fn decode(payload: &Bytes) -> LegacyOutcome {
    let Some((told, body)) = unframe::<ResponseHead>(payload) else {
        return LegacyOutcome::Failed(AttemptError::Unknown);
    };
    match told {
        ResponseHead::Answered { status, is_problem, revision, index, replayed, retry_after } => {
            let Ok(status) = StatusCode::from_u16(status) else {
                return LegacyOutcome::Failed(AttemptError::Unknown);
            };
            let location = None;
            LegacyOutcome::Answered(Reply {
                max_age: None,
                wanted: None,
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

/// The body may hold a plaintext, so the copy made here is wiped when it has been sent.
pub(crate) fn frame(head: &impl Serialize, body: &[u8]) -> Bytes {
    let head = postcard::to_stdvec(head).expect("a head is plain data");
    let mut payload = Zeroizing::new(Vec::with_capacity(head.len() + body.len()));
    payload.extend_from_slice(&head);
    payload.extend_from_slice(body);
    Bytes::from_owner(payload)
}

pub(crate) fn unframe<T: for<'de> Deserialize<'de>>(payload: &Bytes) -> Option<(T, Bytes)> {
    let (head, body) = postcard::take_from_bytes::<T>(payload).ok()?;
    Some((head, payload.slice_ref(body)))
}

/// The whole answer of such a leader.
pub(crate) fn reply(whole: &LegacyResponse) -> Option<Reply> {
    match decode(&whole.response) {
        LegacyOutcome::Answered(reply) => Some(reply),
        LegacyOutcome::Failed(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_round_trip() {
        let reply = Reply { index: Some(4), replayed: true, ..Reply::dry_run() }.at(2);
        let LegacyOutcome::Answered(back) = decode(&encode(&LegacyOutcome::Answered(reply))) else {
            panic!("an answer")
        };
        assert_eq!((back.status.as_u16(), back.index, back.revision), (200, Some(4), Some(2)));
        assert!(back.replayed && back.body == "{\"dry_run\":true}");
        for (failed, expected) in [
            (
                AttemptError::NotLeader { leader: Some(NodeId(2)) },
                AttemptError::NotLeader { leader: Some(NodeId(2)) },
            ),
            (AttemptError::NoLeader, AttemptError::NotLeader { leader: None }),
            (AttemptError::Unknown, AttemptError::Unknown),
        ] {
            match decode(&encode(&LegacyOutcome::Failed(failed))) {
                LegacyOutcome::Failed(back) => assert_eq!(back, expected),
                LegacyOutcome::Answered(_) => panic!("{failed:?} is no answer"),
            }
        }
        for broken in [&b""[..], &[9], &[0, 1]] {
            let outcome = decode(&Bytes::from_static(broken));
            assert!(matches!(outcome, LegacyOutcome::Failed(AttemptError::Unknown)), "{broken:?}");
        }
    }
}
