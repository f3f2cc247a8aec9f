//! As much of DER as it takes to replace the signature of a certificate.

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const SEQUENCE: u8 = 0x30;

/// The content of the first element, which must have this tag and the shortest length, and what follows it.
pub(crate) fn read(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = match bytes.strip_prefix(&[tag])? {
        [length @ 0..=0x7f, rest @ ..] | [0x81, length @ 0x80..=0xff, rest @ ..] => {
            (u16::from(*length), rest)
        }
        [0x82, high @ 1..=0xff, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
        _ => return None,
    };
    rest.split_at_checked(length.into())
}

/// The content of an element that nothing follows.
pub(crate) fn read_last(tag: u8, bytes: &[u8]) -> Option<&[u8]> {
    read(tag, bytes).and_then(|(content, rest)| rest.is_empty().then_some(content))
}

pub(crate) fn write(tag: u8, content: &[u8]) -> Option<Vec<u8>> {
    let head = match u16::try_from(content.len()).ok()?.to_be_bytes() {
        [0, length @ 0..=0x7f] => vec![tag, length],
        [0, length] => vec![tag, 0x81, length],
        [high, low] => vec![tag, 0x82, high, low],
    };
    Some([&head, content].concat())
}

/// A big-endian number without the zeros before it.
pub(crate) fn magnitude(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

/// Of a number that is not negative.
pub(crate) fn write_integer(number: &[u8]) -> Option<Vec<u8>> {
    let number = magnitude(number);
    let sign: &[u8] = if number.first().is_none_or(|first| *first >= 0x80) { &[0] } else { &[] };
    write(INTEGER, &[sign, number].concat())
}
