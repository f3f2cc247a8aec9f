//! Pins the bytes of the messages that nodes exchange about the audit log.

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{AUDIT_MESSAGE_PREFIX, AuditPeerRequest, AuditPeerResponse};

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
fn audit_log_messages_match_the_golden_file() {
    let mut suite = Suite::<Postcard>::default();
    suite.bytes("prefix", &[AUDIT_MESSAGE_PREFIX]);
    suite.message::<AuditPeerRequest>("request");
    suite.message::<AuditPeerResponse>("response");
    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}
