//! The connections of one listener, bounded in number.
//!
//! A listener that stops accepting when it is full belongs to whoever filled it. A [`Lobby`] takes
//! every new connection and has an old one go: that of a stranger, from the source with the most.
//!
//! Deliberately not here: who is known, and timeouts. Each listener has its own.

#![forbid(unsafe_code)]

mod accept;
mod crowd;
mod place;
mod source;

pub use accept::{FIRST_ACCEPTED, accept};
pub use place::{Lobby, Place};
pub use source::Source;
