//! Test helpers: argument parsing, and the status of a three-node cluster in which `kms-3` has id
//! 2.

use serde_json::json;
use wire::ClusterStatus;

pub(crate) fn cluster() -> ClusterStatus {
    let node = |id: u64, name: &str, zone: &str| {
        json!({
            "id": id, "name": name, "address": format!("https://{name}:8443"), "zone": zone,
            "role": if id == 1 { "leader" } else { "follower" }, "phase": "serving",
            "hsm": {"kind": "embedded", "state": "healthy", "profile": "strict"},
            "applied_index": 40, "lag": 0, "storage": {"state": "ok", "free_bytes": 1 << 30},
            "last_contact": "2026-07-01T00:00:00.000Z", "format_max": 3,
            "recovery": {"path": "created"},
        })
    };
    let cluster = json!({
        "cluster_id": "00".repeat(16), "lineage_id": "11".repeat(16), "leader": 1, "term": 2,
        "commit_index": 40, "format": 3,
        "kek": {
            "epoch": 1, "state": "active", "copies": 3, "sites": 3, "rewrapped": 5, "total": 5,
            "wraps": 5, "made_at": "2026-07-01T00:00:00.000Z",
        },
        "nodes": [node(1, "kms-1", "a"), node(2, "kms-3", "b"), node(3, "kms-2", "c")],
        "survives": {"nodes": 1, "zones": 1},
    });
    serde_json::from_value(cluster).expect("the fixture is a valid cluster status")
}

/// Parses space-separated command-line arguments into `T`.
pub(crate) fn parse_args<T: clap::Args>(args: &str) -> T {
    let command = T::augment_args(clap::Command::new("typed").no_binary_name(true));
    let matches = command.try_get_matches_from(args.split(' ')).expect("the arguments are valid");
    T::from_arg_matches(&matches).expect("the matches come from this type's parser")
}
