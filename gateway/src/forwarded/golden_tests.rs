//! Pins the bytes of every request that is forwarded to the leader, and of every response and error.
//!
//! These messages contain the names of fields and variants. If you rename one in Rust, keep its
//! encoded name with `#[serde(rename)]`.

use std::time::Duration;

use golden::{Codec, Decoded, Suite};
use model_types::{Action, NodeId};
use pipeline::Trace;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ASK_PREFIX, Head, Told, decode_answer, decode_request, encode_request, not_served};
use crate::node::{Ask, CatchUp, Kind, Record};
use crate::services::Services;
use crate::serving::RecoverAccess;
use crate::{asks, encoding};

#[derive(Debug)]
struct MessagePack;

impl Codec for MessagePack {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        encoding::encode(value).to_vec()
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(encoding::decode(bytes)?)
    }
}

/// The suite, and the actions whose requests it contains.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    suite: Suite<MessagePack>,
    actions: Vec<Action>,
}

impl Requests {
    /// Adds a request and its response under the name that identifies the request between nodes.
    pub(crate) fn add<A: Ask<Services>>(&mut self) {
        self.suite.message::<A>(&format!("{}.request", A::ACTION));
        self.suite.message::<A::Answer>(&format!("{}.response", A::ACTION));
        self.actions.push(A::ACTION);
    }
}

/// A `Word` accepts any string, so only its enum can show that a variant was renamed.
fn add_word<T: Serialize + DeserializeOwned>(suite: &mut Suite<MessagePack>, name: &str) {
    suite.untagged::<wire::Word<T>>();
    suite.message::<T>(&format!("word.{name}"));
    let word = wire::Word::from(golden::sample::<T>());
    suite.bytes(&format!("word.{name}.known"), &MessagePack::encode(&word));
}

/// Issuers' keys are arbitrary JSON.
fn add_json(suite: &mut Suite<MessagePack>) {
    let value = serde_json::json!({"all": [null, true, 1, -1, 0.5, "text", [], {}]});
    let bytes = MessagePack::encode(&value);
    assert_eq!(MessagePack::decode::<serde_json::Value>(&bytes).unwrap(), value);
    suite.untagged::<serde_json::Value>();
    suite.bytes("json", &bytes);
}

/// Pins how the parts are put together, with the functions that send and receive them.
fn add_framing(suite: &mut Suite<MessagePack>) {
    suite.bytes("prefix", &[ASK_PREFIX]);

    let (request, body) = (crate::tests::request(), golden::sample::<Record>());
    let now = request.deadline - Duration::from_secs(5);
    let bytes = encode_request::<Services, _>(&request, &body, 2, now);
    let (decoded_body, _) = decode_request(NodeId(1), &bytes, now).unwrap();
    assert_eq!(decoded_body, MessagePack::encode(&body));
    suite.bytes("complete_request", &bytes);

    assert_eq!(decode_answer::<u64>(&not_served(), &Trace::default()).unwrap(), None);
    suite.bytes("unknown_request.response", &not_served());
}

#[test]
fn forwarded_messages_match_the_golden_file() {
    let mut requests = Requests::default();
    asks::add_to_golden_test(&mut requests);
    requests.add::<Record>();
    requests.add::<CatchUp>();
    requests.add::<RecoverAccess>();
    let Requests { mut suite, actions } = requests;
    for action in Action::ALL {
        let is_local = matches!(asks::kind(*action), Kind::Node | Kind::Here);
        assert!(is_local || actions.contains(action), "add the request of `{action}` to this test");
    }

    suite.message::<Head>("envelope.request");
    // The envelope and the errors are the same for every type of response.
    suite.message::<Told<u64>>("envelope.response");
    add_framing(&mut suite);

    add_json(&mut suite);
    add_word::<wire::AuthMethod>(&mut suite, "auth_method");
    add_word::<wire::IssuerKind>(&mut suite, "issuer_kind");
    add_word::<wire::JwtAlgorithm>(&mut suite, "jwt_algorithm");
    add_word::<wire::TokenKind>(&mut suite, "token_kind");
    add_word::<wire::TokenRole>(&mut suite, "token_role");

    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}
