//! Vault's API and the native API share one state, on every node and through elections.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};

use super::{DATA, VaultCaller};
use crate::e2e::support::callers::{TestCaller, request, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_key_works_in_both_apis_and_is_revoked_in_both_at_once() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    for node in 0..3 {
        let vault = VaultCaller::root(&cluster, node);
        let native = root.at((node + 1) % 3);
        let name = format!("k{node}");
        let [encrypt, decrypt] =
            ["encrypt", "decrypt"].map(|it| format!("PUT transit/{it}/{name}"));
        let on_key = |operation: &str| format!("POST /v1/keys/{name}/{operation}");
        let sent = vault.send(&encrypt, json!({"plaintext": DATA, "associated_data": DATA})).await;
        assert_eq!(root.audit_record(&sent).await.action, "encrypt");
        let ciphertext = &sent.body["data"]["ciphertext"];
        for form in [text(ciphertext), &text(ciphertext)["vault:v1:".len()..]] {
            assert_eq!(
                native
                    .send(&on_key("decrypt"), json!({"ciphertext": form, "aad": DATA}))
                    .await
                    .ok()["plaintext"],
                DATA
            );
        }
        let rewrapped = native
            .send(
                &on_key("reencrypt"),
                json!({"ciphertext": ciphertext, "aad": DATA, "to_aad": ""}),
            )
            .await
            .ok();
        let body = json!({"ciphertext": format!("vault:v1:{}", text(&rewrapped["ciphertext"]))});
        assert_eq!(vault.ok(&decrypt, body.clone()).await["data"]["plaintext"], DATA);

        native.call(&on_key("disable")).await.ok();
        assert_eq!(
            vault.outcome(&decrypt, body.clone()).await,
            format!("400 key \"{name}\" is disabled")
        );
        native.call(&on_key("enable")).await.ok();
        vault
            .ok(&format!("PUT transit/keys/{name}/config"), json!({"deletion_allowed": true}))
            .await;
        vault.ok(&format!("DELETE transit/keys/{name}"), Value::Null).await;
        native.send(&on_key("decrypt"), body.clone()).await.assert_code("wrong_state");
        assert_eq!(vault.outcome(&decrypt, body.clone()).await, "400 encryption key not found");
        // As in Vault, this creates another key of the same name.
        vault.ok(&encrypt, json!({"plaintext": DATA})).await;
        assert_eq!(
            vault.outcome(&decrypt, body).await,
            "400 cipher: message authentication failed"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_wait_for_an_election_and_kv_reads_never_get_a_server_error() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    let vault = VaultCaller::root(&cluster, follower);
    vault.ok("PUT transit/keys/1", json!({"exportable": true})).await;
    cluster.permit_export(&cluster.token).await;
    let status = vault.ok("GET sys/leader", Value::Null).await;
    assert_eq!(
        (&status["is_self"], &status["leader_address"]),
        (&json!(false), &json!(cluster.nodes[leader].vault_address))
    );
    assert_eq!(
        text(&vault.ok("GET secret/data/1", Value::Null).await["data"]["data"]["data"]).len(),
        64
    );

    cluster.terminate(leader);
    while cluster.is_running(leader) {
        vault.ok("PUT transit/encrypt/1", json!({"plaintext": DATA})).await;
    }
    cluster.kill(third);
    crate::e2e::support::audit::eventually("the node reports that it is sealed", async || {
        vault.outcome("GET sys/health", Value::Null).await == "503"
    })
    .await;
    assert_eq!(vault.outcome("GET sys/health?sealedcode=299", Value::Null).await, "299");
    assert_eq!(
        vault.outcome("PUT transit/encrypt/1", json!({"plaintext": DATA})).await,
        "503 the cluster has no leader"
    );
    let read = vault.0.send(request("GET /v1/secret/data/1", &Value::Null)).await;
    assert!(matches!(read, Err(client::Error::Unreachable { .. })), "{read:?}");
}
