//! Approvals: rules that make operations wait for other people, and the requests that are waiting.

mod apply;
mod change;
pub(crate) mod people;
mod request;
mod revocation;
mod rule;
pub(crate) mod view;

pub use change::*;
pub use people::Person;
pub use request::*;
pub use rule::*;

/// The first state format with approvals.
pub const APPROVAL_FORMAT: u16 = 5;
