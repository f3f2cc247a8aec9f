//! Static information about the local node.

use model_types::NodeId;

/// This node's identity, addresses and supported versions.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    pub id: NodeId,
    pub name: String,
    /// Empty on an arbiter.
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The Strongroom version that this node runs.
    pub version: String,
    /// The newest state format that this node supports.
    pub format_max: u16,
    pub audit: AuditLogOptions,
}

/// The settings with which this node creates the audit log, if the cluster has none yet.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AuditLogOptions {
    /// The first part of the origin line that identifies the audit log in its signed checkpoints.
    pub name: String,
    /// The base-2 logarithm of the number of leaves in an audit log segment.
    pub segment_level: u32,
}

impl Default for AuditLogOptions {
    fn default() -> Self {
        Self { name: "strongroom".into(), segment_level: 16 }
    }
}

impl NodeInfo {
    /// Whether this node votes without holding the KEK or serving clients.
    pub fn is_arbiter(&self) -> bool {
        self.api_address.is_empty()
    }
}
