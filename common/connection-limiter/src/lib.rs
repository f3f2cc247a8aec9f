//! Limits the number of open connections on a listener.
//!
//! If a full listener stopped accepting, one client could lock out all others. A [`ConnectionLimiter`] instead
//! accepts every new connection and evicts an old one, preferably an unauthenticated connection
//! from the source address that has the most.
//!
//! Authentication and timeouts are left to each listener.

#![forbid(unsafe_code)]

mod accept;
mod eviction;
mod limiter;
mod source;

pub use accept::{ACCEPTED_FD_MIN, accept};
pub use limiter::{ConnectionLimiter, ConnectionPermit};
pub use source::Source;
