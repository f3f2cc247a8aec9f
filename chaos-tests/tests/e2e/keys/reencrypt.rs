//! Tests bulk re-encryption of files and JSON Lines records after a key rotation.

use std::fs;
use std::path::Path;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::{Value, json};
use wire::{Bytes64, Decrypt, Encrypt};

/// Enough rows to need more than one batch request.
const ROWS: u32 = 1_200;

/// Runs a `strongroom` command in `folder`, checks its exit code and parses its JSON output.
async fn run_cli(cluster: &DevCluster, folder: &Path, args: &str, code: i32) -> Value {
    let args: Vec<_> = args.split(' ').chain(["-o", "json"]).collect();
    let output = run(cluster.cli_command(&args).current_dir(folder)).await;
    assert_eq!(output.status.code(), Some(code), "{args:?}: {}", output_text(&output));
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reencrypt_leaves_nothing_under_a_compromised_version() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let cli = async |args: &str, code| run_cli(&cluster, folder, args, code).await;
    let plain: Vec<u8> = (0..=250).cycle().take(200_000).collect();
    fs::write(folder.join("plain"), &plain).expect("written");
    fs::create_dir(folder.join("store")).expect("created");
    cli("key create orders", 0).await;
    cli("encrypt -k orders plain --out store/sealed", 0).await;
    let rows = folder.join("store/rows.jsonl");
    fs::write(&rows, encrypted_rows(&cluster).await).expect("written");
    let data_key = cli("data-key -k orders", 0).await;
    let ciphertext = data_key["ciphertext"].as_str().expect("text");
    fs::write(folder.join("list"), format!("{ciphertext}\nvault:v1:{ciphertext}\n"))
        .expect("written");
    assert_eq!(cli("reencrypt -k orders --dry-run list", 0).await["current"], 2);
    cli("key rotate orders", 0).await;
    assert_eq!(cli("reencrypt -k orders --dry-run list", 0).await["left"][0]["ciphertexts"], 2);
    cli("key create other", 0).await;
    cli("reencrypt -k other --dry-run list", 2).await;
    cli("key compromise orders --version 1 --reason leaked", 0).await;

    let command = "reencrypt store --pointer /card --aad-pointer /id";
    let all = json!([{"key": "orders", "version": 1, "ciphertexts": ROWS + 1}]);
    assert_eq!(cli(&format!("{command} --dry-run"), 0).await["left"], all);
    assert_eq!(cli(command, 2).await["left"], all, "--accept-compromised must be required");
    let done = cli(&format!("{command} --accept-compromised"), 0).await;
    assert_eq!((&done["reencrypted"], &done["left"]), (&json!(ROWS + 1), &json!([])));
    let again = cli(command, 0).await;
    assert_eq!((&again["current"], &again["rewritten_files"]), (&json!(ROWS + 1), &json!(0)));

    cli("decrypt store/sealed --out back", 0).await;
    assert!(fs::read(folder.join("back")).expect("the file exists") == plain);
    let rows = fs::read_to_string(rows).expect("the file exists");
    let last = rows.split("\r\n").nth(ROWS as usize - 1).expect("the line ends are kept");
    let last: Value = serde_json::from_str(last).expect("JSON");
    let item = Decrypt {
        ciphertext: Bytes64::parse(last["card"].as_str().expect("text")).expect("base64"),
        aad: ROWS.to_string().into_bytes().into(),
        ..Decrypt::default()
    };
    let decrypted = cluster.client().decrypt("orders", &item).await.expect("decryption succeeds");
    assert_eq!((decrypted.version, rows.starts_with('\u{feff}')), (2, true));
    decrypted.plaintext.expose(|card| assert_eq!(card, ROWS.to_be_bytes()));
}

/// Returns JSON Lines rows with a byte order mark and CRLF line endings, as written on Windows.
/// Each ciphertext's AAD is its row id.
async fn encrypted_rows(cluster: &DevCluster) -> String {
    let item = |id: &u32| Encrypt {
        plaintext: id.to_be_bytes().to_vec().into(),
        aad: id.to_string().into_bytes().into(),
        ..Encrypt::default()
    };
    let mut rows = String::from("\u{feff}");
    for ids in (1..=ROWS).collect::<Vec<_>>().chunks(wire::BATCH_MAX) {
        let batch = ids.iter().map(item).collect();
        let encrypted = cluster.client().encrypt_batch("orders", batch).await.expect("a response");
        for (id, encrypted) in ids.iter().zip(encrypted) {
            let row = json!({"id": id, "card": encrypted.expect("encrypted").ciphertext});
            rows.extend([row.to_string(), "\r\n".to_owned()]);
        }
    }
    rows
}
