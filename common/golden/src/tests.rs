//! Tests that the golden-file check accepts compatible changes to a message and reports all others.

use std::panic::catch_unwind;

use serde::Deserialize;

use super::*;

/// A JSON test codec. Like `MessagePack`, it encodes field names, but it is easier to read in
/// assertions.
struct Json;

impl Codec for Json {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        serde_json::to_vec(value).unwrap()
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(serde_json::from_slice(bytes)?)
    }
}

struct Postcard;

impl Codec for Postcard {
    fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        postcard::to_vec(value).unwrap()
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
        Ok(postcard::from_bytes(bytes)?)
    }
}

/// Defines a test message type in its own module, so that tests can compare an original and a
/// changed definition that have the same name.
macro_rules! version {
    ($module:ident { $($fields:tt)* } { $($variants:tt)* }) => {
        mod $module {
            #[derive(serde::Deserialize, serde::Serialize)]
            pub(super) struct Request { states: Vec<State>, $($fields)* }

            #[derive(serde::Deserialize, serde::Serialize)]
            enum State { $($variants)* }
        }
    };
}

version!(released { min: Option<u8>, max: Option<u8> } { On, Off, Until(Option<u16>) });
version!(renamed_field { min: Option<u8>, limit: Option<u8> } { On, Off, Until(Option<u16>) });
version!(renamed_variant { min: Option<u8>, max: Option<u8> } { On, Idle, Until(Option<u16>) });
version!(moved_field { max: Option<u8>, min: Option<u8> } { On, Off, Until(Option<u16>) });
version!(moved_variant { min: Option<u8>, max: Option<u8> } { Off, On, Until(Option<u16>) });
version!(new_variant { min: Option<u8>, max: Option<u8> } { On, Off, Until(Option<u16>), New });
version!(new_field {
    min: Option<u8>,
    max: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    step: Option<u8>,
} { On, Off, Until(Option<u16>) });

fn suite<C: Codec, T: Serialize + DeserializeOwned>() -> Suite<C> {
    let mut suite = Suite::default();
    suite.message::<T>("request");
    suite
}

fn released<C: Codec>() -> String {
    suite::<C, released::Request>().compare("").new_lines
}

fn report<C: Codec, T: Serialize + DeserializeOwned>() -> Report {
    suite::<C, T>().compare(&released::<C>())
}

#[track_caller]
fn assert_broken(report: &Report, expected: &str) {
    assert!(report.broken.iter().any(|failure| failure.contains(expected)), "{report:#?}");
}

#[test]
fn samples_cover_every_variant_and_every_empty_form() {
    let samples: Vec<_> = released::<Json>()
        .lines()
        .map(|line| hex::decode(line.rsplit(' ').next().unwrap()).unwrap())
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .collect();
    let expected = [
        r#"{"states":["On"],"min":200,"max":200}"#,
        r#"{"states":[],"min":null,"max":null}"#,
        r#"{"states":["Off"],"min":null,"max":null}"#,
        r#"{"states":[{"Until":40000}],"min":null,"max":null}"#,
        r#"{"states":[{"Until":null}],"min":null,"max":null}"#,
    ];
    assert_eq!(samples, expected);
    assert_eq!(variant_count::<Result<u8, u8>>(), 2);
}

#[test]
fn a_rename_fails_only_if_names_are_encoded() {
    assert_broken(&report::<Json, renamed_field::Request>(), "only in the golden bytes: max");
    assert_broken(&report::<Json, renamed_variant::Request>(), "unknown variant `Off`");
    for report in [
        report::<Postcard, renamed_field::Request>(),
        report::<Postcard, renamed_variant::Request>(),
    ] {
        assert!(report.broken.is_empty() && report.missing.is_empty(), "{report:#?}");
    }
}

#[test]
fn a_changed_position_fails_although_the_bytes_are_the_same() {
    assert_broken(&report::<Postcard, moved_field::Request>(), "`min` has moved");
    assert_broken(&report::<Postcard, moved_variant::Request>(), "`On` has moved");
}

#[test]
fn a_compatible_addition_needs_a_new_entry() {
    for (report, expected) in [
        (report::<Postcard, new_variant::Request>(), "request: states,New,min,max"),
        (report::<Json, new_field::Request>(), "request: states,On,min,max,step"),
    ] {
        assert!(report.broken.is_empty(), "{report:#?}");
        assert_eq!(report.missing, [expected]);
    }
}

#[test]
fn every_line_must_match_a_message() {
    let mut suite = Suite::<Json>::default();
    suite.bytes("prefix", &[4]);
    assert!(suite.compare("prefix - 04\n").broken.is_empty());
    assert_broken(&suite.compare("prefix - 05\n"), "prefix (line 1): the bytes differ");
    assert_broken(&suite.compare("removed - 04\n"), "removed (line 1): this message no longer");
    assert_broken(&suite.compare("prefix 04\n"), "line 1 must be");
}

#[test]
fn writing_only_appends_and_only_if_all_entries_pass() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("messages.txt");
    let read = || fs::read_to_string(&path).unwrap();
    suite::<Json, released::Request>().check_file(&path, true);
    let before = read();

    let rename = || suite::<Json, renamed_field::Request>().check_file(&path, true);
    assert!(catch_unwind(rename).is_err());
    let extended = suite::<Json, new_variant::Request>;
    assert!(catch_unwind(|| extended().check_file(&path, false)).is_err());
    assert_eq!(read(), before);

    extended().check_file(&path, true);
    extended().check_file(&path, false);
    assert_eq!(read().strip_prefix(&before).unwrap().lines().count(), 1);
}

#[test]
#[should_panic(expected = "hides its contents")]
fn an_untagged_type_must_be_declared() {
    suite::<Json, Vec<serde_json::Value>>().compare("");
}

#[test]
#[should_panic(expected = "accepts none of the candidate values")]
fn a_type_without_a_valid_value_is_reported() {
    struct Unparsable;

    impl<'de> Deserialize<'de> for Unparsable {
        fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Err(serde::de::Error::custom(String::deserialize(deserializer)?))
        }
    }

    sample::<Unparsable>();
}
