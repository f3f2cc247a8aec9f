//! The local admin socket: how a node is told to found a cluster or to join one. Whoever may open a
//! file in the data directory may use it; nothing here is reachable over a network.

pub(crate) mod base64;
mod client;
mod refused;
mod server;
mod socket_path;

use std::path::{Path, PathBuf};

use model_types::{ClusterId, Lineage, Minting};
use serde::{Deserialize, Serialize};
use trust::Operators;
use wire::{Bytes64, Span};

pub(crate) use client::{AdminClient, AskError};
pub(crate) use refused::Refused;
pub(crate) use server::{Admin, Ask, BELONGS, Stage, spawn};

/// The phase of a node whose data is that of a member, and whose slot is another one.
pub(crate) const REPLACEABLE: &str = "awaiting_replacement";

/// The phase of a node whose slot refused the PIN.
pub(crate) const AWAITING_PIN: &str = "awaiting_pin";

/// Where the server of a data directory listens.
pub(crate) fn socket(data_dir: &Path) -> PathBuf {
    data_dir.join("admin.sock")
}

/// A node as it shows itself over the socket.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct NodeView {
    pub(crate) name: String,
    /// As in `GET /v1/sys/health`.
    pub(crate) phase: String,
    pub(crate) node_id: Option<u64>,
    /// Of the node's two public keys: what an operator compares before signing.
    pub(crate) fingerprint: String,
    /// Why a join is not done yet, or failed.
    pub(crate) note: Option<String>,
    /// It founds or joins by itself.
    #[serde(default)]
    pub(crate) unattended: bool,
    /// As `GET /v1/sys/ready` says; nothing where the server is older.
    #[serde(default)]
    pub(crate) ready: Option<bool>,
    /// It was a member, and is none any more.
    #[serde(default)]
    pub(crate) removed: bool,
}

/// What the operators sign to found a cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Unsigned {
    /// Base64 of the bytes.
    pub(crate) statement: String,
    pub(crate) fingerprint: String,
    /// Otherwise the cluster will be `open`. An older server refuses a field that it does not know.
    #[serde(default)]
    pub(crate) takes_minting: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Found {
    /// Base64 of Ed25519 public keys.
    pub(crate) operators: Vec<String>,
    /// How many of them must sign a statement.
    pub(crate) threshold: u16,
    /// Base64 of the signatures over the statement.
    pub(crate) signatures: Vec<String>,
    /// `within` where it is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) minting: Option<Minting>,
}

/// A cluster of one, and the only time that its bootstrap token is seen.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Founding {
    pub(crate) node_id: u64,
    pub(crate) cluster_id: String,
    pub(crate) lineage_id: String,
    pub(crate) token: String,
    /// The cluster's CA certificate in PEM.
    pub(crate) ca: String,
    /// Where its members answer callers, this node first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) addresses: Vec<String>,
}

/// What a person asks of a cluster that founded itself, on one of its nodes.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Claim {
    Look,
    /// What has to be signed so that these are its operators.
    Prepare {
        /// Base64 of Ed25519 public keys.
        operators: Vec<String>,
        threshold: u16,
        renew_grant: bool,
    },
    TakeOver(Takeover),
    FirstToken,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Claimed {
    Stewardship {
        /// The operator's key was made on the spot.
        made: bool,
        /// Expected members are admitted without a person.
        admits: bool,
        /// Expected members that are none yet.
        #[serde(default)]
        missing: Vec<String>,
    },
    ToSign(ToSign),
    Done,
    Founding(Founding),
}

/// Base64 of the bytes; `None` where there is nothing to sign.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ToSign {
    pub(crate) operators: Option<String>,
    pub(crate) grant: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Takeover {
    pub(crate) to_sign: ToSign,
    /// Base64 of signatures, one for each operator.
    pub(crate) operators: Vec<String>,
    pub(crate) grant: Vec<String>,
}

/// What the operators' statement has to name, so that access is recovered once more.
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
    /// 64 bytes for each operator who signed.
    pub(crate) signatures: Bytes64,
    pub(crate) ttl: Span,
}

/// The only time that this token is seen.
#[derive(Deserialize, Serialize)]
pub(crate) struct RecoveredToken {
    pub(crate) id: String,
    pub(crate) token: String,
}

/// Whether a node that is told to end may do so.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Leave {
    pub(crate) may_go: bool,
    /// Whom or what it waits for, and the way out.
    pub(crate) why: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Join {
    pub(crate) token: String,
    /// Peer addresses of members.
    pub(crate) addresses: Vec<String>,
    /// Take the place of the member of this name, whose slot is lost.
    #[serde(default)]
    pub(crate) replace: bool,
}
