//! The tag-type-length-value encoding (KMIP 2.1, section 10.1), for the server and for the client in
//! the chaos tool.
//!
//! An item is a 3-byte tag, a 1-byte type, a 4-byte length and a value that is padded to a multiple
//! of 8 bytes. All numbers are big-endian.
#![forbid(unsafe_code)]

pub mod enums;
pub mod tag;
#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Deref;

use zeroize::Zeroizing;

use crate::tag::Tag;

/// The size of an item's tag, type and length.
pub const HEADER_BYTES: usize = 8;
/// How deeply structures may be nested.
pub const DEPTH_MAX: usize = 32;

/// A tagged value.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Item {
    pub tag: Tag,
    pub value: Value,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Value {
    Structure(Vec<Item>),
    Integer(i32),
    LongInteger(i64),
    BigInteger(ByteString),
    Enumeration(u32),
    Boolean(bool),
    Text(String),
    Bytes(ByteString),
    /// Seconds since the Unix epoch.
    DateTime(i64),
    /// Seconds.
    Interval(u32),
    /// Microseconds since the Unix epoch.
    DateTimeExtended(i64),
}

/// Bytes that may be key material: they are zeroized on drop and never printed.
#[derive(Clone, Eq, PartialEq)]
pub struct ByteString(pub Zeroizing<Vec<u8>>);

/// Why bytes are not one valid item.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum DecodeError {
    #[error("an item is longer than the data or structure that contains it")]
    Truncated,
    #[error("data follows the end of the message")]
    Trailing,
    #[error("structures are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("{0} has the unknown type {1}")]
    Type(Tag, u8),
    #[error("{0} has a length or value that its type does not allow")]
    Value(Tag),
}

impl Tag {
    pub fn with(self, value: Value) -> Item {
        Item { tag: self, value }
    }

    pub fn structure(self, items: impl IntoIterator<Item = Item>) -> Item {
        self.with(Value::Structure(items.into_iter().collect()))
    }

    pub fn integer(self, number: i32) -> Item {
        self.with(Value::Integer(number))
    }

    pub fn enumeration(self, number: u32) -> Item {
        self.with(Value::Enumeration(number))
    }

    pub fn boolean(self, value: bool) -> Item {
        self.with(Value::Boolean(value))
    }

    pub fn text(self, text: impl Into<String>) -> Item {
        self.with(Value::Text(text.into()))
    }

    pub fn bytes(self, bytes: &[u8]) -> Item {
        self.with(Value::Bytes(bytes.into()))
    }
}

impl Item {
    /// Decodes exactly one item.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, DecodeError> {
        let item = decode_next(&mut bytes, DEPTH_MAX)?;
        if bytes.is_empty() { Ok(item) } else { Err(DecodeError::Trailing) }
    }

    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        // Allocate the full size now: a reallocation would leave key material in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(self.encoded_len()));
        self.encode_into(&mut bytes);
        bytes
    }

    pub fn encoded_len(&self) -> usize {
        HEADER_BYTES + self.value.type_and_length().1.next_multiple_of(8)
    }

    /// The items in this structure. Other types have none.
    pub fn children(&self) -> &[Self] {
        if let Value::Structure(items) = &self.value { items } else { &[] }
    }

    /// The items with this tag in this structure.
    pub fn all(&self, tag: Tag) -> impl Iterator<Item = &Self> {
        self.children().iter().filter(move |item| item.tag == tag)
    }

    pub fn first(&self, tag: Tag) -> Option<&Self> {
        self.all(tag).next()
    }

    fn encode_into(&self, out: &mut Vec<u8>) {
        let (kind, length) = self.value.type_and_length();
        out.extend((self.tag.0 << 8 | u32::from(kind)).to_be_bytes());
        out.extend(
            u32::try_from(length).expect("messages are far smaller than 4 GiB").to_be_bytes(),
        );
        match &self.value {
            Value::Structure(items) => items.iter().for_each(|item| item.encode_into(out)),
            Value::Integer(number) => out.extend(number.to_be_bytes()),
            Value::Enumeration(number) | Value::Interval(number) => {
                out.extend(number.to_be_bytes());
            }
            Value::LongInteger(number)
            | Value::DateTime(number)
            | Value::DateTimeExtended(number) => out.extend(number.to_be_bytes()),
            Value::Boolean(value) => out.extend(u64::from(*value).to_be_bytes()),
            Value::Text(text) => out.extend_from_slice(text.as_bytes()),
            Value::Bytes(bytes) | Value::BigInteger(bytes) => out.extend_from_slice(bytes),
        }
        out.resize(out.len().next_multiple_of(8), 0);
    }
}

