//! Tests requests with an extension field.

use wire::{Extended, SinkTransport, UpdateSink, body};

#[test]
fn the_extension_is_optional_and_both_parts_are_checked() {
    let parse = |text: &str| body::parse::<Extended<UpdateSink, SinkTransport>>(text.as_bytes());
    for text in [r#"{"options":{},"position":1}"#, r#"{"options":{},"transport":{"header":"a"}}"#] {
        assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), text);
    }
    for (text, expected) in [
        (r#"{"transport":{},"other":1}"#, "unknown field `other`"),
        (r#"{"other":1}"#, ", or `transport`"),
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
    let parse =
        |text: &str| body::parse::<Extended<wire::RollOverCa, wire::CaLink>>(text.as_bytes());
    for text in ["{}", r#"{"link":{"token":""}}"#, r#"{"link":{"token":"a","object":"b"}}"#] {
        assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), text);
    }
    for text in [r#"{"link":null}"#, r#"{"link":{}}"#] {
        assert!(parse(text).is_err(), "{text}");
    }
}
