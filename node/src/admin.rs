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
use zeroize::Zeroizing;

pub(crate) use client::{AdminClient, AdminClientError};
pub(crate) use error::AdminError;
pub(crate) use server::{ALREADY_MEMBER, AdminRequest, AdminState, LifecycleState, spawn};

/// The lifecycle phase that a node reports when its data directory belongs to a cluster member, but
/// its HSM is not the one that this member joined with.
pub(crate) const AWAITING_REPLACEMENT: &str = "awaiting_replacement";

/// The phase of a node whose HSM rejected the PIN.
pub(crate) const AWAITING_PIN: &str = "awaiting_pin";

/// The phase of a node that waits for the outside service that decrypts its PIN.
pub(crate) const AWAITING_SEAL: &str = "awaiting_seal";

/// Returns the path of the admin socket in a data directory.
pub(crate) fn socket(data_dir: &Path) -> PathBuf {
    data_dir.join("admin.sock")
}

/// Reads a join token from a file, which may hold the whole output of `cluster join-token`.
pub(crate) fn read_join_token(file: &Path) -> Result<Zeroizing<String>, files::FileReadError> {
    let text = files::read_text(file)?;
    let words = text.split(|letter: char| letter.is_whitespace() || "\"',".contains(letter));
    let token = files::single(words.filter(|word| word.starts_with("sj.")), "join tokens")
        .map_err(|reason| reason.with_path(file))?;
    Ok(Zeroizing::new(token.unwrap_or(text.as_str()).to_owned()))
}

/// A node's status, as reported on the admin socket.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct NodeView {
    pub(crate) name: String,
    /// The node's lifecycle phase, as in `GET /v1/sys/health`.
    pub(crate) phase: String,
    pub(crate) node_id: Option<u64>,
    /// The fingerprint of the node's public identity and wrapping keys. An operator checks it
    /// before approving the node's request to join.
    pub(crate) fingerprint: String,
    /// The reason why a join is still pending, or failed.
    pub(crate) note: Option<String>,
    /// Whether the node is configured to bootstrap or join a cluster automatically.
    pub(crate) unattended: bool,
    /// The readiness reported by `GET /v1/sys/ready`.
    pub(crate) ready: bool,
    /// Whether the node was removed from its cluster.
    pub(crate) removed: bool,
}

/// The document that describes a new cluster's first member. Operators sign it to authorize
/// bootstrapping the cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct BootstrapStatement {
    /// The bytes to sign, in base64.
    pub(crate) statement: String,
    pub(crate) fingerprint: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BootstrapRequest {
    /// The operators' Ed25519 public keys, in base64.
    pub(crate) operators: Vec<String>,
    /// The number of operator signatures that the new cluster requires for an approval, such as
    /// admitting a member.
    pub(crate) threshold: u16,
    /// The operators' signatures that authorize bootstrapping the cluster, in base64.
    pub(crate) signatures: Vec<String>,
    /// Whether admins may grant themselves roles that they lack. Defaults to `within`, which
    /// forbids it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) minting: Option<Minting>,
}

/// The result of bootstrapping a cluster. It contains the cluster's first API token, whose secret
/// cannot be retrieved again.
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

/// A request from `strongroom init` to a cluster that bootstrapped itself: one step in installing
/// the user's operator keys and fetching the first API token.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClaimRequest {
    Look,
    /// Asks for the documents that must be signed to install the given public keys as the cluster's
    /// operator keys.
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
        /// Whether the nodes listed in the `[bootstrap]` configuration can join without an
        /// operator's approval.
        admits: bool,
        /// The nodes listed in the `[bootstrap]` configuration that have not joined yet.
        #[serde(default)]
        missing: Vec<String>,
    },
    ToSign(ToSign),
    Done,
    Founding(BootstrapResponse),
}

/// The documents, in base64, that new operators sign to take over a cluster that bootstrapped
/// itself. `operators` installs their keys, and `grant` lets the configured nodes join without
/// approval. Each is `None` if it is not needed.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ToSign {
    pub(crate) operators: Option<String>,
    pub(crate) grant: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Takeover {
    pub(crate) to_sign: ToSign,
    /// Signatures over the document that installs the new operator keys, in base64, one per
    /// operator.
    pub(crate) operators: Vec<String>,
    pub(crate) grant: Vec<String>,
}

/// What `strongroom recover-access` needs in order to build a request for operators to sign: the
/// cluster's ids, the request's sequence number and the current operator keys.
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// The token created by `recover-access`. Its secret is revealed only in this response.
#[derive(Deserialize, Serialize)]
pub(crate) struct RecoveredToken {
    pub(crate) id: String,
    pub(crate) token: String,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct DrainOptions {
    /// Whether the node may stop although it could not open its token again.
    pub(crate) force: bool,
}

/// The response to a drain request: whether the node can safely stop.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct DrainResponse {
    pub(crate) may_go: bool,
    /// What the node is waiting for, and how to resolve it. If the node may go, why it may not start again.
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

#[test]
fn a_file_must_have_only_one_join_token() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "token sj.1.a\nSTRONGROOM_JOIN_TOKEN='sj.1.a'\n").unwrap();
    assert_eq!(read_join_token(file.path()).unwrap().as_str(), "sj.1.a");
    std::fs::write(&file, "sj.1.a\nsj.2.b\n").unwrap();
    assert!(read_join_token(file.path()).is_err());
}
