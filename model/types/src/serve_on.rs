//! The `serve_on` cluster setting. Variant indexes are stored, so add new variants at the end.

use crate::words;

words! {
    /// Which nodes unwrap keys and compute cryptographic operations.
    ServeOn {
        /// Only the leader. Other nodes forward requests to it.
        Leader = "leader",
        /// The node that receives a request. The leader commits the request's audit record.
        Any = "any",
    }
}
