//! `node.json` records which cluster and node a data directory belongs to. It is written last when
//! a replica is created, so a directory without it holds no replica.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::error::OpenError;
use crate::storage::files::write_durably;

/// The contents of `node.json`, which never change. Unknown fields are rejected, as in every stored
/// format.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplicaIdentity {
    format: u32,
    cluster: String,
    lineage: String,
    node: u64,
}

impl ReplicaIdentity {
    pub(crate) fn from_config(config: &Config) -> Self {
        Self {
            format: 1,
            cluster: config.cluster.to_string(),
            lineage: config.lineage.to_string(),
            node: config.node.0,
        }
    }

    pub(crate) fn write(&self, config: &Config) -> Result<(), OpenError> {
        let path = config.dir.join("node.json");
        let text = serde_json::to_vec_pretty(self).expect("the value serializes");
        write_durably(&*config.files, &path, &text).map_err(OpenError::io(path))
    }

    pub(super) fn check(&self, dir: &Path, stored: &[u8]) -> Result<(), OpenError> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        // Check the version before parsing the rest, because a newer format may have different
        // fields.
        if let Ok(Versioned { format }) = serde_json::from_slice(stored)
            && format > self.format
        {
            let file = dir.join("node.json");
            let supported = self.format;
            return Err(OpenError::NewerFile { file, found: format, supported });
        }
        let wrong_replica = |description: String| OpenError::WrongReplica {
            dir: dir.to_path_buf(),
            detail: description,
        };
        let stored: Self = serde_json::from_slice(stored)
            .map_err(|error| wrong_replica(format!("cannot parse node.json: {error}")))?;
        if stored != *self {
            return Err(wrong_replica(format!("found {stored:?}, expected {self:?}")));
        }
        Ok(())
    }
}
