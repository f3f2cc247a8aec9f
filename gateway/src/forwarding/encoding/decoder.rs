//! A `MessagePack` deserializer that compiles little code for each type that it decodes.
//!
//! The deserializer of `rmp-serde` offers every kind of value to every visitor, and so compiles a
//! whole parser for each struct, enum and field name. For the messages between nodes that comes to
//! megabytes. This one parses in a single function, and offers a visitor only what
//! the encoder writes for its type.

#![expect(clippy::wildcard_enum_match_arm, reason = "every unexpected token is the same error")]

use rmp::Marker;
use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

pub(crate) type DecodeError = serde::de::value::Error;

/// The deepest nesting of arrays and maps that is decoded. Without a limit the stack could overflow.
pub(super) const DEPTH_MAX: usize = 64;

/// Reads consecutive values from a slice. It has no buffer, so it leaves no copies of secrets.
pub(crate) struct Decoder<'de> {
    input: &'de [u8],
    depth: usize,
    /// The encoder writes a sequence of `u8` as binary data. While one is being read, this many
    /// bytes at the start of `input` are its remaining elements.
    binary_elements: usize,
}

/// A scalar, or the header of a value whose content follows.
enum Token<'de> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(&'de str),
    Binary(usize),
    Array(usize),
    Map(usize),
}

impl<'de> Decoder<'de> {
    pub(crate) fn new(input: &'de [u8]) -> Self {
        Self { input, depth: 0, binary_elements: 0 }
    }

    pub(crate) fn read<T: Deserialize<'de>>(&mut self) -> Result<T, DecodeError> {
        T::deserialize(self)
    }

    /// Reads the name of an enum's variant, and whether the variant's content follows.
    pub(crate) fn variant(&mut self) -> Result<(&'de str, bool), DecodeError> {
        match self.token()? {
            Token::Text(name) => Ok((name, false)),
            Token::Map(1) => Ok((self.text()?, true)),
            _ => Err(expected("an enum")),
        }
    }

    /// Reads the header of an array, which must have `length` elements.
    pub(crate) fn array(&mut self, length: usize) -> Result<(), DecodeError> {
        match self.token()? {
            Token::Array(found) if found == length => Ok(()),
            _ => Err(expected("an array of a fixed length")),
        }
    }

    pub(crate) fn binary(&mut self) -> Result<&'de [u8], DecodeError> {
        match self.token()? {
            Token::Binary(length) => self.take(length),
            _ => Err(expected("binary data")),
        }
    }

    fn token(&mut self) -> Result<Token<'de>, DecodeError> {
        let [first] = self.take_array()?;
        if self.binary_elements > 0 {
            self.binary_elements -= 1;
            return Ok(Token::Unsigned(first.into()));
        }
        Ok(match Marker::from_u8(first) {
            Marker::Null => Token::Nil,
            Marker::False => Token::Bool(false),
            Marker::True => Token::Bool(true),
            Marker::FixPos(number) => Token::Unsigned(number.into()),
            Marker::U8 => Token::Unsigned(u8::from_be_bytes(self.take_array()?).into()),
            Marker::U16 => Token::Unsigned(u16::from_be_bytes(self.take_array()?).into()),
            Marker::U32 => Token::Unsigned(u32::from_be_bytes(self.take_array()?).into()),
            Marker::U64 => Token::Unsigned(u64::from_be_bytes(self.take_array()?)),
            Marker::FixNeg(number) => Token::Signed(number.into()),
            Marker::I8 => Token::Signed(i8::from_be_bytes(self.take_array()?).into()),
            Marker::I16 => Token::Signed(i16::from_be_bytes(self.take_array()?).into()),
            Marker::I32 => Token::Signed(i32::from_be_bytes(self.take_array()?).into()),
            Marker::I64 => Token::Signed(i64::from_be_bytes(self.take_array()?)),
            Marker::F32 => Token::Float(f32::from_be_bytes(self.take_array()?).into()),
            Marker::F64 => Token::Float(f64::from_be_bytes(self.take_array()?)),
            Marker::FixStr(length) => self.take_text(length.into())?,
            Marker::Str8 => self.length(1).and_then(|length| self.take_text(length))?,
            Marker::Str16 => self.length(2).and_then(|length| self.take_text(length))?,
            Marker::Str32 => self.length(4).and_then(|length| self.take_text(length))?,
            Marker::Bin8 => Token::Binary(self.length(1)?),
            Marker::Bin16 => Token::Binary(self.length(2)?),
            Marker::Bin32 => Token::Binary(self.length(4)?),
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 => Token::Array(self.length(2)?),
            Marker::Array32 => Token::Array(self.length(4)?),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 => Token::Map(self.length(2)?),
            Marker::Map32 => Token::Map(self.length(4)?),
            _ => return Err(expected("a value that is not an extension")),
        })
    }

    /// Reads a length of `width` bytes. Every element takes at least one byte, so a length above
    /// that of the remaining input is rejected before a visitor allocates memory for it.
    fn length(&mut self, width: usize) -> Result<usize, DecodeError> {
        let length = self.take(width)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        if length <= self.input.len() { Ok(length) } else { Err(truncated()) }
    }

    fn take(&mut self, length: usize) -> Result<&'de [u8], DecodeError> {
        self.input.split_off(..length).ok_or_else(truncated)
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let Some((bytes, rest)) = self.input.split_first_chunk() else { return Err(truncated()) };
        self.input = rest;
        Ok(*bytes)
    }

    fn take_text(&mut self, length: usize) -> Result<Token<'de>, DecodeError> {
        str::from_utf8(self.take(length)?).map(Token::Text).map_err(|_| expected("UTF-8"))
    }

    fn text(&mut self) -> Result<&'de str, DecodeError> {
        match self.token()? {
            Token::Text(text) => Ok(text),
            _ => Err(expected("a string")),
        }
    }

    fn skip_nil(&mut self) -> bool {
        let is_nil = self.binary_elements == 0 && self.input.first() == Some(&Marker::Null.to_u8());
        self.input = &self.input[is_nil.into()..];
        is_nil
    }

    fn open_sequence(&mut self) -> Result<Elements<'_, 'de>, DecodeError> {
        match self.token()? {
            Token::Array(length) => self.open(length),
            Token::Binary(length) => {
                self.binary_elements = length;
                self.open(length)
            }
            _ => Err(expected("an array")),
        }
    }

    fn open_map(&mut self) -> Result<Elements<'_, 'de>, DecodeError> {
        match self.token()? {
            Token::Map(length) => self.open(length),
            _ => Err(expected("a map")),
        }
    }

    fn open_variant(&mut self) -> Result<Variant<'_, 'de>, DecodeError> {
        let (name, has_content) = self.variant()?;
        Ok(Variant { name, content: self.open(has_content.into())? })
    }

    fn open(&mut self, remaining: usize) -> Result<Elements<'_, 'de>, DecodeError> {
        if self.depth == DEPTH_MAX {
            return Err(DecodeError::custom("the message is nested too deeply"));
        }
        self.depth += 1;
        Ok(Elements { decoder: self, remaining })
    }
}

