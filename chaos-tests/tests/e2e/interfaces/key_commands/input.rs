//! Tests that the CLI accepts, or clearly rejects, common variations in arguments and input files.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::json;

use super::CliFixture;
use crate::e2e::support::callers::{TestCaller, text};

impl CliFixture {
    /// Runs a `strongroom` command, and asserts that it succeeds and prints `expected` on stdout or
    /// stderr.
    async fn prints(&self, args: &str, expected: &str) {
        let mut command = self.cluster.cli_command(&args.split(' ').collect::<Vec<_>>());
        let output = run(command.current_dir(&self.folder)).await;
        let printed = output_text(&output);
        assert!(output.status.success() && printed.contains(expected), "{args}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_accept_or_explain_everyday_input() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let root = TestCaller::root(&cluster);
    let fixture = CliFixture { cluster, folder: tempfile::tempdir().unwrap() };
    fixture.prints("key create orders --rotation-period 1y", "365d").await;
    api_ciphertexts_are_decrypted(&fixture, &root).await;
    audit_records_show_batches_and_are_found(&fixture, &root).await;
    a_leaked_token_is_revoked_by_its_text(&fixture, &root).await;
    a_forbid_covers_keys_and_versions(&fixture).await;

    fixture.run("backup keygen --classic --out identity", 0).await;
    fixture.run("key import age identity --new-version", 2).await;
    fixture.prints("key import age identity", "x25519").await;
    fixture.write("secret", "\u{feff}a secret of a webhook");
    fixture.run("key import hooks secret --algorithm hmac-sha256", 1).await;
    fixture.run("key import hooks secret --raw --algorithm hmac-sha256", 0).await;
    fixture.write("secret", "a secret of a webhook \n");
    fixture.prints("key import hooks secret --text --new-version", "white space").await;
}

async fn api_ciphertexts_are_decrypted(fixture: &CliFixture, root: &TestCaller) {
    fixture.run("key create inbox --algorithm rsa-2048 --purpose encrypt_decrypt", 0).await;
    for (key, command) in [("orders", "decrypt c"), ("inbox", "decrypt c --key inbox")] {
        let response = root
            .send(&format!("POST /v1/keys/{key}/encrypt"), json!({"plaintext": "NDExMQ=="}))
            .await
            .ok();
        let base64 = text(&response["ciphertext"]);
        let texts = [format!("{base64}\r\n"), format!("{base64:?}"), response.to_string()];
        for file in texts
            .map(String::into_bytes)
            .into_iter()
            .chain([wire::Bytes64::parse(base64).unwrap().0])
        {
            fixture.write("c", file);
            assert_eq!(fixture.run(command, 0).await, "4111");
        }
    }
    fixture.write("c", "plain text");
    assert!(fixture.run("decrypt c", 1).await.contains("not an encrypted file"));
}

async fn audit_records_show_batches_and_are_found(fixture: &CliFixture, root: &TestCaller) {
    let batch = json!({"batch": vec![json!({"plaintext": "AA=="}); 20]});
    let leaf = root
        .with_header("X-Request-Id", "job;=1+1;7")
        .send("POST /v1/keys/orders/encrypt", batch)
        .await
        .leaf();
    fixture.prints(&format!("audit show {leaf}"), "orders v1 (20 items)").await;
    fixture
        .prints(&format!("audit search --principal {}", root.id()), "orders v1 (20 items)")
        .await;
    fixture.prints("audit search --key ordres", "did you mean \"orders\"").await;
    fixture.prints("audit search --principal ann", "no record at all").await;
    let csv = fixture.run("audit export --csv -", 0).await;
    assert!(
        csv.starts_with("leaf,") && csv.contains("items=20") && csv.contains("job;'=1+1;7"),
        "{csv}"
    );
    assert!(fixture.run("audit export --csv - --bom", 0).await.starts_with("\u{feff}leaf,"));
    fixture.run("audit status --check", 0).await;
}

async fn a_leaked_token_is_revoked_by_its_text(fixture: &CliFixture, root: &TestCaller) {
    fixture.run("machine create job", 0).await;
    let secret = fixture.run("machine secret create job -o name", 0).await;
    fixture.run(&format!("machine secret revoke job {secret}"), 0).await;
    fixture.run("namespace create shop", 0).await;
    for namespace in ["default", "shop"] {
        let created =
            fixture.run_json(&format!("token create ci --role user --namespace {namespace}")).await;
        let token = text(&created["token"]);
        let list = format!("GET /v1/namespaces/{namespace}/keys");
        root.with_token(token).call(&list).await.ok();
        fixture
            .prints(&format!("token revoke {token}"), &format!("revoked {}", text(&created["id"])))
            .await;
        root.with_token(token).call(&list).await.assert_code("unauthenticated");
    }
}

async fn a_forbid_covers_keys_and_versions(fixture: &CliFixture) {
    let forbid = |action| format!("\nforbid(principal, action in Action::\"{action}\", resource);");
    fixture.run("key rotate orders", 0).await;
    fixture.write("p.cedar", forbid("schedule_key_destruction"));
    fixture.prints("policy put keep p.cedar", "warning: p.cedar:2:1: this forbids").await;
    fixture.prints("policy show keep", "any_destroy").await;
    fixture.write("p.cedar", forbid("any_destroy"));
    assert_eq!(fixture.run_json("policy put keep p.cedar").await.get("warnings"), None);
    for command in ["key destroy orders --yes", "key destroy orders --version 1 --yes"] {
        assert!(fixture.run(command, 2).await.contains("forbidden"), "{command}");
    }
    let expiry = fixture.run("key update orders --expires-at 1y", 2).await;
    assert!(
        expiry.contains("expires_at"),
        "an expiry date must not replace a destruction: {expiry}"
    );
}
