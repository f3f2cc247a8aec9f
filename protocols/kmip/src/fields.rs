//! Reads typed fields from a structure, with errors that name the field.

use model_types::Time;
use ttlv::tag::Tag;
use ttlv::{Item, Value};

use crate::failure::{Failure, Reason};

/// A Rust type that one TTLV type converts to. `u32` is an Enumeration, and `&Item` a Structure.
pub(crate) trait Field<'a>: Sized {
    const TYPE: &'static str;

    fn from_item(item: &'a Item) -> Option<Self>;
}

macro_rules! fields {
    ($($type:ty, $name:literal, $item:ident: $pattern:pat => $value:expr;)+) => {$(
        impl<'a> Field<'a> for $type {
            const TYPE: &'static str = $name;

            fn from_item($item: &'a Item) -> Option<Self> {
                if let $pattern = &$item.value { $value } else { None }
            }
        }
    )+};
}

fields! {
    &'a Item, "a Structure", item: Value::Structure(_) => Some(item);
    i32, "an Integer", item: Value::Integer(number) => Some(*number);
    usize, "an Integer of at least 0", item: Value::Integer(number) => (*number).try_into().ok();
    u64, "a Long Integer of at least 0", item: Value::LongInteger(number) => (*number).try_into().ok();
    u32, "an Enumeration", item: Value::Enumeration(number) => Some(*number);
    bool, "a Boolean", item: Value::Boolean(value) => Some(*value);
    &'a str, "a Text String", item: Value::Text(text) => Some(text);
    &'a [u8], "a Byte String", item: Value::Bytes(bytes) => Some(bytes);
    std::time::Duration, "an Interval", item: Value::Interval(seconds) => Some(Self::from_secs((*seconds).into()));
    Time, "a Date-Time from 1970 to 9999", item: Value::DateTime(seconds) => time(*seconds);
}

fn time(seconds: i64) -> Option<Time> {
    const YEAR_10000: u64 = 253_402_300_800;
    u64::try_from(seconds)
        .ok()
        .filter(|seconds| *seconds < YEAR_10000)
        .map(|seconds| Time(seconds * 1000))
}

pub(crate) fn date_time(time: Time) -> Value {
    Value::DateTime((time.0 / 1000).cast_signed())
}

/// The typed accessors of an item.
pub(crate) trait Fields {
    /// This item's own value.
    fn get<'a, T: Field<'a>>(&'a self) -> Result<T, Failure>;
    fn optional<'a, T: Field<'a>>(&'a self, tag: Tag) -> Result<Option<T>, Failure>;
    fn required<'a, T: Field<'a>>(&'a self, tag: Tag) -> Result<T, Failure>;
    /// The first item with this tag, of any type.
    fn child(&self, tag: Tag) -> Result<&Self, Failure>;
    /// A Byte String that is empty if it is absent.
    fn bytes_or_empty(&self, tag: Tag) -> Result<Vec<u8>, Failure>;
}

impl Fields for Item {
    fn get<'a, T: Field<'a>>(&'a self) -> Result<T, Failure> {
        T::from_item(self).ok_or_else(|| {
            Reason::InvalidField.because(format!("{} must be {}", self.tag, T::TYPE))
        })
    }

    fn optional<'a, T: Field<'a>>(&'a self, tag: Tag) -> Result<Option<T>, Failure> {
        self.first(tag).map(Self::get).transpose()
    }

    fn required<'a, T: Field<'a>>(&'a self, tag: Tag) -> Result<T, Failure> {
        self.child(tag)?.get()
    }

    fn child(&self, tag: Tag) -> Result<&Self, Failure> {
        self.first(tag)
            .ok_or_else(|| Reason::InvalidField.because(format!("{} must contain {tag}", self.tag)))
    }

    fn bytes_or_empty(&self, tag: Tag) -> Result<Vec<u8>, Failure> {
        Ok(self.optional::<&[u8]>(tag)?.unwrap_or_default().to_vec())
    }
}
