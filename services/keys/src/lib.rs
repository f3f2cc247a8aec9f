//! Keys and what is done with them, one verb a file.
//!
//! Every verb is the same straight line: a permit and facts of one view (`decision`), the slot
//! (`wrapping`), and then either a committed change or the computation itself. Nothing here knows a
//! protocol, and nothing assumes that this node leads: one that does not says so, and the edge goes
//! elsewhere.
#![forbid(unsafe_code)]

mod cache;
mod index;
mod keys;
mod metrics;

pub use cache::CacheOptions;
pub use index::KeyFilter;
pub use keys::*;
pub use metrics::METRICS;
