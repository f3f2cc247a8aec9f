//! Golden tests for the encoding of every request and response between replicas.
//!
//! The samples start as openraft's values, so that they also cover the conversions. `GOLDEN=write`
//! adds new messages to the golden file and keeps existing lines.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::consensus::append_order::AppendPosition;
use crate::consensus::messages::{
    AppendReply, LeaderConfirmation, RaftMessage, SnapshotHeader, SnapshotOffer, SnapshotPart,
    SnapshotReply, VoteReply,
};
use crate::fencing::promises::PeerPromises;
use crate::storage::codec::{decode, encode};
use crate::types::{
    Entry, LogId, Membership, Payload, Proposal, SnapshotMeta, TypeConfig, Vote, log_id,
};

fn vote() -> Vote {
    Vote::new_committed(7, 2)
}

#[expect(clippy::unnecessary_wraps, reason = "openraft takes positions that may be absent")]
fn last() -> Option<LogId> {
    Some(log_id(7, 300))
}

fn members() -> openraft::Membership<u64, ()> {
    let voter_sets = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2])];
    openraft::Membership::new(voter_sets, BTreeSet::from([1, 2, 3, 4]))
        .expect("the membership is valid")
}

fn meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: last(), last_membership: Membership::new(last(), members()) }
}

fn promised() -> PeerPromises {
    PeerPromises { vote: Some(vote()), accepted: Some((vote(), log_id(7, 300))), held: last() }
}

fn requests() -> Vec<(&'static str, RaftMessage)> {
    let entry = |index, payload| Entry { log_id: log_id(7, index), payload };
    let entries = vec![
        entry(301, Payload::Blank),
        entry(302, Payload::Normal(Proposal(b"command".to_vec().into()))),
        entry(303, Payload::Membership(members())),
    ];
    let append = AppendEntriesRequest {
        vote: vote(),
        prev_log_id: last(),
        leader_commit: Some(log_id(7, 299)),
        entries,
    };
    let vote_request = |is_transfer: bool| VoteRequest {
        vote: Vote::new(8, 3),
        last_log_id: last(),
        leadership_transfer_from: is_transfer.then(vote),
    };
    let transfer = TransferLeaderRequest::new(vote(), 3, last());
    let all = vec![
        RaftMessage::Append(append.clone().into()),
        RaftMessage::Vote(vote_request(false).into()),
        RaftMessage::Vote(vote_request(true).into()),
        RaftMessage::PreVote(vote_request(false).into()),
        RaftMessage::TransferLeader(transfer.into()),
        RaftMessage::Storage,
        RaftMessage::Promised,
        RaftMessage::CheckPromises(promised()),
        RaftMessage::SnapshotOffer,
        RaftMessage::SnapshotPart(SnapshotPart { snapshot: last(), offset: 1 << 20 }),
        RaftMessage::LeaderConfirmation,
        RaftMessage::OrderedAppend(AppendPosition { sequence: 300, offset: 2 }, append.into()),
    ];
    // This match is exhaustive so that a new variant fails to compile here. Add a sample for it
    // above.
    let named = |message: RaftMessage| {
        let name = match &message {
            RaftMessage::Append(_) => "append",
            RaftMessage::Vote(request) if request.leadership_transfer => "vote-transfer",
            RaftMessage::Vote(_) => "vote",
            RaftMessage::PreVote(_) => "pre-vote",
            RaftMessage::TransferLeader(_) => "transfer-leader",
            RaftMessage::Storage => "storage",
            RaftMessage::Promised => "promised",
            RaftMessage::CheckPromises(_) => "remind",
            RaftMessage::SnapshotOffer => "offer",
            RaftMessage::SnapshotPart(_) => "part",
            RaftMessage::LeaderConfirmation => "leads",
            RaftMessage::OrderedAppend(..) => "ordered-append",
        };
        (name, message)
    };
    all.into_iter().map(named).collect()
}

/// Encodes a value, and asserts that the bytes survive a decode and re-encode.
fn bytes<T: Serialize + DeserializeOwned>(value: &T) -> Vec<u8> {
    let bytes = encode(value);
    let read: T = decode(&bytes).expect("the encoded value decodes");
    assert_eq!(encode(&read), bytes);
    bytes
}

fn all() -> Vec<(String, Vec<u8>)> {
    let responses = [
        ("appended", bytes(&AppendReply::Success)),
        ("appended-partly", bytes(&AppendReply::PartialSuccess(last()))),
        ("append-conflicts", bytes(&AppendReply::Conflict)),
        ("append-higher-vote", bytes(&AppendReply::HigherVote(vote()))),
        ("voted", bytes(&VoteReply::from(VoteResponse::<TypeConfig>::new(vote(), last(), true)))),
        ("snapshot-installed", bytes(&SnapshotReply { vote: vote() })),
        ("promised-told", bytes(&promised())),
        ("offered", bytes(&Some(SnapshotOffer { meta: meta(), bytes: 4096 }))),
        (
            "leads-told",
            bytes(&LeaderConfirmation {
                vote: vote(),
                last: log_id(3, 9),
                voters: vec![model_types::NodeId(1)],
            }),
        ),
        ("snapshot-header", bytes(&SnapshotHeader { vote: vote(), meta: meta() })),
    ];
    let requests = requests().into_iter().map(|(name, message)| (name, bytes(&message)));
    requests.chain(responses).map(|(name, bytes)| (name.to_owned(), bytes)).collect()
}

#[test]
fn message_encodings_match_released_versions() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/messages.txt");
    let known = std::fs::read_to_string(&file).unwrap_or_default();
    let known_as = |name: &str| {
        known.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ').map(str::to_owned))
    };
    let all = all();
    for line in known.lines() {
        let has_message = all.iter().any(|(name, _)| line.starts_with(&format!("{name} ")));
        assert!(has_message, "the message of this line no longer exists: {line}");
    }
    let mut fresh = known.clone();
    for (name, bytes) in all {
        let text = bytes.iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        });
        match known_as(&name) {
            Some(before) => assert_eq!(text, before, "{name}"),
            None => {
                let _ = writeln!(fresh, "{name} {text}");
            }
        }
    }
    if std::env::var("GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(&file, &fresh).expect("write succeeds");
    } else {
        assert_eq!(fresh, known, "some message has no line in {}", file.display());
    }
}
