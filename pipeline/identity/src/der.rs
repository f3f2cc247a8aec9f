//! A minimal DER reader and writer, sufficient to replace a certificate's signature.

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const SEQUENCE: u8 = 0x30;

/// Reads one DER element with this tag and a minimally encoded length. Returns its content and the
/// remaining bytes.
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

/// Reads the content of a DER element, rejecting trailing bytes.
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

/// Strips the leading zeros of a big-endian number.
pub(crate) fn magnitude(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

/// Encodes an unsigned big-endian number as a DER `INTEGER`.
pub(crate) fn write_integer(number: &[u8]) -> Option<Vec<u8>> {
    let number = magnitude(number);
    let sign: &[u8] = if number.first().is_none_or(|first| *first >= 0x80) { &[0] } else { &[] };
    write(INTEGER, &[sign, number].concat())
}
