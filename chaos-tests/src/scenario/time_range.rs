//! Durations in scenario files, which may be ranges such as `"1s..3s"`.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use wire::Span;

use super::MINUTES_MAX;
use crate::random::Random;

/// An inclusive range of durations, from which the seed picks one.
#[derive(Clone, Copy, Debug)]
pub struct TimeRange {
    min_ms: u64,
    max_ms: u64,
}

impl Default for TimeRange {
    fn default() -> Self {
        Self { min_ms: 1000, max_ms: 2000 }
    }
}

impl TimeRange {
    pub fn pick(self, random: &mut Random) -> Duration {
        Duration::from_millis(random.within(self.min_ms..self.max_ms + 1))
    }
}

impl<'de> Deserialize<'de> for TimeRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)
            .map_err(|_| D::Error::custom("a duration must be in quotes, such as \"2s\""))?;
        let (min, max) = text.split_once("..").unwrap_or((&text, &text));
        match (min.trim().parse(), max.trim().parse()) {
            (Ok(Span(min_ms)), Ok(Span(max_ms)))
                if min_ms <= max_ms && max_ms <= MINUTES_MAX * 60_000 =>
            {
                Ok(Self { min_ms, max_ms })
            }
            _ => Err(D::Error::custom(format!(
                "{text:?} must be a duration of at most 24h in whole numbers, such as \"500ms\", \
                 or two durations with the shorter one first, such as \"1s..3s\""
            ))),
        }
    }
}
