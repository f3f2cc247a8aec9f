//! Checks the request forwarding protocol of release 0.1 against a golden file. Rolling upgrades
//! from that release depend on these bytes.

use bytes::Bytes;
use golden::{Codec, Decoded, Suite};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::LegacyHead;
use super::outcome::{ResponseHead, frame, unframe};

/// A placeholder HTTP body. Its content does not matter, because forwarding copies bodies
/// unchanged.
const BODY: &[u8] = b"{}";

struct HeadAndBody;

impl Codec for HeadAndBody {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        frame(value, BODY).to_vec()
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        let (head, body) = unframe(&Bytes::copy_from_slice(bytes)).ok_or("the head is invalid")?;
        if body == BODY { Ok(head) } else { Err("the head has a different length".into()) }
    }
}

#[test]
fn legacy_messages_match_the_golden_file() {
    let mut suite = Suite::<HeadAndBody>::default();
    suite.message::<LegacyHead>("request");
    suite.message::<ResponseHead>("response");
    suite.check(env!("CARGO_MANIFEST_DIR"), "legacy-forwarding.txt");
}
