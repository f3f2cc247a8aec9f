//! `node.json`, which records the node's id, its cluster, the operator keys that it trusts, and the
//! known members. It is written at `init` or `join`, and updated when they change.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::Member;
use model_types::{ClusterId, Lineage, NodeId};
use serde::{Deserialize, Serialize};
use trust::{MemberStatement, Operators, TrustRoot};

use super::error::DataDirError;

pub(super) const FILE: &str = "node.json";
/// The default name of the subdirectory that holds the node's Raft log and state. `restore` and
/// `recover` create theirs under other names.
pub(crate) const REPLICA: &str = "replica";
const FORMAT: u32 = 1;

/// This node's cluster membership, as stored in `node.json`.
#[derive(Clone, Debug)]
pub(crate) struct LocalMembership {
    pub(crate) node: NodeId,
    pub(crate) name: String,
    pub(crate) cluster: ClusterId,
    pub(crate) pinned: TrustRoot,
    /// The peers to contact if this node cannot read the member list from its own Raft state.
    /// Initially these are the members that admitted it, and later all members.
    pub(crate) seeds: Vec<Member>,
    /// The name of the replica directory, relative to the data directory.
    pub(crate) replica: String,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct NodeFile {
    format: u32,
    node_id: u64,
    name: String,
    cluster_id: String,
    lineage_id: String,
    operators: Vec<String>,
    threshold: u16,
    /// How many times the cluster's operator keys have been replaced. The `vouched` field
    /// identifies the approvals signed with earlier keys that remain valid.
    #[serde(default, skip_serializing_if = "is_zero")]
    operators_number: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    vouched: Vec<String>,
    seeds: Vec<String>,
    /// The subdirectory with the node's Raft data, if it is not the default one. Because the name
    /// is stored here, replacing `node.json` atomically switches the node to other data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replica: Option<String>,
}

#[derive(Deserialize)]
struct FormatHeader {
    format: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Validates the replica directory's name, which must be a single path component.
fn replica_name(name: Option<String>) -> Option<String> {
    let name = name.unwrap_or_else(|| REPLICA.into());
    (name.starts_with(REPLICA) && !name.contains(['/', '\0'])).then_some(name)
}

impl LocalMembership {
    /// Returns whether `identity`, the public identity key in the current HSM, is the key that this
    /// node was admitted with. If `node.json` does not record that key, returns `true` and leaves
    /// the check to the peers.
    pub(crate) fn matches_identity(&self, identity: &[u8]) -> bool {
        let own = self.seeds.iter().find(|seed| seed.node == self.node);
        own.and_then(|own| trust::decode::<MemberStatement>(&own.statement).ok())
            .is_none_or(|statement| statement.identity == identity)
    }

    /// Reads `node.json`. Returns `None` if the node has not joined or bootstrapped a cluster.
    pub(super) fn read(dir: &Path, name: &str) -> Result<Option<Self>, DataDirError> {
        let path = dir.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(DataDirError::Io { path, source }),
        };
        // Check the format version first, because a newer format may have other fields.
        if let Ok(FormatHeader { format }) = serde_json::from_slice(&text)
            && format > FORMAT
        {
            let reason = format!("it has format {format}, this program reads format {FORMAT}");
            return Err(DataDirError::Unreadable { path, reason });
        }
        let document: NodeFile = serde_json::from_slice(&text).map_err(|reason| {
            DataDirError::Unreadable { path: path.clone(), reason: reason.to_string() }
        })?;
        if document.name != name {
            let expected = name.to_owned();
            return Err(DataDirError::Foreign { path, found: document.name, expected });
        }
        match Self::from_document(document) {
            Some(local) => Ok(Some(local)),
            None => {
                let reason = format!("it is not of format {FORMAT}, or a field is malformed");
                Err(DataDirError::Unreadable { path, reason })
            }
        }
    }

    /// Durably writes `node.json`, which makes the node a member.
    pub(super) fn write(&self, dir: &Path) -> Result<(), DataDirError> {
        let path = dir.join(FILE);
        let text = serde_json::to_vec_pretty(&self.to_document())
            .expect("the node file always serializes");
        let write = || {
            let temp_path = dir.join("node.json.tmp");
            let mut file = OpenOptions::new()
                .create(true)
                .truncate(true)
                .write(true)
                .mode(0o600)
                .open(&temp_path)?;
            file.write_all(&text)?;
            file.sync_all()?;
            fs::rename(&temp_path, &path)?;
            File::open(dir)?.sync_all()
        };
        write().map_err(|source| DataDirError::Io { path: path.clone(), source })
    }

    fn to_document(&self) -> NodeFile {
        let TrustRoot { lineage, operators, number, vouched } = &self.pinned;
        NodeFile {
            format: FORMAT,
            node_id: self.node.0,
            name: self.name.clone(),
            cluster_id: self.cluster.to_string(),
            lineage_id: lineage.to_string(),
            operators: operators.keys.iter().map(|key| STANDARD.encode(key)).collect(),
            threshold: operators.threshold,
            operators_number: *number,
            vouched: vouched.iter().map(|vouched| STANDARD.encode(vouched)).collect(),
            seeds: self.seeds.iter().map(|seed| STANDARD.encode(trust::encode(seed))).collect(),
            replica: (self.replica != REPLICA).then(|| self.replica.clone()),
        }
    }

    fn from_document(document: NodeFile) -> Option<Self> {
        if document.format != FORMAT {
            return None;
        }
        let bytes = |text: &String| STANDARD.decode(text).ok()?.try_into().ok();
        let keys: Option<Vec<[u8; 32]>> = document.operators.iter().map(bytes).collect();
        let vouched: Option<BTreeSet<[u8; 32]>> = document.vouched.iter().map(bytes).collect();
        let seeds: Option<Vec<Member>> = document
            .seeds
            .iter()
            .map(|seed| trust::decode(&STANDARD.decode(seed).ok()?).ok())
            .collect();
        Some(Self {
            node: NodeId(document.node_id),
            name: document.name,
            cluster: ClusterId::parse(&document.cluster_id)?,
            pinned: TrustRoot {
                lineage: Lineage::parse(&document.lineage_id)?,
                operators: Operators { keys: keys?, threshold: document.threshold },
                number: document.operators_number,
                vouched: vouched?,
            },
            seeds: seeds?,
            replica: replica_name(document.replica)?,
        })
    }
}
