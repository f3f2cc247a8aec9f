//! Builds the audit records of requests and commits them to the Raft log in batches.

pub(crate) mod batch;
pub(crate) mod committer;
pub(crate) mod counts;
pub(crate) mod pending_result;
pub(crate) mod plan;
pub(crate) mod recent_operations;
pub(crate) mod remote;
pub(crate) mod tagger;
