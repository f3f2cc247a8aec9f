//! The subset of DER (X.690) that keys and certificates need: single-byte tags and definite
//! lengths.
//!
//! The reader rejects lengths and integers that are not minimally encoded. It neither recurses nor
//! copies, so it is safe to use on secrets.

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
pub(crate) const UTF8_STRING: u8 = 0x0c;
pub(crate) const PRINTABLE_STRING: u8 = 0x13;
pub(crate) const IA5_STRING: u8 = 0x16;
pub(crate) const UTC_TIME: u8 = 0x17;
pub(crate) const GENERALIZED_TIME: u8 = 0x18;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// Returns the context-specific tag `[number]` for a primitive value.
pub(crate) const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// Returns the context-specific tag `[number]` for a constructed value.
pub(crate) const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

/// Encodes an element whose content is the concatenation of `parts`. It allocates only once, so no
/// stray copy of a secret is left in memory.
pub(crate) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let digits = length.to_be_bytes();
    let digits = without_leading_zeros(&digits);
    let mut element = Vec::with_capacity(2 + digits.len() + length);
    element.push(tag);
    match u8::try_from(length) {
        Ok(short @ 0..=0x7f) => element.push(short),
        Ok(_) | Err(_) => {
            element.push(0x80 | u8::try_from(digits.len()).expect("the bytes of a usize"));
            element.extend_from_slice(digits);
        }
    }
    for part in parts {
        element.extend_from_slice(part);
    }
    element
}

pub(crate) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    element(SEQUENCE, parts)
}

/// Encodes a BIT STRING with no unused bits.
pub(crate) fn bit_string(bytes: &[u8]) -> Vec<u8> {
    element(BIT_STRING, &[&[0], bytes])
}

/// Encodes big-endian bytes as a non-negative INTEGER.
pub(crate) fn unsigned(bytes: &[u8]) -> Vec<u8> {
    match without_leading_zeros(bytes) {
        digits @ [0..=0x7f, ..] => element(INTEGER, &[digits]),
        digits => element(INTEGER, &[&[0], digits]),
    }
}

fn without_leading_zeros(bytes: &[u8]) -> &[u8] {
    &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..]
}

/// Returns the content of `bytes`, which must be exactly one element with this tag.
pub(crate) fn content(tag: u8, bytes: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader(bytes);
    reader.take(tag).filter(|_| reader.is_empty())
}

/// A reader over consecutive DER elements.
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn new(elements: &'a [u8]) -> Self {
        Self(elements)
    }

    /// Returns a reader over the elements of `bytes`, which must be exactly one SEQUENCE.
    pub(crate) fn from_sequence(bytes: &'a [u8]) -> Option<Self> {
        content(SEQUENCE, bytes).map(Self)
    }

    /// Consumes the next element and returns its content. Does not advance if the element is
    /// truncated or has another tag.
    pub(crate) fn take(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (length, rest) = match self.0.strip_prefix(&[tag])? {
            [short @ 0..=0x7f, rest @ ..] => (u16::from(*short), rest),
            [0x81, low @ 0x80..=0xff, rest @ ..] => (u16::from(*low), rest),
            [0x82, high @ 1..=0xff, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            // Reject DER lengths that need more than two bytes, because no key is as large as 64
            // KiB.
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        self.0 = rest;
        Some(content)
    }

    /// Reads a non-negative INTEGER as big-endian bytes without leading zeros. Zero is an empty
    /// slice.
    pub(crate) fn unsigned(&mut self) -> Option<&'a [u8]> {
        match self.take(INTEGER)? {
            [0, digits @ ..] => matches!(digits, [] | [0x80..=0xff, ..]).then_some(digits),
            digits => matches!(digits, [0..=0x7f, ..]).then_some(digits),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_the_shortest_form_is_read() {
        for bad in
            ["", "02", "0200", "020201", "0201ff", "02020001", "02810101", "0282000101", "028001"]
        {
            assert_eq!(Reader(&hex::decode(bad).unwrap()).unsigned(), None, "{bad}");
        }
        assert_eq!(content(OCTET_STRING, &[4, 1, 7]), Some(&[7][..]));
        assert_eq!(content(OCTET_STRING, &[4, 1, 7, 0]), None);
    }

    proptest! {
        #[test]
        fn an_integer_is_read_as_it_was_written(
            zeros in 0..3usize,
            digits in proptest::collection::vec(any::<u8>(), 0..300),
        ) {
            let written = unsigned(&[&vec![0; zeros][..], &digits].concat());
            let mut reader = Reader(&written);
            prop_assert_eq!(reader.unsigned(), Some(without_leading_zeros(&digits)));
            prop_assert!(reader.is_empty());
        }
    }
}
