//! Beside the library's own reader, which says what the format is.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::Serialize;

use super::*;
use crate::encoding::{decode, encode};

#[derive(Clone, Debug, serde::Deserialize, PartialEq, Serialize)]
enum Kind {
    Plain,
    One(Option<String>),
    Two(i64, bool),
    Named { to: u16, by: i8 },
}

#[derive(Clone, Debug, serde::Deserialize, PartialEq, Serialize)]
struct Whole {
    number: u64,
    signed: i64,
    small: (u8, i32),
    text: String,
    bytes: Vec<u8>,
    fixed: [u8; 16],
    list: Vec<Kind>,
    map: BTreeMap<u32, Option<Kind>>,
    result: Result<(), String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    later: Option<Box<Whole>>,
}

/// An older program's view of it.
#[derive(Debug, serde::Deserialize, PartialEq)]
struct Part {
    text: String,
}

fn kind() -> impl Strategy<Value = Kind> {
    prop_oneof![
        Just(Kind::Plain),
        any::<Option<String>>().prop_map(Kind::One),
        any::<(i64, bool)>().prop_map(|(number, truth)| Kind::Two(number, truth)),
        any::<(u16, i8)>().prop_map(|(to, by)| Kind::Named { to, by }),
    ]
}

fn flat() -> impl Strategy<Value = Whole> {
    let numbers = any::<(u64, i64, u8, i32)>();
    let texts = (any::<String>(), any::<Result<(), String>>());
    let bytes = (prop::collection::vec(any::<u8>(), 0..300), any::<[u8; 16]>());
    let kinds = (
        prop::collection::vec(kind(), 0..20),
        prop::collection::btree_map(any::<u32>(), prop::option::of(kind()), 0..20),
    );
    (numbers, texts, bytes, kinds).prop_map(|(numbers, texts, bytes, kinds)| Whole {
        number: numbers.0,
        signed: numbers.1,
        small: (numbers.2, numbers.3),
        text: texts.0,
        result: texts.1,
        bytes: bytes.0,
        fixed: bytes.1,
        list: kinds.0,
        map: kinds.1,
        later: None,
    })
}

fn whole() -> impl Strategy<Value = Whole> {
    (flat(), prop::option::of(flat()))
        .prop_map(|(whole, later)| Whole { later: later.map(Box::new), ..whole })
}

proptest! {
    #[test]
    fn what_is_written_is_read(whole in whole()) {
        let bytes = encode(&whole);
        prop_assert_eq!(&decode::<Whole>(&bytes).unwrap(), &whole);
        prop_assert_eq!(decode::<Part>(&bytes).unwrap(), Part { text: whole.text });
        prop_assert!(decode::<Whole>(&bytes[..bytes.len() - 1]).is_err());
    }

    /// Members' bytes are authenticated, and may still be those of a faulty program.
    #[test]
    fn damaged_bytes_are_refused_or_read_as_the_library_reads_them(
        whole in whole(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut bytes = encode(&whole);
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok(read) = decode::<Whole>(&bytes) {
            prop_assert_eq!(read, rmp_serde::from_slice::<Whole>(&bytes).unwrap());
        }
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = (decode::<Whole>(&bytes), decode::<serde_json::Value>(&bytes));
        let _ = Items(&bytes).skip();
    }
}

#[test]
fn hostile_lengths_cost_nothing() {
    // A list of 4 billion parts, and lists in lists.
    let (long, deep) = ([0xdd, 0xff, 0xff, 0xff, 0xff], vec![0x91; 100_000]);
    for bytes in [&long[..], &deep] {
        assert!(decode::<serde_json::Value>(bytes).is_err());
        assert!(decode::<Vec<u64>>(bytes).is_err());
        assert!(Items(bytes).skip().is_err());
    }
}
