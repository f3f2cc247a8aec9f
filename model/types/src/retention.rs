//! How long the audit log keeps its leaves.

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// Ordered from the shortest to the longest. The places of the variants are stored and signed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Retention {
    /// At most this long, and only while the disk has room.
    For(Span),
    /// While the disk has room.
    #[default]
    Disk,
    /// A full disk stops the use of keys.
    Forever,
}