impl Value {
    /// The number of this value's type.
    pub fn kind(&self) -> u8 {
        match self {
            Self::Structure(_) => 1,
            Self::Integer(_) => 2,
            Self::LongInteger(_) => 3,
            Self::BigInteger(_) => 4,
            Self::Enumeration(_) => 5,
            Self::Boolean(_) => 6,
            Self::Text(_) => 7,
            Self::Bytes(_) => 8,
            Self::DateTime(_) => 9,
            Self::Interval(_) => 10,
            Self::DateTimeExtended(_) => 11,
        }
    }

    fn type_and_length(&self) -> (u8, usize) {
        let length = match self {
            Self::Structure(items) => items.iter().map(Item::encoded_len).sum(),
            Self::Integer(_) | Self::Enumeration(_) | Self::Interval(_) => 4,
            Self::LongInteger(_)
            | Self::Boolean(_)
            | Self::DateTime(_)
            | Self::DateTimeExtended(_) => 8,
            Self::Text(text) => text.len(),
            Self::Bytes(bytes) | Self::BigInteger(bytes) => bytes.len(),
        };
        (self.kind(), length)
    }
}

/// Splits an item's header into its tag, its type and the length of its value.
pub fn parse_header([a, b, c, kind, length @ ..]: [u8; HEADER_BYTES]) -> (Tag, u8, usize) {
    (Tag(u32::from_be_bytes([0, a, b, c])), kind, u32::from_be_bytes(length) as usize)
}

fn decode_next(bytes: &mut &[u8], depth_left: usize) -> Result<Item, DecodeError> {
    let (header, rest) = bytes.split_first_chunk().ok_or(DecodeError::Truncated)?;
    let (tag, kind, length) = parse_header(*header);
    let padded = length.checked_next_multiple_of(8).and_then(|at| rest.split_at_checked(at));
    let (padded, rest) = padded.ok_or(DecodeError::Truncated)?;
    let mut body = &padded[..length];
    let invalid = DecodeError::Value(tag);
    *bytes = rest;
    let word = || <[u8; 4]>::try_from(body).or(Err(invalid));
    let long = || <[u8; 8]>::try_from(body).map(i64::from_be_bytes).or(Err(invalid));
    let value = match kind {
        1 => {
            let depth_left = depth_left.checked_sub(1).ok_or(DecodeError::TooDeep)?;
            let mut items = Vec::new();
            while !body.is_empty() {
                items.push(decode_next(&mut body, depth_left)?);
            }
            Value::Structure(items)
        }
        2 => Value::Integer(i32::from_be_bytes(word()?)),
        3 => Value::LongInteger(long()?),
        4 if length == padded.len() => Value::BigInteger(body.into()),
        5 => Value::Enumeration(u32::from_be_bytes(word()?)),
        6 if matches!(long()?, 0 | 1) => Value::Boolean(long()? == 1),
        7 => Value::Text(str::from_utf8(body).or(Err(invalid))?.to_owned()),
        8 => Value::Bytes(body.into()),
        9 => Value::DateTime(long()?),
        10 => Value::Interval(u32::from_be_bytes(word()?)),
        11 => Value::DateTimeExtended(long()?),
        4 | 6 => return Err(invalid),
        _ => return Err(DecodeError::Type(tag, kind)),
    };
    Ok(Item { tag, value })
}

impl From<&[u8]> for ByteString {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.to_vec().into())
    }
}

impl Deref for ByteString {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for ByteString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.len())
    }
}
