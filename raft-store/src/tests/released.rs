//! Replays the logs of the clusters that earlier releases left behind, and pins the resulting state.
//!
//! Nodes of an old cluster may have applied different parts of its log. They stay identical only if
//! this release applies the rest exactly as the old one did. After you archive a release, run this
//! test with `GOLDEN=write` to add its lines to `tests/golden/released.txt`.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use model_types::{ClusterId, Lineage, NodeId};

use crate::Config;
use crate::consensus::log_store::parse;
use crate::fatal::FatalSignal;
use crate::recovery::{self, OpenStorage};
use crate::state::evaluate_batch;

fn sorted_entries(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("read succeeds");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths
}

/// Applies the whole log of the replica in `dir`, and returns its last index and digest.
fn replay(dir: &Path) -> (u64, String) {
    let identity = fs::read(dir.join("node.json")).expect("read succeeds");
    let identity: serde_json::Value = serde_json::from_slice(&identity).expect("JSON");
    let text = |field: &str| identity[field].as_str().expect("a string");
    let config = Config::new(
        dir.to_path_buf(),
        NodeId(identity["node"].as_u64().expect("a number")),
        ClusterId::parse(text("cluster")).expect("a cluster id"),
        Lineage::parse(text("lineage")).expect("a lineage"),
    );
    let OpenStorage { log, store, .. } =
        recovery::open(&config, &FatalSignal::new(), &recovery::no_peers).expect("it opens");
    let tail = log.read(store.meta().index() + 1..).expect("read succeeds");
    let tail = tail.iter().map(|entry| parse(entry).expect("the entry decodes")).collect();
    let effects = evaluate_batch(&store, tail, model::FORMAT).expect("the entries apply");
    store.commit(effects.changes, effects.meta).expect("write succeeds");
    let meta = store.meta();
    store.close();
    log.close().expect("the log closes");
    (meta.index(), meta.digest.to_hex())
}

#[test]
fn archived_logs_replay_to_their_pinned_digests() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let stored = root.join("../chaos-tests/tests/released/stored");
    let files = sorted_entries(&stored).into_iter().flat_map(|release| sorted_entries(&release));
    let mut actual = String::new();
    for archive in files.filter(|file| file.extension().is_some_and(|extension| extension == "xz"))
    {
        let name = archive.strip_prefix(&stored).expect("it is in the folder").display();
        let scratch = tempfile::tempdir().expect("a folder");
        // Python has a decoder for xz, which `tar` lacks on some systems.
        let mut extract = Command::new("python3");
        extract.args(["-m", "tarfile", "--extract"]).arg(&archive).arg(scratch.path());
        assert!(extract.status().expect("Python starts").success(), "{name}");
        let cluster = sorted_entries(scratch.path()).remove(0);
        let replica = |node: &str| cluster.join(node).join("data/replica");
        let results = ["n1", "n2", "n3"].map(|node| (replay(&replica(node)), node));
        for ((index, digest), node) in &results {
            writeln!(actual, "{name} {node} {index} {digest}").expect("a string grows");
        }
        // The old release computed the stored state. Once that is removed, this release must reach
        // the same one from the snapshot and the log.
        let (longest, node) = results.into_iter().max().expect("there are three nodes");
        fs::remove_dir_all(replica(node).join("state")).expect("removal succeeds");
        assert_eq!(replay(&replica(node)), longest, "{name} {node}");
    }
    let golden = root.join("tests/golden/released.txt");
    let pinned = fs::read_to_string(&golden).unwrap_or_default();
    for line in pinned.lines() {
        assert!(actual.contains(line), "replay no longer gives: {line}\n{actual}");
    }
    if std::env::var("GOLDEN").is_ok_and(|mode| mode == "write") {
        fs::write(golden, actual).expect("write succeeds");
    } else {
        assert_eq!(actual, pinned, "an archive has no pinned digest: set GOLDEN=write");
    }
}
