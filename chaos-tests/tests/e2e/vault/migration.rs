//! Migrates backups that the test writes itself. `test_migration.py` uses a real Vault.

use std::fs;
use std::sync::LazyLock;

use chaos_tests::dev_cluster::DevCluster;
use serde_json::{Value, json};
use wire::{Bytes64, Minting, Time};

use super::{DATA, VaultCaller};
use crate::e2e::approvals::{Team, approve};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, one_node, text};

/// When Vault created each version, in Unix time: within its rotation period, but not just now.
static CREATED_AT: LazyLock<u64> = LazyLock::new(|| Time::now().0 / 1_000 - 600);

/// A backup of a convergent key whose versions before `first` are trimmed. `salt` changes the material.
fn backup(first: u8, latest: u8, salt: u8) -> String {
    let entry = |version: u8| json!({"key": Bytes64(vec![version ^ salt; 32]), "hmac_key": Bytes64(vec![version; 32]), "convergent_version": 3, "creation_time": *CREATED_AT});
    let policy = json!({
        "name": "k", "type": 0, "derived": true, "kdf": 1, "convergent_encryption": true, "latest_version": latest,
        "keys": {latest.to_string(): entry(latest)}, "archive_min_version": first, "min_available_version": first,
        "min_decryption_version": first, "auto_rotate_period": 3_600_000_000_000_u64, "deletion_allowed": true,
    });
    let archive: Vec<_> = (first..=latest).map(entry).collect();
    Bytes64(json!({"policy": policy, "archived_keys": {"keys": archive}}).to_string().into())
        .to_string()
}

