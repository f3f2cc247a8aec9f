//! The commands of docs/using/signing.md work as they are written, OpenSSL's included.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run_within};
use chaos_tests::tours::address;
use tokio::process::Command;

const MANUAL: &str = include_str!("../../../../../docs/using/signing.md");

/// Runs a script that must succeed, and returns its stdout and stderr.
async fn shell(cluster: &DevCluster, script: &str) -> String {
    let script = format!("strongroom() {{ \"$PROGRAM\" \"$@\"; }}\n{script}");
    let mut command = Command::new("sh");
    command.args(["-ec", &script]).current_dir(cluster.folder()).env("PROGRAM", binary());
    command.env("STRONGROOM_ADDR", address(cluster)).env("STRONGROOM_CACERT", &cluster.ca);
    let output =
        run_within(Duration::from_mins(2), command.env("STRONGROOM_TOKEN", &cluster.token)).await;
    assert!(output.status.success(), "{script}\n{}", output_text(&output));
    output_text(&output)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manual_works_and_likely_mistakes_get_a_warning() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let blocks = MANUAL.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    // Skip lines that call the shell function `api`, which a different manual page defines.
    let lines: Vec<_> =
        blocks.flat_map(str::lines).filter(|line| !line.starts_with("api ")).collect();
    let output = shell(&cluster, &lines.join("\n")).await;
    assert_eq!(output.matches("Verified").count(), 4, "{output}");
    assert!(!output.contains("warning"), "{output}");

    for (script, expected) in [
        ("strongroom sign -k tokens notes.txt > table; grep -q ^signature table", "`--out -`"),
        ("strongroom mac -k webhooks notes.txt > table", "`--out -`"),
        ("strongroom sign -k tokens --version 1 notes.txt -o yaml", "version: 1"),
        ("strongroom key create coins --algorithm ecdsa-secp256k1 --label jwks=true", "go-jose"),
        ("strongroom key schedule-destruction coins", "destruction_scheduled"),
    ] {
        let output = shell(&cluster, script).await;
        assert!(output.contains(expected), "{script}: {output}");
    }
}
