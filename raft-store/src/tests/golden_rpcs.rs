//! Golden tests that detect any change to the encoding of messages between replicas, using
//! generated samples of every field and variant.
//!
//! [`super::messages`] does the same with handwritten values, which also show that openraft still
//! gives the same meaning to the same bytes.

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::consensus::messages::{
    AppendReply, LeaderConfirmation, RaftMessage, SnapshotHeader, SnapshotOffer, SnapshotReply,
    TransferRejection, VoteReply,
};
use crate::fencing::promises::PeerPromises;
use crate::{DiskStatus, storage::codec};

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        codec::encode(value)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(codec::decode(bytes)?)
    }
}

#[test]
fn raft_messages_match_the_golden_file() {
    let mut suite = Suite::<Postcard>::default();

    suite.message::<RaftMessage>("request");
    assert_eq!(
        golden::variant_count::<RaftMessage>(),
        11,
        "add the response of the new request below"
    );
    // Three responses need no sample below: a pre-vote and an ordered append have the response of
    // a vote and an append, and snapshot chunks are returned as raw bytes.
    suite.message::<AppendReply>("append.response");
    suite.message::<VoteReply>("vote.response");
    suite.message::<Result<(), TransferRejection>>("transfer_leader.response");
    suite.message::<DiskStatus>("storage.response");
    suite.message::<PeerPromises>("get_promises.response");
    suite.message::<bool>("check_promises.response");
    suite.message::<Option<SnapshotOffer>>("snapshot_offer.response");
    suite.message::<LeaderConfirmation>("confirm_leader.response");

    suite.message::<SnapshotHeader>("snapshot.header");
    suite.message::<SnapshotReply>("snapshot.response");

    suite.check(env!("CARGO_MANIFEST_DIR"), "rpcs.txt");
}
