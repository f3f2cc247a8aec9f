//! Who may fetch, revoke and destroy KMIP objects, and how the two protocols affect each other.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::kmip::reason::{INVALID_FIELD, NOT_AUTHENTICATED, NOT_FOUND, PERMISSION_DENIED};
use chaos_tests::kmip::requests::{
    Operation, attribute, create, destroy, get, key_kind, locate, name, on, register_aes_256,
    revoke, usage_mask,
};
use chaos_tests::kmip::{self};
use serde_json::json;
use ttlv::enums::{
    algorithm, derivation, encoding, hash, mode, object_type, operation, padding, wrapping,
};
use ttlv::{Item, Value, tag};
use wire::{Bytes64, Minting};

use super::TestClient;
use crate::e2e::approvals::{Team, approve};
use crate::e2e::support::audit::{each_entry, run_cli};
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node, statement, text};
use crate::e2e::support::keys::{HELLO, bytes};

const SENSITIVE: u32 = 0x16;
const NOT_EXTRACTABLE: u32 = 0x17;
const WRAP_KEY: i32 = 0x10;
const DERIVE_KEY: i32 = 0x200;

fn cbc(number: u32, id: &str, fields: impl IntoIterator<Item = Item>) -> Operation {
    let parameters = [
        tag::BLOCK_CIPHER_MODE.enumeration(mode::CBC),
        tag::PADDING_METHOD.enumeration(padding::PKCS5),
    ];
    on(
        number,
        Some(id),
        [tag::CRYPTOGRAPHIC_PARAMETERS.structure(parameters)].into_iter().chain(fields),
    )
}

fn encrypt(id: &str) -> Operation {
    cbc(operation::ENCRYPT, id, [tag::DATA.bytes(b"text")])
}

fn wrapped_get(id: &str, wrapping_key: &str) -> Operation {
    let specification = [
        tag::WRAPPING_METHOD.enumeration(wrapping::ENCRYPT),
        tag::ENCRYPTION_KEY_INFORMATION.structure([tag::UNIQUE_IDENTIFIER.text(wrapping_key)]),
        tag::ENCODING_OPTION.enumeration(encoding::NONE),
    ];
    on(operation::GET, Some(id), [tag::KEY_WRAPPING_SPECIFICATION.structure(specification)])
}

fn derive(base: &str, attributes: impl IntoIterator<Item = Item>) -> Operation {
    let parameters =
        tag::CRYPTOGRAPHIC_PARAMETERS.structure([tag::HASHING_ALGORITHM.enumeration(hash::SHA256)]);
    let fields = vec![
        tag::OBJECT_TYPE.enumeration(object_type::SYMMETRIC_KEY),
        tag::UNIQUE_IDENTIFIER.text(base),
        tag::DERIVATION_METHOD.enumeration(derivation::HASH),
        tag::DERIVATION_PARAMETERS.structure([parameters]),
        tag::TEMPLATE_ATTRIBUTE
            .structure(key_kind(algorithm::AES, 256).into_iter().chain(attributes)),
    ];
    Operation(operation::DERIVE_KEY, fields)
}

