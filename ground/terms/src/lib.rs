//! What both sides of the wire and the state must call alike: ids, names, limits, the catalogue of
//! algorithms, and the names of actions.
//!
//! Types and tables only. There is no I/O here, no clock, no randomness, and nothing that a server or
//! a client does.
#![forbid(unsafe_code)]

mod action;
mod algorithm;
pub mod host;
mod ids;
mod key;
mod label;
mod lifecycle;
pub mod limits;
mod names;
mod retention;
mod roles;
mod scheme;
mod sealing;
#[cfg(test)]
mod tables;
pub mod text;
mod time;
mod words;

pub use action::Action;
pub use algorithm::{Algorithm, Family, Material, Protection, Purpose};
pub use ids::{
    ClusterId, Epoch, KekId, KeyId, KitId, Lineage, NodeId, OperationId, Revision, TokenId, Version,
};
pub use key::{Export, KeyOrder, Origin};
pub use label::{Label, LabelError};
pub use lifecycle::{KeyUse, Operation, Rule, State};
pub use names::{KeyName, KeyNameError, Namespace, NodeName, NodeNameError};
pub use retention::Retention;
pub use roles::{MemberRole, TokenRole};
pub use scheme::{Encoding, HashAlgorithm, KeyFormat, Scheme};
pub use sealing::sealing_info;
pub use time::{Span, Time};
pub use words::UnknownWord;
#[cfg(feature = "openapi")]
#[doc(hidden)]
pub use words::words_schema;
