//! Tests the optional fields of requests.

use wire::{UpdateSink, body};

#[test]
fn a_nested_option_may_be_absent_and_is_checked() {
    let parse = |text: &str| body::parse::<UpdateSink>(text.as_bytes());
    for text in [r#"{"options":{},"position":1}"#, r#"{"options":{},"transport":{"header":"a"}}"#] {
        assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), text);
    }
    for (text, expected) in [
        (r#"{"transport":{},"other":1}"#, "unknown field `other`"),
        (r#"{"other":1}"#, "`position`, `transport`"),
        (r#"{"transport":{"other":1}}"#, "unknown field `other`"),
        (r#"{"transport":{},"transport":{}}"#, "duplicate field `transport`"),
        (r#"{"transport":{"header":1}}"#, "`transport.header`: expected a string"),
        (r#"{"position":"a"}"#, "`position`: expected a whole number"),
    ] {
        let error = parse(text).unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_empty_link_is_not_taken_for_an_absent_one() {
    let parse = |text: &str| body::parse::<wire::RollOverCa>(text.as_bytes());
    for text in ["{}", r#"{"link":{"token":""}}"#, r#"{"link":{"token":"a","object":"b"}}"#] {
        assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), text);
    }
    for text in [r#"{"link":null}"#, r#"{"link":{}}"#] {
        assert!(parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_batch_item_must_be_an_object() {
    let text = br#"{"batch":[["aGk="],{"plaintext":"aGk="}]}"#;
    let Ok(wire::Input::Batch { batch }) = body::parse_items::<wire::Encrypt>(text) else {
        panic!("the batch itself is valid");
    };
    assert_eq!(batch[0].as_ref().unwrap_err().0, "`batch[0]` must be a JSON object");
    assert!(batch[1].is_ok());
}
