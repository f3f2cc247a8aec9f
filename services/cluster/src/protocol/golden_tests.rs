//! Pins the bytes of the messages that nodes exchange to join, monitor and leave a cluster.

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rpc::ErrandReply;
use super::{
    Delegation, ERRAND_PREFIX, Errand, JoinAnswer, JoinRequest, LANE_PREFIX, LeavingAnswer,
    Located, Message, Reply,
};

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        trust::encode(value)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(trust::decode(bytes)?)
    }
}

#[test]
fn cluster_messages_match_the_golden_file() {
    let mut suite = Suite::<Postcard>::default();

    suite.bytes("member.prefix", &[LANE_PREFIX]);
    suite.message::<Message>("member.request");
    suite.message::<Reply>("member.response");

    suite.message::<JoinRequest>("join.request");
    suite.message::<JoinAnswer>("join.response");
    // The receiver rebuilds these bytes to verify the sender's signature.
    suite.bytes("join.signed_delegation", &golden::sample::<Delegation>().to_sign());

    suite.bytes("rpc.prefix", &[ERRAND_PREFIX]);
    suite.message::<Errand>("rpc.request");
    assert_eq!(golden::variant_count::<Errand>(), 5, "add the response of the new request below");
    suite.message::<ErrandReply<LeavingAnswer>>("rpc.leave.response");
    suite.message::<ErrandReply<()>>("rpc.takeover.response");
    suite.message::<ErrandReply<Vec<String>>>("rpc.expected_members.response");
    suite.message::<ErrandReply<Vec<String>>>("rpc.warnings.response");
    suite.message::<ErrandReply<bool>>("rpc.settled.response");
    suite.message::<ErrandReply<Located>>("rpc.locate.response");

    // Signed statements travel as opaque bytes, so pin these two here. The golden files of the
    // `model` crate cover the other statement types.
    suite.message::<trust::SettingsStatement>("statement.settings");
    suite.message::<trust::NamesStatement>("statement.names");

    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}
