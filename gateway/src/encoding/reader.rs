//! Reads `MessagePack`, as `rmp-serde` writes it, from a slice.
//!
//! `rmp-serde` reads it too, but compiles its whole reader again for each type: that was half of this crate
//! and of each door. Here a type costs a few lines, because what comes next is found by one function.

#![expect(clippy::wildcard_enum_match_arm, reason = "whatever else comes is not expected")]

#[cfg(test)]
mod tests;

mod items;

use rmp::Marker;
use serde::de::value::SeqDeserializer;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, IntoDeserializer, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

pub(crate) use self::items::Unreadable;
use self::items::{Item, Items, Read, unexpected};

/// Far above every type here. Without a limit, nested lists would overflow the stack.
const DEPTH_MAX: u8 = 64;

pub(super) struct Reader<'de> {
    items: Items<'de>,
    depth: u8,
}

impl<'de> Reader<'de> {
    pub(super) fn new(bytes: &'de [u8]) -> Self {
        Self { items: Items(bytes), depth: 0 }
    }

    /// What was not read.
    pub(super) fn rest(&self) -> &'de [u8] {
        self.items.0
    }

    pub(super) fn value<T: Deserialize<'de>>(&mut self) -> Read<T> {
        T::deserialize(self)
    }

    fn inner(&mut self, left: usize) -> Read<Parts<'_, 'de>> {
        if self.depth == DEPTH_MAX {
            return Err(Unreadable::TooDeep);
        }
        self.depth += 1;
        Ok(Parts { reader: self, left })
    }
}

/// What follows the head of a list or of a map.
struct Parts<'a, 'de> {
    reader: &'a mut Reader<'de>,
    left: usize,
}

impl Parts<'_, '_> {
    fn next(&mut self) -> bool {
        let more = self.left > 0;
        self.left -= usize::from(more);
        more
    }

    fn end(self) -> Read<()> {
        self.reader.depth -= 1;
        if self.left == 0 { Ok(()) } else { Err(unexpected("more", "the end")) }
    }
}

impl<'de> SeqAccess<'de> for Parts<'_, 'de> {
    type Error = Unreadable;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Read<Option<T::Value>> {
        if self.next() { seed.deserialize(&mut *self.reader).map(Some) } else { Ok(None) }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

impl<'de> MapAccess<'de> for Parts<'_, 'de> {
    type Error = Unreadable;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Read<Option<T::Value>> {
        if self.next() { seed.deserialize(&mut *self.reader).map(Some) } else { Ok(None) }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Read<T::Value> {
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// A variant with something in it: a map of one entry.
struct Variant<'a, 'de>(&'a mut Reader<'de>);

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Unreadable;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Read<(T::Value, Self)> {
        Ok((seed.deserialize(&mut *self.0)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Unreadable;

    fn unit_variant(self) -> Read<()> {
        self.0.value()
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Read<T::Value> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Read<V::Value> {
        self.0.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        self.0.deserialize_map(visitor)
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $read:ident,)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
            visitor.$visit(self.items.$read()?)
        }
    )+};
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Unreadable;

    numbers! {
        deserialize_u8 visit_u64 unsigned,
        deserialize_u16 visit_u64 unsigned,
        deserialize_u32 visit_u64 unsigned,
        deserialize_u64 visit_u64 unsigned,
        deserialize_i8 visit_i64 integer,
        deserialize_i16 visit_i64 integer,
        deserialize_i32 visit_i64 integer,
        deserialize_i64 visit_i64 integer,
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Nil => visitor.visit_unit(),
            Item::Bool(truth) => visitor.visit_bool(truth),
            Item::Unsigned(number) => visitor.visit_u64(number),
            Item::Negative(number) => visitor.visit_i64(number),
            Item::Float(number) => visitor.visit_f64(number),
            Item::Text(text) => visitor.visit_borrowed_str(text),
            Item::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Item::List(length) => {
                let mut parts = self.inner(length)?;
                let value = visitor.visit_seq(&mut parts)?;
                parts.end().map(|()| value)
            }
            Item::Map(length) => {
                let mut parts = self.inner(length)?;
                let value = visitor.visit_map(&mut parts)?;
                parts.end().map(|()| value)
            }
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Bool(truth) => visitor.visit_bool(truth),
            other => Err(unexpected(other.name(), "a truth value")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Text(text) => visitor.visit_borrowed_str(text),
            other => Err(unexpected(other.name(), "text")),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            other => Err(unexpected(other.name(), "bytes")),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        if self.items.0.first() == Some(&Marker::Null.to_u8()) {
            self.items.take(1)?;
            return visitor.visit_none();
        }
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Nil => visitor.visit_unit(),
            other => Err(unexpected(other.name(), "nothing")),
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Read<V::Value> {
        match self.items.next()? {
            Item::Nil | Item::List(0) => visitor.visit_unit(),
            other => Err(unexpected(other.name(), "nothing")),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Read<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    /// A list of bytes is written as bytes.
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::List(length) => {
                let mut parts = self.inner(length)?;
                let value = visitor.visit_seq(&mut parts)?;
                parts.end().map(|()| value)
            }
            Item::Bytes(bytes) => {
                let mut parts = SeqDeserializer::new(bytes.iter().copied());
                let value = visitor.visit_seq(&mut parts)?;
                parts.end().map(|()| value)
            }
            other => Err(unexpected(other.name(), "a list")),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Read<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Read<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.items.next()? {
            Item::Map(length) => {
                let mut parts = self.inner(length)?;
                let value = visitor.visit_map(&mut parts)?;
                parts.end().map(|()| value)
            }
            other => Err(unexpected(other.name(), "a map")),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        match self.items.next()? {
            Item::Text(variant) => visitor.visit_enum(variant.into_deserializer()),
            Item::Map(1) => visitor.visit_enum(Variant(self)),
            other => Err(unexpected(other.name(), "a variant")),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.items.skip()?;
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! { f32 f64 i128 u128 }
}
