//! Sinks read the log itself, from a position in the state. A dead one costs an attempt now and then.

mod delivery;
mod filter;
mod options;
mod positions;
mod secrets;
mod verbs;

pub(crate) use positions::Delivering;
