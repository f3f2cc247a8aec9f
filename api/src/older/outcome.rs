//! What goes back to the member that forwarded a request.

use axum::http::StatusCode;
use bytes::Bytes;
use gateway::{Failed, Whole};
use model_types::NodeId;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::reply::Reply;

#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Answered(Reply),
    Failed(Failed),
}

#[derive(Deserialize, Serialize)]
pub(super) enum Told {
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

pub(crate) fn encode(outcome: &Outcome) -> Bytes {
    match outcome {
        Outcome::Answered(reply) => {
            let told = Told::Answered {
                status: reply.status.as_u16(),
                is_problem: reply.is_problem,
                revision: reply.revision,
                index: reply.index,
                replayed: reply.replayed,
                retry_after: reply.retry_after,
            };
            frame(&told, &reply.body)
        }
        Outcome::Failed(Failed::NotLeader { leader }) => {
            frame(&Told::NotLeader { leader: *leader }, b"")
        }
        Outcome::Failed(Failed::NoLeader | Failed::NotSent) => {
            frame(&Told::NotLeader { leader: None }, b"")
        }
        Outcome::Failed(Failed::Unknown) => frame(&Told::Unknown, b""),
    }
}

/// An answer that can not be read says nothing of what happened.
pub(crate) fn decode(payload: &Bytes) -> Outcome {
    let Some((told, body)) = unframe::<Told>(payload) else {
        return Outcome::Failed(Failed::Unknown);
    };
    match told {
        Told::Answered { status, is_problem, revision, index, replayed, retry_after } => {
            let Ok(status) = StatusCode::from_u16(status) else {
                return Outcome::Failed(Failed::Unknown);
            };
            let location = None;
            Outcome::Answered(Reply {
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
        Told::NotLeader { leader } => Outcome::Failed(Failed::NotLeader { leader }),
        Told::Unknown => Outcome::Failed(Failed::Unknown),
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
pub(crate) fn reply(whole: &Whole) -> Option<Reply> {
    match decode(&whole.answer) {
        Outcome::Answered(reply) => Some(reply),
        Outcome::Failed(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_round_trip() {
        let reply = Reply { index: Some(4), replayed: true, ..Reply::dry_run() }.at(2);
        let Outcome::Answered(back) = decode(&encode(&Outcome::Answered(reply))) else {
            panic!("an answer")
        };
        assert_eq!((back.status.as_u16(), back.index, back.revision), (200, Some(4), Some(2)));
        assert!(back.replayed && back.body == "{\"dry_run\":true}");
        for (failed, expected) in [
            (
                Failed::NotLeader { leader: Some(NodeId(2)) },
                Failed::NotLeader { leader: Some(NodeId(2)) },
            ),
            (Failed::NoLeader, Failed::NotLeader { leader: None }),
            (Failed::Unknown, Failed::Unknown),
        ] {
            match decode(&encode(&Outcome::Failed(failed))) {
                Outcome::Failed(back) => assert_eq!(back, expected),
                Outcome::Answered(_) => panic!("{failed:?} is no answer"),
            }
        }
        for broken in [&b""[..], &[9], &[0, 1]] {
            let outcome = decode(&Bytes::from_static(broken));
            assert!(matches!(outcome, Outcome::Failed(Failed::Unknown)), "{broken:?}");
        }
    }
}
