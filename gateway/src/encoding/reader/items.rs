//! What a `MessagePack` text consists of, one item after another.

use rmp::Marker;

#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("it ends too early")]
    Cut,
    #[error("{found} in place of {expected}")]
    Unexpected { found: &'static str, expected: &'static str },
    #[error("it is nested too deeply")]
    TooDeep,
    #[error("{0}")]
    Refused(String),
}

impl serde::de::Error for Unreadable {
    fn custom<T: std::fmt::Display>(why: T) -> Self {
        Self::Refused(why.to_string())
    }
}

pub(super) type Read<T> = Result<T, Unreadable>;

/// What comes next. The parts of a list and of a map follow it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Item<'de> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    Float(f64),
    Text(&'de str),
    Bytes(&'de [u8]),
    List(usize),
    Map(usize),
}

impl Item<'_> {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nil => "nothing",
            Self::Bool(_) => "a truth value",
            Self::Unsigned(_) | Self::Negative(_) => "an integer",
            Self::Float(_) => "a fraction",
            Self::Text(_) => "text",
            Self::Bytes(_) => "bytes",
            Self::List(_) => "a list",
            Self::Map(_) => "a map",
        }
    }
}

/// What was not read yet.
pub(super) struct Items<'de>(pub(super) &'de [u8]);

impl<'de> Items<'de> {
    pub(super) fn take(&mut self, bytes: usize) -> Read<&'de [u8]> {
        let (taken, rest) = self.0.split_at_checked(bytes).ok_or(Unreadable::Cut)?;
        self.0 = rest;
        Ok(taken)
    }

    /// A number of 1, 2, 4 or 8 bytes.
    fn number(&mut self, bytes: usize) -> Read<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn length(&mut self, bytes: usize) -> Read<usize> {
        usize::try_from(self.number(bytes)?).map_err(|_| Unreadable::Cut)
    }

    fn text(&mut self, length: usize) -> Read<Item<'de>> {
        let text = std::str::from_utf8(self.take(length)?);
        text.map(Item::Text).map_err(|error| Unreadable::Refused(error.to_string()))
    }

    fn signed(&mut self, bytes: usize) -> Read<Item<'de>> {
        let unused = 64 - 8 * u32::try_from(bytes).expect("at most 8");
        let number = (self.number(bytes)? << unused).cast_signed() >> unused;
        Ok(u64::try_from(number).map_or(Item::Negative(number), Item::Unsigned))
    }

    pub(super) fn next(&mut self) -> Read<Item<'de>> {
        Ok(match Marker::from_u8(self.take(1)?[0]) {
            Marker::Null => Item::Nil,
            Marker::True => Item::Bool(true),
            Marker::False => Item::Bool(false),
            Marker::FixPos(number) => Item::Unsigned(number.into()),
            Marker::FixNeg(number) => Item::Negative(number.into()),
            Marker::U8 => Item::Unsigned(self.number(1)?),
            Marker::U16 => Item::Unsigned(self.number(2)?),
            Marker::U32 => Item::Unsigned(self.number(4)?),
            Marker::U64 => Item::Unsigned(self.number(8)?),
            Marker::I8 => self.signed(1)?,
            Marker::I16 => self.signed(2)?,
            Marker::I32 => self.signed(4)?,
            Marker::I64 => self.signed(8)?,
            Marker::F32 => {
                let bits = u32::try_from(self.number(4)?).expect("it has four bytes");
                Item::Float(f32::from_bits(bits).into())
            }
            Marker::F64 => Item::Float(f64::from_bits(self.number(8)?)),
            Marker::FixStr(length) => self.text(length.into())?,
            Marker::Str8 => self.length(1).and_then(|length| self.text(length))?,
            Marker::Str16 => self.length(2).and_then(|length| self.text(length))?,
            Marker::Str32 => self.length(4).and_then(|length| self.text(length))?,
            Marker::Bin8 => self.length(1).and_then(|length| self.take(length)).map(Item::Bytes)?,
            Marker::Bin16 => {
                self.length(2).and_then(|length| self.take(length)).map(Item::Bytes)?
            }
            Marker::Bin32 => {
                self.length(4).and_then(|length| self.take(length)).map(Item::Bytes)?
            }
            Marker::FixArray(length) => Item::List(length.into()),
            Marker::Array16 => Item::List(self.length(2)?),
            Marker::Array32 => Item::List(self.length(4)?),
            Marker::FixMap(length) => Item::Map(length.into()),
            Marker::Map16 => Item::Map(self.length(2)?),
            Marker::Map32 => Item::Map(self.length(4)?),
            Marker::FixExt1
            | Marker::FixExt2
            | Marker::FixExt4
            | Marker::FixExt8
            | Marker::FixExt16
            | Marker::Ext8
            | Marker::Ext16
            | Marker::Ext32
            | Marker::Reserved => {
                return Err(unexpected("an extension", "a value"));
            }
        })
    }

    /// A value that nobody asks for, with all its parts.
    pub(super) fn skip(&mut self) -> Read<()> {
        let mut left = 1_u64;
        while left > 0 {
            left -= 1;
            // Each part takes a byte at least, so the sum is no larger than what the lengths can say.
            left = left.saturating_add(match self.next()? {
                Item::List(length) => length as u64,
                Item::Map(length) => 2 * length as u64,
                Item::Nil
                | Item::Bool(_)
                | Item::Unsigned(_)
                | Item::Negative(_)
                | Item::Float(_)
                | Item::Text(_)
                | Item::Bytes(_) => 0,
            });
        }
        Ok(())
    }

    pub(super) fn unsigned(&mut self) -> Read<u64> {
        match self.next()? {
            Item::Unsigned(number) => Ok(number),
            other => Err(unexpected(other.name(), "a number")),
        }
    }

    pub(super) fn integer(&mut self) -> Read<i64> {
        match self.next()? {
            Item::Negative(number) => Ok(number),
            Item::Unsigned(number) => {
                i64::try_from(number).map_err(|error| Unreadable::Refused(error.to_string()))
            }
            other => Err(unexpected(other.name(), "a number")),
        }
    }
}

pub(super) fn unexpected(found: &'static str, expected: &'static str) -> Unreadable {
    Unreadable::Unexpected { found, expected }
}
