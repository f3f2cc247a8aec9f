//! Pins the bytes of every request that is forwarded to the leader, and of every response and error.
//!
//! These messages contain the names of fields and variants. If you rename one in Rust, keep its
//! encoded name with `#[serde(rename)]`.

use std::time::Duration;

use golden::{Codec, Decoded, Suite};
use model_types::{Action, NodeId, RequestKind};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    REQUEST_PREFIX, RequestHead, ResponseEnvelope, decode_request, decode_response, encode_request,
    not_served, request_head,
};
use crate::forwarding::audit_records::RecordGroup;
use crate::forwarding::encoding;
use crate::node::Record;
use crate::requests::execute::ServiceRequest;
use crate::requests::registry;
use crate::services::Services;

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

/// The golden test suite, and the actions that it covers so far.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    suite: Suite<MessagePack>,
    actions: Vec<Action>,
}

impl Requests {
    /// Adds the encodings of request type `A` and its response to the golden test, under the
    /// request's action name.
    pub(crate) fn add<A: ServiceRequest>(&mut self) {
        self.suite.message::<A>(&format!("{}.request", A::ACTION));
        self.suite.message::<A::Response>(&format!("{}.response", A::ACTION));
        self.actions.push(A::ACTION);
    }
}

/// Adds the variant names of the enum `T` to the golden test. Messages hold `T` in a `Word<T>`
/// wrapper that accepts any string, so testing only the messages would miss a renamed variant.
fn add_word<T: Serialize + DeserializeOwned>(suite: &mut Suite<MessagePack>, name: &str) {
    suite.untagged::<values::Word<T>>();
    suite.message::<T>(&format!("word.{name}"));
    let word = values::Word::from(golden::sample::<T>());
    suite.bytes(&format!("word.{name}.known"), &MessagePack::encode(&word));
}

/// Adds the `MessagePack` encoding of a JSON value to the golden test, because identity providers'
/// JWKs are forwarded as arbitrary JSON.
fn add_json(suite: &mut Suite<MessagePack>) {
    let value = serde_json::json!({"all": [null, true, 1, -1, 0.5, "text", [], {}]});
    let bytes = MessagePack::encode(&value);
    assert_eq!(MessagePack::decode::<serde_json::Value>(&bytes).unwrap(), value);
    suite.untagged::<serde_json::Value>();
    suite.bytes("json", &bytes);
}

/// Adds complete forwarded messages and their prefix byte to the golden test, using the production
/// encoder and decoder.
fn add_framing(suite: &mut Suite<MessagePack>) {
    suite.bytes("prefix", &[REQUEST_PREFIX]);

    let request = crate::tests::request();
    let mut body = golden::sample::<Record>();
    // The golden entry was written before these fields existed.
    body.about.omits_secret = false;
    body.about.aws_caller = None;
    let now = request.deadline - Duration::from_secs(5);
    let context =
        pipeline::RequestContext { attempt: 2, ..request.context(Action::Record, NodeId(1)) };
    let head = request_head(&request, Action::Record, &context, now);
    let sent = encode_request::<Services>(&request, &body, &context, now);
    assert_eq!(sent, encoding::encode_pair(&head, &body)[..]);
    // Hints that cannot be decoded are ignored.
    let bytes = encoding::encode_pair(&RequestHead { hints: Some(vec![200; 3]), ..head }, &body);
    let (mut decoder, _) = decode_request(NodeId(1), &bytes, now).unwrap();
    let decoded_body: Record = decoder.read().unwrap();
    assert_eq!(MessagePack::encode(&decoded_body), MessagePack::encode(&body));
    suite.bytes("complete_request", &bytes);

    assert!(decode_response::<Services>(&body, &not_served(), &mut None).unwrap().is_none());
    suite.bytes("unknown_request.response", &not_served());
}

#[test]
fn forwarded_messages_match_the_golden_file() {
    let mut requests = Requests::default();
    registry::add_to_golden_test(&mut requests);

    let Requests { mut suite, actions } = requests;
    for action in Action::ALL {
        let is_local = matches!(action.kind(), RequestKind::Public | RequestKind::Local);
        assert!(is_local || actions.contains(action), "add the request of `{action}` to this test");
    }

    suite.message::<RequestHead>("envelope.request");
    // All responses share the same wrapper and error encoding, so testing one payload type (`u64`)
    // is enough.
    suite.message::<ResponseEnvelope<u64>>("envelope.response");
    suite.message::<pipeline::ErrorDetail>("envelope.error_detail");
    add_framing(&mut suite);
    suite.message::<RecordGroup>("audit_records.request");
    suite.message::<pipeline::RemoteVerdict>("audit_records.response");

    add_json(&mut suite);
    suite.untagged::<Option<values::GrantConstraints>>();
    suite.message::<values::GrantConstraints>("grant_constraints");
    suite.untagged::<Option<values::access::CallContext>>();
    suite.message::<values::access::CallContext>("call_context");
    add_word::<model_types::GrantOperation>(&mut suite, "grant_operation");
    suite.untagged::<Option<values::Word<model_types::AccessSource>>>();
    add_word::<model_types::AccessSource>(&mut suite, "access_source");
    add_word::<model_types::AuthMethod>(&mut suite, "auth_method");
    add_word::<model_types::issuer::IssuerKind>(&mut suite, "issuer_kind");
    add_word::<model_types::issuer::JwtAlgorithm>(&mut suite, "jwt_algorithm");
    add_word::<values::TokenKind>(&mut suite, "token_kind");
    add_word::<model_types::TokenRole>(&mut suite, "token_role");
    add_word::<model_types::Algorithm>(&mut suite, "algorithm");
    add_word::<model_types::CertificateUsage>(&mut suite, "certificate_usage");
    add_word::<model_types::AccessKeyKind>(&mut suite, "access_key_kind");

    suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
}