pub(crate) fn expected(what: &str) -> DecodeError {
    DecodeError::custom(format_args!("expected {what}"))
}

fn truncated() -> DecodeError {
    DecodeError::custom("the message is truncated")
}

/// The elements of an array, or the entries of a map.
struct Elements<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    remaining: usize,
}

impl Elements<'_, '_> {
    /// Passes on a visitor's result, unless the visitor left elements unread.
    fn finish<T>(&self, result: Result<T, DecodeError>) -> Result<T, DecodeError> {
        match result {
            Ok(_) if self.remaining > 0 => Err(expected("fewer elements")),
            result => result,
        }
    }
}

impl Drop for Elements<'_, '_> {
    fn drop(&mut self) {
        self.decoder.depth -= 1;
    }
}

impl<'de> SeqAccess<'de> for &mut Elements<'_, 'de> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DecodeError> {
        if self.remaining == 0 {
            return Ok(None);
        }
        self.remaining -= 1;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.remaining)
    }
}

impl<'de> MapAccess<'de> for &mut Elements<'_, 'de> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, DecodeError> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(
        &mut self,
        seed: V,
    ) -> Result<V::Value, DecodeError> {
        seed.deserialize(&mut *self.decoder)
    }
}

/// An enum's variant. Its content has one element, or none for a unit variant.
struct Variant<'a, 'de> {
    name: &'de str,
    content: Elements<'a, 'de>,
}

impl<'de> Variant<'_, 'de> {
    fn content(&mut self) -> Result<&mut Decoder<'de>, DecodeError> {
        match self.content.remaining {
            0 => Err(expected("a variant with content")),
            _ => Ok(self.content.decoder),
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(
        self,
        seed: V,
    ) -> Result<(V::Value, Self), DecodeError> {
        Ok((seed.deserialize(StrDeserializer::<DecodeError>::new(self.name))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;

    fn unit_variant(self) -> Result<(), DecodeError> {
        if self.content.remaining == 0 { Ok(()) } else { self.content.decoder.read() }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(
        mut self,
        seed: T,
    ) -> Result<T::Value, DecodeError> {
        seed.deserialize(self.content()?)
    }

    fn tuple_variant<V: Visitor<'de>>(
        mut self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        mut self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.content()?.deserialize_map(visitor)
    }
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = DecodeError;

    fn is_human_readable(&self) -> bool {
        false
    }

    // Only the few visitors of scalars and of arbitrary values take the general path.
    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u16 u32 u64 f32 f64 char str string bytes byte_buf unit ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Unsigned(number) => visitor.visit_u64(number),
            Token::Signed(number) => visitor.visit_i64(number),
            Token::Float(number) => visitor.visit_f64(number),
            Token::Text(text) => visitor.visit_borrowed_str(text),
            Token::Binary(length) => visitor.visit_borrowed_bytes(self.take(length)?),
            Token::Array(length) => {
                let mut elements = self.open(length)?;
                let result = visitor.visit_seq(&mut elements);
                elements.finish(result)
            }
            Token::Map(length) => {
                let mut entries = self.open(length)?;
                let result = visitor.visit_map(&mut entries);
                entries.finish(result)
            }
        }
    }

    /// This runs once for each byte of a ciphertext, so it avoids the general path if it can.
    #[inline]
    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.input {
            [byte, rest @ ..] if self.binary_elements > 0 => {
                self.binary_elements -= 1;
                self.input = rest;
                visitor.visit_u8(*byte)
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_str(self.text()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.skip_nil() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.array(0)?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut elements = self.open_sequence()?;
        let result = visitor.visit_seq(&mut elements);
        elements.finish(result)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut entries = self.open_map()?;
        let result = visitor.visit_map(&mut entries);
        entries.finish(result)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_enum(self.open_variant()?)
    }
}
