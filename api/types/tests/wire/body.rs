//! Tests the parsing of request bodies.

use wire::Input;
use wire::body::{Malformed, parse, parse_items};

#[test]
fn byte_order_mark_and_crlf_are_accepted() {
    let body = "\u{feff}\r\n{\r\n\t\"bytes\": 3\r\n}\r\n";
    assert_eq!(parse::<wire::RandomRequest>(body.as_bytes()).ok().map(|it| it.bytes), Some(3));
}

#[test]
fn oversized_batch_keeps_only_one_extra_item() {
    let batch = |item: &str| format!(r#"{{"batch":[{}]}}"#, vec![item; 100_000].join(","));
    for item in ["1", r#"{"ciphertext":""}"#] {
        let items = parse_items::<wire::Decrypt>(batch(item).as_bytes());
        let Ok(Input::Batch { batch }) = items else { panic!("expected a batch of {item}") };
        assert_eq!(batch.len(), wire::BATCH_MAX + 1);
    }
}

#[test]
fn errors_name_the_field_but_not_its_value() {
    type Encrypt = Input<wire::Encrypt>;
    let long = format!(r#"{{"plaintext":"{}"}}"#, "x?".repeat(50));
    let table: [(&str, Result<(), Malformed>, &str); 14] = [
        ("", parse::<Encrypt>(b"").map(drop), "JSON object"),
        ("utf-16", parse::<Encrypt>(b"\xff\xfe{\0}\0").map(drop), "send it as UTF-8"),
        ("[]", parse::<wire::CreateKey>(b"[\"a\"]").map(drop), "JSON object"),
        ("type", parse::<Encrypt>(b"{\"plaintext\":\"hunter2\",\"aad\":5}").map(drop), "base64"),
        ("field", parse::<Encrypt>(b"{\"plain\":\"hunter2\"}").map(drop), "`plain`"),
        ("missing", parse::<Encrypt>(b"{}").map(drop), "`plaintext`"),
        ("base64", parse::<Encrypt>(long.as_bytes()).map(drop), "`plaintext`"),
        (
            "batch",
            parse::<Encrypt>(br#"{"batch":[{"plaintext":""},{"plaintext":"hunter2"}]}"#).map(drop),
            "batch[1].plaintext",
        ),
        (
            "number",
            parse::<wire::RandomRequest>(br#"{"bytes":"hunter2"}"#).map(drop),
            "`bytes`: expected a whole number",
        ),
        (
            "object",
            parse::<wire::UpdateKey>(br#"{"rotation":"hunter2"}"#).map(drop),
            "`rotation`: expected an object",
        ),
        (
            "word",
            parse::<wire::CreateKey>(br#"{"name":"a","algorithm":"hunter2"}"#).map(drop),
            "aes-256-gcm",
        ),
        ("syntax", parse::<wire::CreateKey>(br#"{"name":"hunter2""#).map(drop), "EOF"),
        ("after", parse::<wire::CreateKey>(br#"{"name":"hunter2"} x"#).map(drop), "follows"),
        ("utf-8", parse::<wire::CreateKey>(b"{\"name\":\"\xff\"}").map(drop), "unicode"),
    ];
    for (case, result, expected) in table {
        let Malformed(detail) = result.expect_err(case);
        assert!(detail.contains(expected), "{case}: {detail:?} does not say {expected:?}");
        assert!(!detail.contains("hunter2") && !detail.contains("x?x?"), "{case}: {detail}");
    }
}
