//! Tests the `MessagePack` decoder with valid, corrupt and oversized input.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::de::IgnoredAny;

use super::decoder::DEPTH_MAX;
use super::*;

#[derive(Clone, Debug, serde::Deserialize, PartialEq, Serialize)]
enum Variant {
    Plain,
    One(Option<String>),
    Two(i64, bool),
    Named { to: u16, by: i8 },
}

#[derive(Clone, Debug, serde::Deserialize, PartialEq, Serialize)]
struct Sample {
    number: u64,
    signed: i64,
    small: (u8, i32),
    text: String,
    bytes: Vec<u8>,
    fixed: [u8; 16],
    list: Vec<Variant>,
    map: BTreeMap<u32, Option<Variant>>,
    result: Result<(), String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    later: Option<Box<Sample>>,
}

/// `Sample` as an older release would define it, with fewer fields.
#[derive(Debug, serde::Deserialize, PartialEq)]
struct PartialSample {
    text: String,
}

fn kind() -> impl Strategy<Value = Variant> {
    prop_oneof![
        Just(Variant::Plain),
        any::<Option<String>>().prop_map(Variant::One),
        any::<(i64, bool)>().prop_map(|(number, truth)| Variant::Two(number, truth)),
        any::<(u16, i8)>().prop_map(|(to, by)| Variant::Named { to, by }),
    ]
}

fn flat() -> impl Strategy<Value = Sample> {
    let numbers = any::<(u64, i64, u8, i32)>();
    let texts = (any::<String>(), any::<Result<(), String>>());
    let bytes = (prop::collection::vec(any::<u8>(), 0..300), any::<[u8; 16]>());
    let kinds = (
        prop::collection::vec(kind(), 0..20),
        prop::collection::btree_map(any::<u32>(), prop::option::of(kind()), 0..20),
    );
    (numbers, texts, bytes, kinds).prop_map(|(numbers, texts, bytes, kinds)| Sample {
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

fn sample() -> impl Strategy<Value = Sample> {
    (flat(), prop::option::of(flat()))
        .prop_map(|(sample, later)| Sample { later: later.map(Box::new), ..sample })
}

proptest! {
    #[test]
    fn values_round_trip(sample in sample()) {
        let bytes = encode(&sample);
        prop_assert_eq!(&decode::<Sample>(&bytes).unwrap(), &sample);
        prop_assert_eq!(decode::<PartialSample>(&bytes).unwrap(), PartialSample { text: sample.text });
        prop_assert!(decode::<Sample>(&bytes[..bytes.len() - 1]).is_err());
    }

    /// Messages between nodes are authenticated, but a faulty node can still send corrupt bytes.
    #[test]
    fn corrupt_bytes_do_not_panic(
        sample in sample(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut bytes = encode(&sample);
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok(read) = decode::<Sample>(&bytes) {
            prop_assert_eq!(read, rmp_serde::from_slice::<Sample>(&bytes).unwrap());
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = (decode::<Sample>(&bytes), decode::<serde_json::Value>(&bytes));
        let _ = decode::<IgnoredAny>(&bytes);
    }

    #[test]
    fn arbitrary_values_decode_as_with_rmp_serde(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
        let reference = rmp_serde::from_slice::<serde_json::Value>(&bytes);
        prop_assert_eq!(decode::<serde_json::Value>(&bytes).ok(), reference.ok());
    }
}

#[test]
fn nesting_is_limited() {
    let nested = |depth| [vec![0x91; depth], vec![0]].concat();
    assert!(decode::<serde_json::Value>(&nested(DEPTH_MAX)).is_ok());
    assert!(decode::<serde_json::Value>(&nested(DEPTH_MAX + 1)).is_err());
}

#[test]
fn huge_lengths_and_deep_nesting_are_rejected() {
    // An array that claims 4 billion elements, and 100,000 nested arrays.
    let long = [0xdd, 0xff, 0xff, 0xff, 0xff];
    let deep = vec![0x91; 100_000];
    for bytes in [&long[..], &deep] {
        assert!(decode::<serde_json::Value>(bytes).is_err());
        assert!(decode::<Vec<u64>>(bytes).is_err());
        assert!(decode::<IgnoredAny>(bytes).is_err());
    }
}

#[test]
fn lengths_of_every_width_round_trip() {
    for length in [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536] {
        let map: BTreeMap<u32, bool> = (0..length).map(|key| (key, true)).collect();
        let value = ("x".repeat(map.len()), vec![0xc0_u8; map.len()], vec![-1; map.len()], map);
        let decoded: (String, Vec<u8>, Vec<i16>, BTreeMap<u32, bool>) =
            decode(&encode(&value)).unwrap();
        assert!(decoded == value, "length {length}");
    }
}

#[test]
fn a_tuple_must_have_its_exact_length() {
    assert_eq!(decode::<[u8; 2]>(&encode(&[1_u8, 2])).unwrap(), [1, 2]);
    assert!(decode::<[u8; 2]>(&encode(&[1_u8])).is_err());
    assert!(decode::<[u8; 2]>(&encode(&[1_u8, 2, 3])).is_err());
    assert!(decode::<(u32, u32)>(&encode(&(1, 2, 3))).is_err());
}
