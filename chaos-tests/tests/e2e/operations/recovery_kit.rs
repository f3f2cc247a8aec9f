//! Tests creating, verifying and removing a recovery kit (key shares that can decrypt the KEK) with
//! the CLI and a PKCS#11 HSM.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::output_text;

use crate::e2e::support::figure;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_kit_is_created_verified_and_removed() {
    let cluster =
        DevCluster::start(&ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::default() }).await;
    let out = cluster.folder().join("kit");
    let out_dir = text(&out);
    let operator = text(&cluster.operator_key);
    let make = ["recovery-kit", "create", "--shares", "3", "--threshold", "2", "--out", &out_dir];
    let created = cluster.run_cli(&[&make[..], &["--operator-key", &operator]].concat()).await;
    assert!(created.status.success(), "{}", output_text(&created));

    let mut files: Vec<_> = fs::read_dir(&out).expect("the read succeeds").flatten().collect();
    files.sort_by_key(fs::DirEntry::file_name);
    assert_eq!(files.len(), 3);
    for file in &files {
        let mode = file.metadata().expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file:?}");
    }
    let shares: Vec<String> = files.iter().map(|file| text(&file.path())).collect();
    let drill = |shares: &[&String]| {
        let mut arguments = vec!["recovery-kit".to_owned(), "drill".to_owned()];
        for share in shares {
            arguments.extend(["--share".to_owned(), (*share).clone()]);
        }
        arguments
    };
    for (chosen, works) in [
        (drill(&[&shares[0]]), false),
        (drill(&[&shares[0], &shares[0]]), false),
        (drill(&[&shares[0], &shares[2]]), true),
        (drill(&[&shares[1], &shares[2]]), true),
    ] {
        let arguments: Vec<&str> = chosen.iter().map(String::as_str).collect();
        let drilled = cluster.run_cli(&arguments).await;
        assert_eq!(drilled.status.success(), works, "{arguments:?}: {}", output_text(&drilled));
    }
    let status = cluster.status().await;
    assert!(status.recovery_kits.iter().all(|kit| kit.escrowed), "{status:?}");

    let kit = &status.recovery_kits[0].id;
    let dropped = cluster.run_cli(&["recovery-kit", "drop", kit, "--yes"]).await;
    assert!(dropped.status.success(), "{}", output_text(&dropped));
    let arguments = drill(&[&shares[0], &shares[1]]);
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let drilled = cluster.run_cli(&arguments).await;
    assert!(
        output_text(&drilled).contains("is not registered with this cluster"),
        "{}",
        output_text(&drilled)
    );
    figure("drills", 5);
}

fn text(path: &std::path::Path) -> String {
    path.display().to_string()
}
