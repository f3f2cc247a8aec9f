//! A serde deserializer that generates sample values for golden tests. Instead of parsing input, it
//! takes each value from the [`Sampler`].
//!
//! These methods are compiled again for every type in a message, so they are kept short. For the
//! same reason a struct is presented as a sequence, which needs less generated code than a map.

use std::any::type_name;

use serde::de::value::{Error, UsizeDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use crate::sampler::{Sampler, Step};

/// The values to try for a string field of a sample message: an empty string, ordinary text, and a
/// valid value for each type that is parsed from a string, such as a duration or timestamp.
const STRINGS: &[&str] = &["", "text", "90m", "2026-07-01T02:03:04.567Z", "auto"];
const BYTES: &[&[u8]] = &[b"", b"\xfe\xff"];

macro_rules! primitives {
    ($($method:ident $visit:ident $candidates:expr;)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.choose_value($candidates)?)
        }
    )+};
}

impl<'de> Deserializer<'de> for &mut Sampler {
    type Error = Error;

    // The sample numbers need the full width of their types, so that narrowing a field's type fails
    // the golden test. The `u64` is a power of two because it also serves as a Merkle tree size,
    // which must come with one hash per set bit, and sample lists have only one element.
    primitives! {
        deserialize_bool visit_bool &[false, true];
        // Sample values for a `u8` are tried in order. `0b1111` is the fallback for bit flag types,
        // for which 200 is invalid.
        deserialize_u8 visit_u8 &[0, 200, 0b1111];
        deserialize_u16 visit_u16 &[0, 40_000];
        deserialize_u32 visit_u32 &[0, 3_000_000_000];
        deserialize_u64 visit_u64 &[0, 1 << 40];
        deserialize_i8 visit_i8 &[0, -100];
        deserialize_i16 visit_i16 &[0, -20_000];
        deserialize_i32 visit_i32 &[0, -2_000_000_000];
        deserialize_i64 visit_i64 &[0, -(1 << 40)];
        deserialize_f32 visit_f32 &[0.0, 1.5];
        deserialize_f64 visit_f64 &[0.0, 1.5];
        deserialize_char visit_char &['\0', 'c'];
        deserialize_str visit_borrowed_str STRINGS;
        deserialize_string visit_borrowed_str STRINGS;
        deserialize_bytes visit_borrowed_bytes BYTES;
    }

    serde::forward_to_deserialize_any! { identifier ignored_any }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // We use `serde_bytes` only to read a `Vec<u8>` faster, which is still written as a sequence.
        if type_name::<V>().starts_with("serde_bytes::") {
            self.deserialize_seq(visitor)
        } else {
            self.deserialize_bytes(visitor)
        }
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.require_declared_untagged()?;
        self.deserialize_str(visitor)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if !self.choose_to_fill(None) {
            return visitor.visit_none();
        }
        self.enter(Step { owner: None, index: 0 });
        let value = visitor.visit_some(&mut *self);
        self.leave();
        value
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::collection(self, 1))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // A struct that is read as a map does not reveal its fields.
        if self.is_declared_untagged(type_name::<V::Value>()) {
            return visitor
                .visit_map(serde::de::value::MapDeserializer::new(std::iter::empty::<((), ())>()));
        }
        visitor.visit_map(Elements::collection(self, 2))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::tuple(self, len))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::tuple(self, len))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::fields(self, Some(type_name::<V::Value>()), fields))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let step = self.choose_variant(type_name::<V::Value>(), variants.len());
        self.record_name(variants, step.index);
        self.enter(step);
        let value = visitor.visit_enum(Variant { sampler: self, index: step.index });
        self.leave();
        value
    }
}

/// The fields of a struct, or the elements of a tuple or collection.
struct Elements<'a> {
    sampler: &'a mut Sampler,
    owner: Option<&'static str>,
    /// The field names of a struct. Empty for tuples and collections.
    fields: &'static [&'static str],
    next: usize,
    len: usize,
}

impl<'a> Elements<'a> {
    fn tuple(sampler: &'a mut Sampler, len: usize) -> Self {
        Self { sampler, owner: None, fields: &[], next: 0, len }
    }

    /// Generates a sample list or map that is either empty or has one entry. `entry_len` is the
    /// number of values in an entry: 1 for a list and 2 for a map.
    fn collection(sampler: &'a mut Sampler, entry_len: usize) -> Self {
        let len = if sampler.choose_to_fill(None) { entry_len } else { 0 };
        Self::tuple(sampler, len)
    }

    fn fields(
        sampler: &'a mut Sampler,
        owner: Option<&'static str>,
        fields: &'static [&'static str],
    ) -> Self {
        // `choose_to_fill` is called only to schedule an extra sample in which this struct is
        // empty. Its result is unused, because each field decides separately whether it gets a
        // value.
        sampler.choose_to_fill(owner);
        Self { sampler, owner, fields, next: 0, len: fields.len() }
    }

    /// Moves the sample generator to the next field or element. Returns `false` if there is none,
    /// or if this sample omits the field. In that case serde's derived code uses the field's
    /// default and asks for the following field.
    fn enter_next(&mut self, element_type: &'static str) -> bool {
        let index = self.next;
        if index == self.len {
            return false;
        }
        self.next += 1;
        self.sampler.current_type = element_type;
        self.sampler.enter(Step { owner: self.owner, index });
        if !self.fields.is_empty() {
            if self.sampler.choose_to_omit() {
                self.sampler.leave();
                return false;
            }
            self.sampler.record_name(self.fields, index);
        }
        true
    }
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        if !self.enter_next(type_name::<T::Value>()) {
            return Ok(None);
        }
        let value = seed.deserialize(&mut *self.sampler)?;
        self.sampler.leave();
        Ok(Some(value))
    }
}

impl<'de> MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        Ok(self.next_element_seed(seed)?.expect("every key has a value"))
    }
}

struct Variant<'a> {
    sampler: &'a mut Sampler,
    index: usize,
}

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), Error> {
        Ok((seed.deserialize(UsizeDeserializer::<Error>::new(self.index))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        self.sampler.current_type = type_name::<T::Value>();
        seed.deserialize(self.sampler)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::tuple(self.sampler, len))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements::fields(self.sampler, None, fields))
    }
}
