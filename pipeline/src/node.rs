//! The node that decides.

use model_types::NodeId;

/// What this node is called and where it is.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    pub id: NodeId,
    pub name: String,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The version of the program.
    pub version: String,
    /// The newest format of the state that this node reads.
    pub format_max: u16,
    /// `None` only in the build that measures what the audit log costs.
    pub audit: Option<AuditShape>,
}

/// What the audit log is like, if this node is the one to begin it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AuditShape {
    /// The first part of its origin.
    pub name: String,
    /// A segment has 2^this leaves.
    pub segment_level: u32,
}

impl Default for AuditShape {
    fn default() -> Self {
        Self { name: "strongroom".into(), segment_level: 16 }
    }
}
