//! Stores policies as plain text. The state machine never parses Cedar, so different Cedar versions
//! cannot make replicas diverge.

mod apply;
mod change;
mod document;
mod record_keys;
mod state;
pub(crate) mod view;

pub use change::*;
pub use document::{PolicyDocument, PutPolicyDocument};
pub(crate) use record_keys::parse_policy_record;
pub use state::*;
