//! Reads, searches and proves this node's copy of the audit log, for the audit service and the
//! evidence service. It checks no permission, and all its I/O blocks.

#![forbid(unsafe_code)]

mod key_name_period;
mod log_view;
pub mod proofs;
mod search;
mod summary;

pub use key_name_period::KeyNamePeriod;
pub use log_view::AuditLogView;
pub use search::{AuditQuery, SearchPage};
pub use summary::SegmentSummary;
