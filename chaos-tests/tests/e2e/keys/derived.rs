//! Derived keys, salt lengths and public keys through the API and the command line. The crosscheck compares their
//! bytes with other implementations.

use std::fs;

use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, one_node, statement};

const DATA: &str = "ZGF0YQ==";
const ONE: &str = "MQ==";
const TWO: &str = "Mg==";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ciphertext_opens_only_in_its_context() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.namespace("default").await;
    for derivation in ["context", "convergent"] {
        let created =
            root.send("POST /v1/keys", json!({"name": derivation, "derivation": derivation})).await;
        assert_eq!(created.ok()["derivation"], derivation);
        assert_eq!(root.audit_record(&created).await.details["derivation"], derivation);
        let call = async |operation: &str, body: Value| {
            root.send(&format!("POST /v1/keys/{derivation}/{operation}"), body).await
        };
        let encrypt = async |context| {
            call("encrypt", json!({"plaintext": DATA, "context": context})).await.ok()["ciphertext"]
                .clone()
        };
        let decrypt = async |ciphertext: &Value, context| {
            call("decrypt", json!({"ciphertext": ciphertext, "context": context})).await
        };

        let first = encrypt(ONE).await;
        assert_eq!(first == encrypt(ONE).await, derivation == "convergent");
        assert_ne!(first, encrypt(TWO).await);
        root.call(&format!("POST /v1/keys/{derivation}/rotate")).await.ok();
        assert_ne!(first, encrypt(ONE).await);
        assert_eq!(decrypt(&first, ONE).await.ok()["plaintext"], DATA);
        decrypt(&first, TWO).await.assert_code("cryptographic_failure");
        assert!(
            decrypt(&first, "")
                .await
                .assert_code("invalid_argument")
                .detail()
                .contains("`context` is required")
        );

        let old = call("encrypt", json!({"plaintext": DATA, "context": ONE, "version": 1})).await;
        if derivation == "convergent" {
            assert_eq!(old.ok()["ciphertext"], first);
        } else {
            old.assert_code("unsupported_for_key");
        }
        for (change, context) in
            [(json!({}), ONE), (json!({"to_context": TWO}), TWO), (json!({"to_key": "k"}), "")]
        {
            let mut body = change;
            (body["ciphertext"], body["context"]) = (first.clone(), json!(ONE));
            let moved = call("reencrypt", body).await.ok();
            let body = json!({"ciphertext": moved["ciphertext"], "context": context});
            assert_eq!(root.send("POST /v1/decrypt", body).await.ok()["plaintext"], DATA);
        }
        let data_key = call("data-key", json!({"bits": 256, "context": TWO})).await.ok();
        assert_eq!(
            decrypt(&data_key["ciphertext"], TWO).await.ok()["plaintext"],
            data_key["plaintext"]
        );
    }

    run_cli(&cluster, "key create files --derivation context --export sealed", 0);
    fs::write(cluster.folder().join("plain"), "text").unwrap();
    run_cli(&cluster, "encrypt -k files plain --out sealed --context acme", 0);
    run_cli(&cluster, "key rotate files", 0);
    run_cli(&cluster, "reencrypt sealed --context acme", 0);
    assert_eq!(run_cli(&cluster, "decrypt sealed --context acme", 0), "text");
    assert!(run_cli(&cluster, "decrypt sealed", 2).contains("derived key"));

    let plain = root.send("POST /v1/keys/k/encrypt", json!({"plaintext": DATA})).await.ok();
    fs::write(cluster.folder().join("list"), plain["ciphertext"].as_str().unwrap()).unwrap();
    let moved = run_cli(&cluster, "reencrypt list -k k --to-key files --to-context 1", 0);
    let body = json!({"ciphertext": moved.trim(), "context": ONE});
    assert_eq!(root.send("POST /v1/decrypt", body).await.ok()["plaintext"], DATA);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_that_do_not_fit_the_key_are_rejected() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.namespace("default").await;
    root.key("default", json!({"name": "derived", "derivation": "context"})).await;
    root.key("default", json!({"name": "ed", "algorithm": "ed25519", "derivation": "context", "labels": {"jwks": "true"}})).await;
    root.key("default", json!({"name": "rsa", "algorithm": "rsa-2048", "purpose": "sign_verify"}))
        .await;
    let pem = run_cli(&cluster, "key public-key rsa", 0);
    fs::write(
        cluster.folder().join("public.pem"),
        format!("\u{feff}{}", pem.replace('\n', "\r\n")),
    )
    .unwrap();
    run_cli(&cluster, "key create public --public-key public.pem", 0);
    assert_eq!(run_cli(&cluster, "key public-key public", 0), pem);
    run_cli(&cluster, "sign -k rsa public.pem --salt-length auto --out signature", 0);
    run_cli(
        &cluster,
        "verify -k public public.pem --signature-file signature --salt-length 222",
        0,
    );
    let private = format!("key create x --public-key {}", cluster.operator_key.display());
    assert!(run_cli(&cluster, &private, 1).contains("PUBLIC KEY"));
    assert_eq!(root.call("GET /v1/jwks").await.ok()["keys"], json!([]));

    let plain = root.encrypt("default", "k").await.ok()["ciphertext"].clone();
    let long = "AAAA".repeat(2_731);
    let invalid = "invalid_argument";
    let unsupported = "unsupported_for_key";
    for (call, body, code) in [
        ("", json!({"name": "x", "algorithm": "aes-256-siv", "derivation": "context"}), invalid),
        ("", json!({"name": "x", "algorithm": "ed25519", "derivation": "convergent"}), invalid),
        ("", json!({"name": "x", "purpose": "derive", "derivation": "context"}), invalid),
        ("", json!({"name": "x", "public_key": "text"}), invalid),
        ("", json!({"name": "x", "public_key": pem, "algorithm": "rsa-3072"}), invalid),
        ("", json!({"name": "x", "public_key": pem, "purpose": "sign_verify"}), invalid),
        ("", json!({"name": "x", "public_key": pem, "export": "plaintext"}), invalid),
        ("", json!({"name": "x", "public_key": pem, "rotation": {"period": "90d"}}), unsupported),
        ("", json!({"name": "x", "algorithm": "rsa-2048", "purpose": "public_only"}), invalid),
        ("/derived/encrypt", json!({"plaintext": DATA}), invalid),
        ("/derived/encrypt", json!({"plaintext": DATA, "context": long}), invalid),
        ("/derived/data-key", json!({"bits": 256}), invalid),
        ("/derived/data-key-pair", json!({"algorithm": "ed25519"}), unsupported),
        ("/k/encrypt", json!({"plaintext": DATA, "context": ONE}), unsupported),
        ("/k/decrypt", json!({"ciphertext": plain, "context": ONE}), unsupported),
        ("/k/reencrypt", json!({"ciphertext": plain, "to_key": "derived"}), invalid),
        ("/ed/sign", json!({"message": DATA}), invalid),
        ("/ed/sign", json!({"message": DATA, "context": ONE, "salt_length": "auto"}), unsupported),
        ("/ed/csr", json!({"subject": "CN=a"}), unsupported),
        ("/rsa/sign", json!({"message": DATA, "salt_length": "223"}), invalid),
        ("/rsa/sign", json!({"message": DATA, "salt_length": "-1"}), "malformed"),
        (
            "/rsa/sign",
            json!({"message": DATA, "salt_length": "8", "scheme": "rsa-pkcs1-sha256"}),
            unsupported,
        ),
        ("/public/sign", json!({"message": DATA}), unsupported),
        ("/public/import-parameters", json!({}), unsupported),
    ] {
        root.send(&format!("POST /v1/keys{call}"), body).await.assert_code(code);
    }
    root.call("GET /v1/keys/ed/public-key").await.assert_code(unsupported);
    assert!(
        run_cli(&cluster, "key certificate ed --subject CN=a --self-signed 1d", 2)
            .contains("derived key")
    );
    assert!(!run_cli(&cluster, "inventory --finding no_rotation", 0).contains("public"));
    assert_ne!(root.call("POST /v1/keys/public/rotate").await.code(), "ok");

    let officer = root.token("default", &["officer"]).await;
    root.put_policy(
        "default",
        "no-import",
        &statement("forbid", &officer.principal, "import_key", ""),
    )
    .await
    .ok();
    officer
        .send("POST /v1/keys", json!({"name": "x", "public_key": pem}))
        .await
        .assert_code("forbidden");
    root.call("GET /v1/keys/x").await.assert_code("not_found");
}
