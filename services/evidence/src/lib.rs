//! The evidence service answers who had access in the past, and writes evidence reports and
//! destruction certificates.
//!
//! It only reads this node's state and audit log. Services do not depend on each other, so it gets
//! checkpoints from the audit service through [`Auditor`].

#![forbid(unsafe_code)]

mod auditor;
mod past_access;
mod report;
mod service;

pub use auditor::Auditor;
pub use report::{ReportHashes, ReportOutput, ReportPart, ReportWriter, UnprovenReport};
pub use service::EvidenceService;
