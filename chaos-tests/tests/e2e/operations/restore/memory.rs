//! Tests that `strongroom restore` erases the recovery kit's private key and the KEK from its
//! memory. The test needs root, because the command makes its memory unreadable to other users.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::NodeFiles;
use chaos_tests::memory::{ExitTrap, search};
use crypto::SecretBytes;
use crypto::kek_wrap::PrivateKey;

use super::side_effects::new_recipient;
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::until;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_erases_the_kit_and_the_kek_from_memory() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let key = cluster.operator_key.display();
    let create =
        format!("recovery-kit create --threshold 1 --shares 1 --out kit --operator-key {key}");
    run_cli(&cluster, &create, 0);
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    let share = fs::read_dir(cluster.folder().join("kit")).unwrap().next().unwrap().unwrap().path();

    // In the PKCS#8 form of an RSA-3072 key, these ranges lie in the private exponent and the first
    // prime. AWS-LC stores the same numbers with their bytes reversed.
    let pkcs8 = private_key(&share);
    let mut patterns: Vec<Vec<u8>> = Vec::new();
    for part in [&pkcs8[600..632], &pkcs8[900..932]] {
        patterns.push(part.to_vec());
        patterns.push(part.iter().rev().copied().collect());
    }
    let kit_patterns = patterns.len();
    let kit = PrivateKey::from_pkcs8(SecretBytes::from_zeroizing(pkcs8.into())).unwrap();
    let registered = cluster.client().recovery_kits().await.unwrap();
    let escrows = registered.iter().flat_map(|listed| &listed.escrow);
    let keks = escrows.filter_map(|escrow| kit.open(&escrow.share.0).ok());
    patterns.extend(keks.map(|kek| kek.expose(<[u8]>::to_vec)));
    assert!(patterns.len() > kit_patterns, "the kit opens no KEK");

    // The command combines the shares, and then waits for the HSM's PIN on standard input.
    let node = NodeFiles::create(&cluster.folder().join("restored"), "restored", Hsm::Embedded);
    let pin_file = cluster.folder().join("restored/pin");
    let pin = fs::read(&pin_file).unwrap();
    fs::remove_file(&pin_file).unwrap();
    std::os::unix::fs::symlink("/dev/stdin", &pin_file).unwrap();
    let mut command = Command::new(binary());
    command.arg("restore").arg("--config").arg(&node.config).arg("--kit-share").arg(&share);
    command.args(["--from", "backup", "--identity", "identity"]);
    command.arg("--operator-key").arg(&cluster.operator_key);
    command.current_dir(cluster.folder()).stdin(Stdio::piped()).stdout(Stdio::null());
    let mut restore = command.spawn().unwrap();
    let process_id = restore.id();
    // Positive control: the search must find each part of the kit's key while it is in use.
    until("the kit's key is in memory", Duration::from_mins(1), || {
        let hits = search(process_id, &patterns).expect("root can read the memory");
        (0..kit_patterns).all(|pattern| hits.iter().any(|hit| hit.pattern == pattern))
    })
    .await;

    let folder = tempfile::tempdir().unwrap();
    let mut end = ExitTrap::watch(process_id, folder.path());
    restore.stdin.take().unwrap().write_all(&pin).unwrap();
    tokio::task::block_in_place(|| end.wait());
    let canary = patterns.len();
    patterns.push(node.config.to_string_lossy().into_owned().into_bytes());
    let hits = search(process_id, &patterns).expect("root can read the memory");
    end.release();
    assert!(restore.wait().unwrap().success(), "the restore failed");
    let (canaries, secrets): (Vec<_>, Vec<_>) = hits.iter().partition(|hit| hit.pattern == canary);
    assert!(!canaries.is_empty(), "the search missed the canary");
    assert!(secrets.is_empty(), "secrets are left (KEKs from pattern {kit_patterns}): {secrets:?}");
}

/// Returns the private key, as PKCS#8, of a kit that has only this share. The share's `secret` is
/// then the AES key that encrypts its `key`.
fn private_key(share: &Path) -> Vec<u8> {
    let text = fs::read_to_string(share).unwrap();
    let field = |name: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        STANDARD.decode(value.trim()).unwrap()
    };
    let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &field("secret:")).unwrap());
    let sealed = field("key:");
    let nonce = Nonce::try_assume_unique_for_key(&sealed[..12]).unwrap();
    let mut pkcs8 = sealed[12..sealed.len() - 16].to_vec();
    // GCM is a stream cipher, so encrypting again decrypts, without the associated data.
    let _tag = cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut pkcs8).unwrap();
    pkcs8
}
