//! Pins the bytes of the messages that nodes exchange about the audit log.

use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{LEDGER_PREFIX, Message, Reply};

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
    suite.bytes("prefix", &[LEDGER_PREFIX]);
    suite.message::<Message>("request");
    suite.message::<Reply>("response");
    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}
