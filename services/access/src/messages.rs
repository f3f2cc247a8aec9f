//! The requests and responses of the access service. Each protocol converts its own types to these.
//!
//! The serializable types travel between nodes, which may run different releases, so their field
//! names must not change. A new field needs a default and must be omitted while it has that value.
//! Requests reject unknown fields, so that an older leader never performs only part of a request.

mod analysis;
mod certificates;
mod credentials;
mod issuers;
mod namespaces;
mod policies;

pub use analysis::*;
pub use certificates::*;
pub use credentials::*;
pub use issuers::*;
pub use namespaces::*;
pub use policies::*;
