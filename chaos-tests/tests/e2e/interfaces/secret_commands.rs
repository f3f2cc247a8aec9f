//! Tests the CLI's `reencrypt`, `data-key` and `token` commands against a real cluster.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::Value;
use wire::{CreateKey, CreateToken, Decrypt, Encrypt, Span, TokenRole};

/// Runs a `strongroom` command that must succeed, and parses its JSON output.
async fn run_json(cluster: &DevCluster, arguments: &[&str]) -> Value {
    let output = cluster.run_cli(&[&["-o", "json"], arguments].concat()).await;
    assert!(output.status.success(), "{arguments:?}: {}", output_text(&output));
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ciphertexts_of_the_api_move_to_new_versions_and_keys() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    for name in ["old", "new"] {
        let key = CreateKey { name: name.into(), ..CreateKey::default() };
        client.create_key(&key).await.expect("created");
    }
    let mut lines = String::from("\u{feff}# of the table\r\n\r\n");
    for number in 0..3_u8 {
        let item = Encrypt {
            plaintext: vec![number].into(),
            aad: b"row".to_vec().into(),
            ..Encrypt::default()
        };
        let created = client.encrypt("old", &item).await.expect("encrypted");
        lines.extend([created.ciphertext.to_string(), " \r\n".to_owned()]);
    }
    client.rotate_key("old").await.expect("rotated");
    let file = cluster.folder().join("ciphertexts");
    std::fs::write(&file, &lines).expect("written");
    let file = file.to_str().expect("a path of the test");

    let base = ["reencrypt", "--key", "old", "--aad", "row"];
    let moved = run_json(&cluster, &[&base[..], &[file]].concat()).await;
    assert_eq!(moved["results"].as_array().map(Vec::len), Some(3));
    assert!(moved["results"].as_array().into_iter().flatten().all(|one| one["version"] == 2));

    let options = ["--to-key", "new", "--to-aad", "", file];
    let output = cluster.run_cli(&[&base[..], &options].concat()).await;
    let printed = String::from_utf8(output.stdout).expect("text");
    for (number, line) in (0_u8..).zip(printed.lines()) {
        let ciphertext = wire::Bytes64::parse(line).expect("base64");
        let item = Decrypt { ciphertext, aad: Vec::new().into(), ..Decrypt::default() };
        let decrypted = client.decrypt("new", &item).await.expect("decrypted").plaintext;
        decrypted.expose(|plaintext| assert_eq!(plaintext, [number]));
    }
    assert_eq!(printed.lines().count(), 3);

    // If a ciphertext fails to decrypt, stdout stays empty and the error names the input line.
    let other = cluster.run_cli(&["reencrypt", "--key", "old", "--aad", "other", file]).await;
    assert_eq!((other.status.code(), other.stdout.len()), (Some(2), 0), "{}", output_text(&other));
    assert!(output_text(&other).contains("line 3, 4, 5"), "{}", output_text(&other));

    let created =
        run_json(&cluster, &["data-key", "--key", "new", "--bits", "128", "--aad", "x"]).await;
    let bytes = |field: &str| {
        wire::Bytes64::parse(created[field].as_str().expect("text")).expect("base64").0
    };
    let item = Decrypt {
        ciphertext: bytes("ciphertext").into(),
        aad: b"x".to_vec().into(),
        ..Decrypt::default()
    };
    let decrypted = client.decrypt("new", &item).await.expect("decrypted").plaintext;
    decrypted.expose(|plaintext| assert_eq!(plaintext, bytes("plaintext")));
    assert_eq!(bytes("plaintext").len(), 16);
    let wrapped = run_json(&cluster, &["data-key", "--key", "new", "--wrapped-only"]).await;
    assert!(wrapped["ciphertext"].is_string() && wrapped["plaintext"].is_null());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_revoked_by_name_and_by_themselves() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let cli_output = async |arguments: &[&str]| output_text(&cluster.run_cli(arguments).await);

    let endless = cli_output(&["token", "create", "ci"]).await;
    assert!(endless.contains("--no-expiry") && endless.contains("--no-role"), "{endless}");
    let meant = cli_output(&["token", "create", "ci", "--no-expiry", "--no-role"]).await;
    assert!(!meant.contains("warning"), "{meant}");
    let listed = cli_output(&["token", "list"]).await;
    assert!(listed.contains("the bootstrap token has every role"), "{listed}");
    assert!(listed.contains("these tokens never expire: \"ci\", \"ci\""), "{listed}");

    let both = cluster.run_cli(&["token", "revoke", "ci"]).await;
    assert_eq!(both.status.code(), Some(1), "two have this name: {}", output_text(&both));
    let id = output_text(&both)
        .lines()
        .find_map(|line| Some(line.trim().split_once(" of ")?.0.to_owned()));
    cli_output(&["token", "revoke", &id.expect("both are listed")]).await;
    assert!(cli_output(&["token", "revoke", "ci"]).await.contains("revoked"));
    let unknown = cluster.run_cli(&["token", "revoke", "ci"]).await;
    assert_eq!(unknown.status.code(), Some(2), "{}", output_text(&unknown));

    // Even an unprivileged token can revoke itself, but it cannot revoke another token.
    let client = cluster.client();
    let ttl = Some(Span::from_hours(1));
    for roles in [vec![], vec![TokenRole::User]] {
        let new = CreateToken { name: "leaving".into(), ttl, roles, ..CreateToken::default() };
        let created = client.create_token(&new).await.expect("created");
        let other = client.create_token(&new).await.expect("created");
        let mut leave = cluster.cli_command(&["token", "revoke", "--self"]);
        let bearer = format!("Bearer {}", created.token);
        let own = client.with_header("Authorization", &bearer).expect("a header");
        let rejected =
            own.revoke_token(&other.id).await.expect_err("the token is not the caller's");
        assert_eq!(rejected.code(), Some(wire::Code::Forbidden));
        let left = run(leave.env("STRONGROOM_TOKEN", &created.token)).await;
        assert!(left.status.success(), "{}", output_text(&left));
        let gone = own.revoke_token(&created.id).await.expect_err("it is revoked");
        assert_eq!(gone.code(), Some(wire::Code::Unauthenticated));
    }

    let last = cli_output(&["token", "revoke", "bootstrap"]).await;
    assert!(last.contains("the last token that can make others"), "{last}");
    assert!(last.contains("revoked"), "a script is not asked: {last}");
}