fn flag(name: &str, value: bool) -> Item {
    attribute(name, Value::Boolean(value))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_in_one_protocol_applies_to_the_other_at_once() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    for node in 0..cluster.nodes.len() {
        let mut client = TestClient::new(&cluster, node).await;
        let key = format!("disk-{node}");
        let id = client.create_active([name(&key)]).await;
        let rest = root.at((node + 1) % 3);
        let send = |call: &str, body| rest.send(&format!("POST /v1/keys/{key}/{call}"), body);
        let plaintext = json!({"plaintext": HELLO, "mode": "cbc"});
        let encrypted = send("raw-encrypt", plaintext.clone()).await.ok();
        let fields = [
            tag::DATA.bytes(&bytes(&encrypted["ciphertext"])),
            tag::IV_COUNTER_NONCE.bytes(&bytes(&encrypted["iv"])),
        ];
        let decrypt = cbc(operation::DECRYPT, &id, fields);
        for step in ["disable", "suspend"] {
            let decrypted = client.ok(decrypt.clone()).await;
            assert_eq!(kmip::bytes(&decrypted, tag::DATA).unwrap(), bytes(&json!(HELLO)));
            send(step, json!({})).await.ok();
            assert_eq!(client.reason(get(Some(&id))).await, PERMISSION_DENIED, "{step}");
            assert_eq!(client.reason(encrypt(&id)).await, PERMISSION_DENIED, "{step}");
            send("enable", json!({})).await.ok();
        }
        send("rotate", json!({})).await.assert_code("unsupported_for_key");
        client.ok(revoke(Some(&id))).await;
        send("raw-encrypt", plaintext).await.assert_code("wrong_state");
        client.ok(destroy(Some(&id))).await;
        assert_eq!(
            rest.call(&format!("GET /v1/keys/{key}")).await.ok()["state"],
            "destruction_scheduled"
        );
        assert_eq!(client.reason(get(Some(&id))).await, NOT_FOUND);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_certificate_loses_its_connections_and_a_renewed_one_keeps_the_objects() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let mut clients = vec![TestClient::new(&cluster, 0).await];
    let id = clients[0].create_active([]).await;
    let registered = clients[0].registered.clone();
    for node in [1, 2] {
        clients.push(TestClient::connect(&cluster, node, registered.clone()).await);
    }
    let material = clients[0].material(&id).await;
    for client in &mut clients {
        assert_eq!(client.material(&id).await, material);
    }
    assert!(run_cli(&cluster, "client-certificate list", 0).contains(text(&registered["id"])));
    run_cli(&cluster, &format!("client-certificate revoke {}", text(&registered["id"])), 0);
    for client in &mut clients {
        assert_eq!(client.reason(get(Some(&id))).await, NOT_AUTHENTICATED);
    }
    let renewal = json!({"name": "db", "principal": registered["principal"]});
    let mut renewed = TestClient::with(&cluster, 1, renewal).await;
    assert_eq!(renewed.material(&id).await, material);
    run_cli(&cluster, &format!("machine revoke {}", &renewed.principal()["machine:".len()..]), 0);
    assert_eq!(renewed.reason(get(Some(&id))).await, NOT_AUTHENTICATED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_owner_gets_revokes_and_destroys_until_a_policy_says_otherwise() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let mut owner = TestClient::new(&cluster, 0).await;
    let mut other = TestClient::new(&cluster, 0).await;
    let id = owner.create_active([name("shared"), usage_mask(DERIVE_KEY)]).await;
    let wrapping_key = other.create_active([usage_mask(WRAP_KEY)]).await;
    let material = owner.material(&id).await;
    assert_eq!(other.id(locate([name("shared")])).await, id);
    let rename = on(operation::MODIFY_ATTRIBUTE, Some(&id), [name("taken")]);
    let rekey = on(operation::REKEY, Some(&id), []);
    let exports = [get(Some(&id)), wrapped_get(&id, &wrapping_key), derive(&id, [])];
    let changes = [revoke(Some(&id)), destroy(Some(&id)), rename, rekey];
    for operation in exports.iter().chain(&changes) {
        assert_eq!(other.reason(operation.clone()).await, PERMISSION_DENIED, "{operation:?}");
    }
    let unextractable = other.id(derive(&id, [flag("Extractable", false)])).await;
    assert_eq!(other.reason(get(Some(&unextractable))).await, NOT_EXTRACTABLE);
    root.send("POST /v1/keys/shared/export", json!({})).await.assert_code("forbidden");
    let native = root.key("default", json!({"name": "native", "export": "plaintext"})).await;
    assert_eq!(owner.reason(get(Some(text(&native["id"])))).await, PERMISSION_DENIED);

    let share = statement("permit", other.principal(), "export_key", "");
    root.put_policy("default/keys/shared", "share", &share).await.ok();
    assert_eq!(other.material(&id).await, material);
    for operation in exports.clone() {
        other.ok(operation).await;
    }
    assert_eq!(other.reason(revoke(Some(&id))).await, PERMISSION_DENIED);

    let forbid = r#"forbid(principal, action in Action::"export_keys", resource);"#;
    root.put_policy(CLUSTER, "no-export", forbid).await.ok();
    for operation in exports {
        assert_eq!(owner.reason(operation).await, PERMISSION_DENIED);
    }

    let mut released = Vec::new();
    each_entry(&cluster.client(), |entry| {
        let entry = json!(entry);
        if entry["action"] == "export_key" && entry["outcome"] == "released" {
            released.push(entry);
        }
    })
    .await;
    let denied = run_cli(&cluster, "audit search --outcome denied", 0);
    assert!(denied.contains("schedule_key_destruction"), "{denied}");
    assert_eq!(released.len(), 4, "one record for each Get: {released:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restrictions_on_an_object_bind_its_owner() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let mut client = TestClient::new(&cluster, 0).await;
    let wrapping_key = client.create_active([usage_mask(WRAP_KEY)]).await;
    let sensitive = client.create_active([flag("Sensitive", true), usage_mask(DERIVE_KEY)]).await;
    assert_eq!(client.reason(get(Some(&sensitive))).await, SENSITIVE);
    assert_eq!(client.reason(derive(&sensitive, [flag("Sensitive", false)])).await, SENSITIVE);
    client.ok(wrapped_get(&sensitive, &wrapping_key)).await;
    assert_eq!(client.reason(encrypt(&sensitive)).await, PERMISSION_DENIED, "the usage mask");

    let id = client.create_active([]).await;
    let extractable =
        |value| on(operation::MODIFY_ATTRIBUTE, Some(&id), [flag("Extractable", value)]);
    client.ok(extractable(false)).await;
    assert_eq!(client.reason(wrapped_get(&id, &wrapping_key)).await, NOT_EXTRACTABLE);
    assert_eq!(client.reason(extractable(true)).await, INVALID_FIELD);

    let named = client.create_active([name("k1")]).await;
    assert!(
        run_cli(&cluster, "key attributes k1 --set Extractable=false", 2)
            .contains("only through KMIP")
    );
    let replacement = client.id(on(operation::REKEY, Some(&named), [])).await;
    assert!(run_cli(&cluster, "key disable k1", 0).contains(&replacement));

    run_cli(&cluster, "cluster settings --plaintext-export forbidden", 0);
    assert_eq!(client.reason(create([])).await, PERMISSION_DENIED);
    client.ok(create([flag("Sensitive", true)])).await;
    root.send("POST /v1/keys", json!({"name": "k", "export": "plaintext"}))
        .await
        .assert_code("forbidden");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_stays_in_its_namespace_and_its_roles() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.namespace("team").await;
    let registration = json!({"name": "db", "roles": ["officer", "user"]});
    let registered =
        root.send("POST /v1/namespaces/team/client-certificates", registration).await.ok();
    let mut member = TestClient::connect(&cluster, 0, registered).await;
    let id = member.id(register_aes_256(&[7; 32], [name("disk")])).await;
    let mut auditor =
        TestClient::with(&cluster, 0, json!({"name": "a", "roles": ["auditor"]})).await;
    assert_eq!(auditor.reason(on(operation::GET_ATTRIBUTES, Some(&id), [])).await, NOT_FOUND);
    assert_eq!(auditor.ok(locate([name("disk")])).await.first(tag::UNIQUE_IDENTIFIER), None);
    assert_eq!(auditor.reason(create([])).await, PERMISSION_DENIED);
    root.call("POST /v1/namespaces/team/freeze").await.ok();
    assert_eq!(member.reason(get(Some(&id))).await, PERMISSION_DENIED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_cannot_give_its_registrar_more_rights() {
    let cluster = one_node(Minting::Within).await;
    let admin = TestCaller::root(&cluster).token("default", &["admin"]).await;
    let owner = TestClient::new(&cluster, 0).await;
    for body in [
        json!({"name": "x", "roles": ["user"]}),
        json!({"name": "x", "principal": owner.principal()}),
    ] {
        admin.send("POST /v1/client-certificates", body).await.assert_code("forbidden");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_decryptions_are_limited() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let zeros = Bytes64(vec![0; 16]);
    let minute = || wire::Time::now().0 / 60_000;
    // The count starts again with each minute of the clock. A series that spans two minutes is
    // repeated with another key.
    for name in ["a", "b", "c"] {
        root.key("default", json!({"name": name, "algorithm": "aes-256-raw"})).await;
        let call = format!("POST /v1/keys/{name}/raw-decrypt");
        let decrypt = || root.send(&call, json!({"ciphertext": zeros, "mode": "gcm", "iv": zeros}));
        let started_in = minute();
        for _ in 0..100 {
            decrypt().await.assert_code("cryptographic_failure");
        }
        let last = decrypt().await;
        if minute() == started_in {
            last.assert_code("rate_limited");
            return;
        }
    }
    panic!("no series of decryptions fitted into one minute");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_dual_control_a_client_gets_its_keys_and_destroying_waits() {
    let team = Team::start(1).await;
    team.enable_dual_control();
    let registration = json!({"name": "db", "roles": ["officer", "user"]});
    let registered = team.approved("POST /v1/client-certificates", registration).await.ok();
    let mut client = TestClient::connect(&team.cluster, 0, registered).await;
    let id = client.create_active([]).await;
    assert_eq!(client.material(&id).await.len(), 32);
    client.ok(revoke(Some(&id))).await;
    assert_eq!(client.reason(destroy(Some(&id))).await, PERMISSION_DENIED);
    let pending = &team.bob.call("GET /v1/approvals?state=pending").await.ok()["approvals"][0];
    approve(&team.ann, pending).await.assert_code("self_approval");
    approve(&team.bob, pending).await.ok();
    client.ok(destroy(Some(&id))).await;
}
