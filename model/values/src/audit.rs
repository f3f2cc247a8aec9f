//! The requests and responses that the REST API and the audit service share.
//!
//! Clients and nodes of other releases read these types, so their field names must not change. A new
//! field needs a default and must be omitted while it has that value. Requests reject unknown fields,
//! so that an older leader never performs only part of a request.

mod log;
mod sink;
mod url;
mod witness;

pub use log::*;
pub use sink::*;
pub use url::*;
pub use witness::*;