fn migrate(cluster: &DevCluster, content: impl AsRef<[u8]>, options: &str, code: i32) -> String {
    fs::write(cluster.folder().join("k.backup"), content).unwrap();
    run_cli(cluster, &format!("migrate vault --backup k.backup{options}"), code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeat_adds_missing_versions_and_rejects_other_material() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let vault = VaultCaller::root(&cluster, 0);
    migrate(&cluster, backup(2, 3, 0), " --dry-run", 0);
    root.call("GET /v1/keys/k").await.assert_code("not_found");
    let field = backup(2, 3, 0);
    let utf16: Vec<u8> =
        format!("\u{feff}{field}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let table = format!("Key       Value\n---       -----\nbackup    {field}\n");
    for form in [utf16, table.into(), json!({"data": {"backup": field}}).to_string().into()] {
        migrate(&cluster, form, "", 0);
    }
    assert!(migrate(&cluster, "backup", "", 1).contains("transit/backup/NAME"));
    assert!(migrate(&cluster, backup(2, 4, 9), "", 2).contains("version 2 has other material"));
    assert!(migrate(&cluster, backup(2, 3, 0), " --export plaintext", 2).contains("`export` none"));
    assert!(vault.outcome("PUT transit/keys/k/rotate", json!({})).await.contains("--finish"));

    // More versions than one request carries.
    migrate(&cluster, backup(2, 230, 0), "", 0);
    assert!(
        migrate(&cluster, backup(2, 3, 0), " --finish", 2).contains("version 230 was migrated")
    );
    migrate(&cluster, backup(2, 230, 0), " --finish", 0);
    let key = root.call("GET /v1/keys/k").await.ok();
    assert_eq!(key["migration"], json!({"last_version": 230, "finished": true}));
    assert_eq!(
        (text(&key["export"]), text(&key["rotation"]["period"]), &key["primary_version"]),
        ("none", "1h", &json!(230))
    );
    assert_eq!(
        root.call("GET /v1/keys/k/versions").await.ok()["versions"][0]["state"],
        "destroyed"
    );
    assert!(migrate(&cluster, backup(2, 231, 0), "", 2).contains("was finished at version 230"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeat_follows_trimming_and_keeps_stricter_settings() {
    let cluster = one_node(Minting::Open).await;
    let vault = VaultCaller::root(&cluster, 0);
    // A program that moved too early has created a key of the same name.
    vault.ok("PUT transit/encrypt/k", json!({"plaintext": DATA})).await;
    assert!(migrate(&cluster, backup(1, 3, 0), "", 2).contains("did not come from Vault"));
    vault.ok("PUT transit/keys/k/config", json!({"deletion_allowed": true})).await;
    vault.ok("DELETE transit/keys/k", Value::Null).await;
    migrate(&cluster, backup(1, 3, 0), "", 0);

    let stricter = json!({"min_decryption_version": 3, "deletion_allowed": false});
    vault.ok("PUT transit/keys/k/config", stricter).await;
    migrate(&cluster, backup(2, 3, 0), " --finish", 0);
    let native = cluster.client().key("k").await.unwrap();
    assert!(native.deletion_protection);
    assert_eq!(native.rotation.unwrap().next_at, Time((*CREATED_AT + 3_600) * 1_000));
    let key = &vault.ok("GET transit/keys/k", Value::Null).await["data"];
    assert_eq!([&key["min_available_version"], &key["min_decryption_version"]], [2, 3]);
    let lowered = vault.outcome("PUT transit/keys/k/config", json!({"min_decryption_version": 1}));
    assert!(lowered.await.starts_with("400"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_and_an_import_are_executed_from_their_saved_requests() {
    let team = Team::start(1).await;
    let folder = team.cluster.folder();
    run_cli(&team.cluster, "approval-rule put imports --operation import_key --approvals 1", 0);
    fs::write(folder.join("k.backup"), backup(2, 130, 0)).unwrap();
    fs::write(folder.join("trimmed.backup"), backup(3, 130, 0)).unwrap();
    fs::write(folder.join("aes.key"), [0xa7; 32]).unwrap();
    for (command, has_more_versions) in [
        ("key import aes aes.key --algorithm aes-256-gcm", false),
        ("migrate vault --backup k.backup", true),
        ("migrate vault --backup k.backup", false),
        ("migrate vault --backup trimmed.backup --finish", true),
        ("migrate vault --backup trimmed.backup --finish", false),
    ] {
        let printed = run_cli(&team.cluster, command, 2);
        assert_eq!(printed.contains("the later versions"), has_more_versions, "{printed}");
        let execute = printed.split("`strongroom ").nth(2).unwrap().split('`').next().unwrap();
        let ["approval", "execute", id, "--secrets", file] =
            execute.split(' ').collect::<Vec<_>>()[..]
        else {
            panic!("{printed}");
        };
        let saved: Value = serde_json::from_slice(&fs::read(folder.join(file)).unwrap()).unwrap();
        let sealed = saved.get("sealed").unwrap_or(&saved["versions"][9]["sealed"]);
        let pending = team.bob.call(&format!("GET /v1/approvals/{id}")).await.ok();
        assert!(!pending.to_string().contains(text(sealed)), "{pending}");
        approve(&team.bob, &pending).await.ok();
        run_cli(&team.cluster, &format!("approval execute {id}"), 2);
        run_cli(&team.cluster, execute, 0);
    }
    assert_eq!(team.ann.call("GET /v1/keys/aes").await.ok()["state"], "enabled");
    let key = team.ann.call("GET /v1/keys/k").await.ok();
    assert_eq!(key["migration"], json!({"last_version": 130, "finished": true}));
    let versions = team.ann.call("GET /v1/keys/k/versions").await.ok();
    assert_eq!(versions["versions"][1]["state"], "destruction_scheduled");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_may_have_several_backups() {
    let cluster = one_node(Minting::Open).await;
    let backup_of = |name: &str| {
        let json = String::from_utf8(Bytes64::parse(&backup(1, 1, 0)).unwrap().0).unwrap();
        let mut backup: Value = serde_json::from_str(&json).unwrap();
        backup["policy"]["name"] = name.into();
        let policy = &backup["policy"];
        let archive = &backup["archived_keys"];
        Bytes64(format!(r#"{{"policy":{policy},"archived_keys":{archive}}}"#).into()).to_string()
    };
    let forms: [fn(String) -> String; 3] = [
        |field| field,
        |field| format!("Key       Value\r\n---       -----\r\nbackup    {field}\r\n"),
        |field| format!("{:#}\n", json!({"data": {"backup": field}})),
    ];
    for (number, form) in forms.into_iter().enumerate() {
        let names = [format!("a{number}"), "_b".to_owned()];
        let file = names.map(|name| form(backup_of(&name))).concat();
        migrate(&cluster, file, &format!(" --rename _b=b{number}"), 0);
    }
    assert_eq!(run_cli(&cluster, "key list -o name", 0), "a0\na1\na2\nb0\nb1\nb2\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migrated_versions_keep_their_format_through_rewrapping_and_backups() {
    let (cluster, other) = tokio::join!(one_node(Minting::Open), one_node(Minting::Open));
    let root = TestCaller::root(&cluster);
    let vault = VaultCaller::root(&cluster, 0);
    migrate(&cluster, backup(1, 2, 0), " --export sealed --finish", 0);
    let input = json!({"plaintext": DATA, "input": DATA, "context": DATA, "key_version": 2});
    let outputs = async |vault: &VaultCaller| {
        let ciphertext =
            vault.ok("PUT transit/encrypt/k", input.clone()).await["data"]["ciphertext"].clone();
        [ciphertext, vault.ok("PUT transit/hmac/k", input.clone()).await["data"]["hmac"].clone()]
    };
    let before = outputs(&vault).await;
    // Computed with Python's `cryptography` by Vault's rules.
    assert_eq!(
        before,
        [
            json!("vault:v2:ri+7UlqS5e26Swqrbh3Bm2V+qxy5tQGkZTyVQOsCKgg="),
            json!("vault:v2:dbffOqfOgoCv9+CeluMGXPA7J3n3+YeNJisatA5gJ9k=")
        ]
    );
    let with_aad = json!({"plaintext": DATA, "context": DATA, "associated_data": DATA});
    assert!(
        vault
            .outcome("PUT transit/encrypt/k", with_aad.clone())
            .await
            .starts_with("400 a convergent version")
    );

    let native = root
        .send("POST /v1/keys/k/encrypt", json!({"plaintext": DATA, "context": DATA}))
        .await
        .ok();
    for (path, ciphertext) in
        [("/v1/decrypt", &native["ciphertext"]), ("/v1/keys/k/decrypt", &before[0])]
    {
        let decrypted = root
            .send(&format!("POST {path}"), json!({"ciphertext": ciphertext, "context": DATA}))
            .await;
        assert_eq!(decrypted.ok()["plaintext"], DATA);
    }
    fs::write(cluster.folder().join("value"), format!("{}\r\n", text(&before[0]))).unwrap();
    assert_eq!(run_cli(&cluster, "decrypt --key k --context data value", 0), "data");
    vault.ok("PUT transit/keys/k/rotate", json!({})).await;
    vault.ok("PUT transit/encrypt/k", with_aad).await;
    let rewrapped =
        vault.ok("PUT transit/rewrap/k", json!({"ciphertext": before[0], "context": DATA})).await;
    let bytes: Bytes64 = serde_json::from_value(json!(
        text(&rewrapped["data"]["ciphertext"]).strip_prefix("vault:v3:")
    ))
    .unwrap();
    assert_eq!(bytes.0[..2], [1, 7], "the format and the suite");

    cluster.permit_export(&cluster.token).await;
    let recipient = TestCaller::root(&other).call("GET /v1/backup-recipient").await.ok();
    let saved: Value = root.send("POST /v1/keys/k/backup", recipient).await.ok();
    TestCaller::root(&other).send("POST /v1/keys/restore", saved).await.ok();
    assert_eq!(outputs(&VaultCaller::root(&other, 0)).await, before);
}
