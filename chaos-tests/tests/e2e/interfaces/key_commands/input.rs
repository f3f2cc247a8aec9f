//! Tests that the CLI accepts, or clearly rejects, common variations in arguments and input files.

use chaos_tests::dev_cluster::{DevCluster, Plan};
use chaos_tests::joining_node::{run, said};
use serde_json::json;

use super::Desk;
use crate::e2e::support::callers::{Person, text};

impl Desk {
    /// Runs a command that must succeed, and looks for the text in stdout and stderr.
    async fn prints(&self, words: &str, expected: &str) {
        let mut command = self.cluster.operator_command(&words.split(' ').collect::<Vec<_>>());
        let output = run(command.current_dir(&self.folder)).await;
        let said = said(&output);
        assert!(output.status.success() && said.contains(expected), "{words}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_accept_or_explain_everyday_input() {
    let cluster = DevCluster::start(&Plan { nodes: 1, ..Plan::default() }).await;
    let root = Person::first(&cluster);
    let desk = Desk { cluster, folder: tempfile::tempdir().unwrap() };
    desk.prints("key create orders --rotation-period 1y", "365d").await;
    api_ciphertexts_are_decrypted(&desk, &root).await;
    audit_records_show_batches_and_are_found(&desk, &root).await;
    a_leaked_token_is_revoked_by_its_text(&desk, &root).await;
    a_forbid_covers_keys_and_versions(&desk).await;

    let identity = desk.folder.path().join("identity");
    assert!(
        std::process::Command::new("age-keygen")
            .arg("-o")
            .arg(identity)
            .status()
            .unwrap()
            .success()
    );
    desk.ends("key import age identity --new-version", 2).await;
    desk.prints("key import age identity", "x25519").await;
    desk.write("secret", "\u{feff}a secret of a webhook");
    desk.prints("key import hooks secret --algorithm hmac-sha256", "byte-order mark").await;
    desk.write("secret", "a secret of a webhook \n");
    desk.prints("key import hooks secret --text --new-version", "white space").await;
}

async fn api_ciphertexts_are_decrypted(desk: &Desk, root: &Person) {
    desk.ends("key create inbox --algorithm rsa-2048 --purpose encrypt_decrypt", 0).await;
    for (key, command) in [("orders", "decrypt c"), ("inbox", "decrypt c --key inbox")] {
        let response = root
            .ask(&format!("POST /v1/keys/{key}/encrypt"), json!({"plaintext": "NDExMQ=="}))
            .await
            .ok();
        let base64 = text(&response["ciphertext"]);
        let texts = [format!("{base64}\r\n"), format!("{base64:?}"), response.to_string()];
        for file in texts
            .map(String::into_bytes)
            .into_iter()
            .chain([wire::Bytes64::parse(base64).unwrap().0])
        {
            desk.write("c", file);
            assert_eq!(desk.ends(command, 0).await, "4111");
        }
    }
    desk.write("c", "plain text");
    assert!(desk.ends("decrypt c", 1).await.contains("not an encrypted file"));
}

async fn audit_records_show_batches_and_are_found(desk: &Desk, root: &Person) {
    let batch = json!({"batch": vec![json!({"plaintext": "AA=="}); 20]});
    let leaf = root
        .with("X-Request-Id", "job;=1+1;7")
        .ask("POST /v1/keys/orders/encrypt", batch)
        .await
        .leaf();
    desk.prints(&format!("audit show {leaf}"), "orders v1 (20 items)").await;
    desk.prints(&format!("audit search --principal {}", root.id()), "orders v1 (20 items)").await;
    desk.prints("audit search --key ordres", "did you mean \"orders\"").await;
    desk.prints("audit search --principal ann", "no record at all").await;
    let csv = desk.ends("audit export --csv -", 0).await;
    assert!(
        csv.starts_with("leaf,") && csv.contains("items=20") && csv.contains("job;'=1+1;7"),
        "{csv}"
    );
    assert!(desk.ends("audit export --csv - --bom", 0).await.starts_with("\u{feff}leaf,"));
    desk.ends("audit status --check", 0).await;
}

async fn a_leaked_token_is_revoked_by_its_text(desk: &Desk, root: &Person) {
    desk.ends("machine create job", 0).await;
    let secret = desk.ends("machine secret create job -o name", 0).await;
    desk.ends(&format!("machine secret revoke job {secret}"), 0).await;
    desk.ends("namespace create shop", 0).await;
    for namespace in ["default", "shop"] {
        let created =
            desk.answer(&format!("token create ci --role user --namespace {namespace}")).await;
        let token = text(&created["token"]);
        let list = format!("GET /v1/namespaces/{namespace}/keys");
        root.with_token(token).call(&list).await.ok();
        desk.prints(&format!("token revoke {token}"), &format!("revoked {}", text(&created["id"])))
            .await;
        root.with_token(token).call(&list).await.is("unauthenticated");
    }
}

async fn a_forbid_covers_keys_and_versions(desk: &Desk) {
    let forbid = |action| format!("\nforbid(principal, action in Action::\"{action}\", resource);");
    desk.ends("key rotate orders", 0).await;
    desk.write("p.cedar", forbid("schedule_key_destruction"));
    desk.prints("policy put keep p.cedar", "warning: p.cedar:2:1: this forbids").await;
    desk.prints("policy show keep", "any_destroy").await;
    desk.write("p.cedar", forbid("any_destroy"));
    assert_eq!(desk.answer("policy put keep p.cedar").await.get("warnings"), None);
    for command in ["key destroy orders --yes", "key destroy orders --version 1 --yes"] {
        assert!(desk.ends(command, 2).await.contains("forbidden"), "{command}");
    }
    let expiry = desk.ends("key update orders --expires-at 1y", 2).await;
    assert!(
        expiry.contains("expires_at"),
        "an expiry date must not replace a destruction: {expiry}"
    );
}
