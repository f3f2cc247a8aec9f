use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const TAG: Tag = Tag(0x42_0020);

fn items() -> impl Strategy<Value = Item> {
    let bytes = |step: usize| {
        vec(any::<u8>(), 0..40).prop_map(move |bytes| bytes[..bytes.len() / step * step].into())
    };
    let leaf = prop_oneof![
        any::<i32>().prop_map(Value::Integer),
        any::<i64>().prop_map(Value::LongInteger),
        bytes(8).prop_map(Value::BigInteger),
        any::<u32>().prop_map(Value::Enumeration),
        any::<bool>().prop_map(Value::Boolean),
        ".{0,20}".prop_map(Value::Text),
        bytes(1).prop_map(Value::Bytes),
        any::<i64>().prop_map(Value::DateTime),
        any::<u32>().prop_map(Value::Interval),
        any::<i64>().prop_map(Value::DateTimeExtended),
    ];
    let tag = || (0..1_u32 << 24).prop_map(Tag);
    let leaf = (tag(), leaf).prop_map(|(tag, value)| tag.with(value));
    leaf.prop_recursive(6, 60, 6, move |inner| {
        (tag(), vec(inner, 0..6)).prop_map(|(tag, items)| tag.structure(items))
    })
}

proptest! {
    #[test]
    fn items_round_trip(item in items()) {
        let bytes = item.encode();
        prop_assert_eq!((bytes.len(), bytes.capacity()), (item.encoded_len(), item.encoded_len()));
        prop_assert_eq!(Item::decode(&bytes), Ok(item));
    }

    #[test]
    fn every_truncation_is_rejected(item in items()) {
        let bytes = item.encode();
        for length in 0..bytes.len() {
            prop_assert_eq!(Item::decode(&bytes[..length]), Err(DecodeError::Truncated));
        }
    }

    #[test]
    fn a_changed_message_is_rejected_or_round_trips(item in items(), at: prop::sample::Index, byte: u8) {
        let mut bytes = item.encode();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(changed) = Item::decode(&bytes) {
            prop_assert_eq!(Item::decode(&changed.encode()), Ok(changed));
        }
    }
}

#[test]
fn each_type_has_the_layout_of_the_specification() {
    let cases = [
        (Value::Integer(-2), "02 00000004 fffffffe00000000"),
        (Value::LongInteger(258), "03 00000008 0000000000000102"),
        (Value::Enumeration(255), "05 00000004 000000ff00000000"),
        (Value::Boolean(true), "06 00000008 0000000000000001"),
        (Value::Text("key".into()), "07 00000003 6b65790000000000"),
        (Value::Bytes([1; 8][..].into()), "08 00000008 0101010101010101"),
        (Value::DateTime(16), "09 00000008 0000000000000010"),
        (Value::Interval(60), "0a 00000004 0000003c00000000"),
        (Value::Structure(vec![TAG.text("")]), "01 00000008 4200200700000000"),
    ];
    for (value, expected) in cases {
        assert_eq!(
            hex::encode(TAG.with(value).encode()),
            format!("420020{}", expected.replace(' ', ""))
        );
    }
}

#[test]
fn invalid_items_are_rejected() {
    let cases = [
        ("02 00000008 0000000000000001", DecodeError::Value(TAG)),
        ("06 00000008 0000000000000002", DecodeError::Value(TAG)),
        ("04 00000001 0100000000000000", DecodeError::Value(TAG)),
        ("07 00000001 ff00000000000000", DecodeError::Value(TAG)),
        ("0c 00000000", DecodeError::Type(TAG, 12)),
        ("08 ffffffff", DecodeError::Truncated),
        ("01 00000004 4200200700000000", DecodeError::Truncated),
        ("07 00000000 00", DecodeError::Trailing),
    ];
    for (rest, expected) in cases {
        let bytes = hex::decode(format!("420020{}", rest.replace(' ', ""))).unwrap();
        assert_eq!(Item::decode(&bytes), Err(expected), "{rest}");
    }
}

#[test]
fn nesting_is_limited() {
    let nested =
        |depth| (0..depth).fold(TAG.integer(0), |inner, _| TAG.structure([inner])).encode();
    assert!(Item::decode(&nested(DEPTH_MAX)).is_ok());
    assert_eq!(Item::decode(&nested(DEPTH_MAX + 1)), Err(DecodeError::TooDeep));
}

#[test]
fn bytes_are_not_printed() {
    assert_eq!(format!("{:?}", TAG.bytes(b"secret").value), "Bytes(6 bytes)");
}
