//! The local admin socket, through which commands such as `init` and `join` control a node.
//!
//! Access is governed by file permissions in the data directory. Nothing here is reachable over the
//! network.

pub(crate) mod base64;
mod client;
mod error;
mod server;
mod socket_path;

use std::path::{Path, PathBuf};

use model_types::{ClusterId, Lineage, Minting};
use serde::{Deserialize, Serialize};
use trust::Operators;
use wire::{Bytes64, Span};

pub(crate) use client::{AdminClient, AdminClientError};
pub(crate) use error::AdminError;
pub(crate) use server::{ALREADY_MEMBER, AdminRequest, AdminState, LifecycleState, spawn};

/// The phase of a node that has a member's data, but a different HSM than that member had.
pub(crate) const AWAITING_REPLACEMENT: &str = "awaiting_replacement";

/// The phase of a node whose HSM rejected the PIN.
pub(crate) const AWAITING_PIN: &str = "awaiting_pin";

/// Returns the path of the admin socket in a data directory.
pub(crate) fn socket(data_dir: &Path) -> PathBuf {
    data_dir.join("admin.sock")
}

/// A node's status, as reported on the admin socket.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct NodeView {
    pub(crate) name: String,
    /// The node's lifecycle phase, as in `GET /v1/sys/health`.
    pub(crate) phase: String,
    pub(crate) node_id: Option<u64>,
    /// The fingerprint of the node's two public keys, which an operator checks before approving it.
    pub(crate) fingerprint: String,
    /// The reason why a join is still pending, or failed.
    pub(crate) note: Option<String>,
    /// Whether the node is configured to bootstrap or join a cluster automatically.
    #[serde(default)]
    pub(crate) unattended: bool,
    /// The readiness reported by `GET /v1/sys/ready`. Older servers omit it.
    #[serde(default)]
    pub(crate) ready: Option<bool>,
    /// Whether the node was removed from its cluster.
    #[serde(default)]
    pub(crate) removed: bool,
}

/// The statement that operators must sign to bootstrap a cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct BootstrapStatement {
    /// The bytes to sign, in base64.
    pub(crate) statement: String,
    pub(crate) fingerprint: String,
    /// Whether the server accepts the `minting` field; older ones reject it. If not, the cluster
    /// starts with `minting = open`.
    #[serde(default)]
    pub(crate) takes_minting: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BootstrapRequest {
    /// The operators' Ed25519 public keys, in base64.
    pub(crate) operators: Vec<String>,
    /// The number of operators that must sign a statement.
    pub(crate) threshold: u16,
    /// The operators' signatures over the bootstrap statement, in base64.
    pub(crate) signatures: Vec<String>,
    /// Whether admins may grant themselves roles that they lack. Defaults to `within`, which
    /// forbids it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) minting: Option<Minting>,
}

/// The result of bootstrapping a cluster. This is the only time that its bootstrap token is
/// revealed.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct BootstrapResponse {
    pub(crate) node_id: u64,
    pub(crate) cluster_id: String,
    pub(crate) lineage_id: String,
    pub(crate) token: String,
    /// The cluster's CA certificate in PEM.
    pub(crate) ca: String,
    /// The API addresses of the members, starting with this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) addresses: Vec<String>,
}

/// A request from `strongroom init` to take ownership of an automatically bootstrapped cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClaimRequest {
    Look,
    /// Requests the statements to sign in order to make these keys the cluster's operators.
    Prepare {
        /// The new operators' Ed25519 public keys, in base64.
        operators: Vec<String>,
        threshold: u16,
        renew_grant: bool,
    },
    TakeOver(Takeover),
    FirstToken,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClaimResponse {
    Stewardship {
        /// Whether the cluster still uses the temporary operator key generated during bootstrap.
        made: bool,
        /// Whether expected members are admitted without manual approval.
        admits: bool,
        /// The expected members that have not joined yet.
        #[serde(default)]
        missing: Vec<String>,
    },
    ToSign(ToSign),
    Done,
    Founding(BootstrapResponse),
}

/// The base64 statements that operators must sign. A field is `None` if that statement is not
/// needed.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ToSign {
    pub(crate) operators: Option<String>,
    pub(crate) grant: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Takeover {
    pub(crate) to_sign: ToSign,
    /// Signatures over the operator change, in base64, one per operator.
    pub(crate) operators: Vec<String>,
    pub(crate) grant: Vec<String>,
}

/// The values that operators must sign to authorize the next `recover-access`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct NextRecovery {
    pub(crate) lineage: Lineage,
    pub(crate) cluster: ClusterId,
    pub(crate) number: u32,
    pub(crate) operators: Operators,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignedRecovery {
    pub(crate) statement: Bytes64,
    /// The concatenated operator signatures, 64 bytes each.
    pub(crate) signatures: Bytes64,
    pub(crate) ttl: Span,
}

/// The token created by `recover-access`. Its secret is revealed only in this response.
#[derive(Deserialize, Serialize)]
pub(crate) struct RecoveredToken {
    pub(crate) id: String,
    pub(crate) token: String,
}

/// The response to a drain request: whether the node can safely stop.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct DrainResponse {
    pub(crate) may_go: bool,
    /// What the node is waiting for, and how to resolve it.
    pub(crate) why: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Join {
    pub(crate) token: String,
    /// Peer addresses of members.
    pub(crate) addresses: Vec<String>,
    /// Whether to replace the member with the same name, whose HSM is lost.
    #[serde(default)]
    pub(crate) replace: bool,
}
