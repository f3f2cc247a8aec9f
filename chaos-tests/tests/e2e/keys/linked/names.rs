//! Tests that a link follows its key when labels and ids change, and that a key that cannot sign is
//! reported.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, SigningToken};
use chaos_tests::joining_node::output_text;
use chaos_tests::tools;
use client::Request;
use serde_json::{Value, json};
use tempfile::TempDir;
use wire::Code;

use super::authority::{await_verdict, openssl};
use super::{
    P256, TOKEN, assert_refused, assert_unavailable, await_signing_problem, link, link_command,
    run, sign, start_sharing, start_with, token_with,
};
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::keys::{HELLO, get, post};

const PUBLIC_KEY: &str = "2";
const PRIVATE_KEY: &str = "3";
const CKA_LABEL: &str = "0x3";
const CKA_ID: &str = "0x102";
const CKA_SIGN: &str = "0x108";

/// Changes a token's objects behind the cluster's back.
struct Owner<'a> {
    token: &'a SigningToken,
    program: PathBuf,
    _folder: TempDir,
}

impl<'a> Owner<'a> {
    fn of(token: &'a SigningToken) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let program = tools::build(include_str!("set_attribute.c"), "set", folder.path()).unwrap();
        Self { token, program, _folder: folder }
    }

    fn set(&self, class: &str, label: &str, attributes: &[&str]) {
        let mut command = Command::new(&self.program);
        command.arg(self.token.module()).args([SigningToken::PIN, class, label]).args(attributes);
        run(command.env("SOFTHSM2_CONF", self.token.softhsm2_conf()));
    }

    fn rename(&self, class: &str, label: &str, new_label: &str, id: &str) {
        self.set(class, label, &[CKA_LABEL, &hex::encode(new_label), CKA_ID, id]);
    }

    fn delete(&self, class: &str, label: &str) {
        run(self.token.pkcs11_tool().args(["--delete-object", "--type", class, "--label", label]));
    }
}

/// Empties the helper's caches.
async fn restart(cluster: &mut DevCluster) {
    cluster.restart_with_sections(|_| String::new()).await;
    cluster.await_signing_token(0, true).await;
}

async fn assert_signs(cluster: &DevCluster, key: &str, version: u32, after: &str) {
    let client = cluster.client();
    let mut body = json!({"message": HELLO, "version": version});
    let signed = post(&client, &format!("{key}/sign"), body.clone()).await;
    body["signature"] =
        signed.unwrap_or_else(|code| panic!("{key}, {after}: {code}"))["signature"].take();
    assert_eq!(post(&client, &format!("{key}/verify"), body).await.unwrap()["valid"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_version_finds_its_key_under_any_name() {
    let token = token_with(&[(P256, "a"), (P256, "b"), ("rsa:2048", "rsa"), (P256, "unlinked")]);
    let owner = Owner::of(&token);
    let mut cluster = start_sharing(&token, 1).await;
    link(&cluster, "a");
    link(&cluster, "rsa");
    run_cli(&cluster, &format!("{} --new-version", link_command("a", "b")), 0);

    let changes: [(&str, &dyn Fn()); 4] = [
        ("the private keys swap their ids", &|| {
            owner.set(PRIVATE_KEY, "a", &[CKA_ID, "02"]);
            owner.set(PRIVATE_KEY, "b", &[CKA_ID, "01"]);
        }),
        ("another pair takes a key's name", &|| {
            for class in [PRIVATE_KEY, PUBLIC_KEY] {
                owner.rename(class, "a", "moved", "77");
                owner.rename(class, "unlinked", "a", "01");
            }
        }),
        ("the public objects are deleted", &|| {
            for label in ["moved", "a", "b", "rsa"] {
                owner.delete("pubkey", label);
            }
        }),
        ("all keys share one label and id", &|| {
            for label in ["moved", "a", "b", "rsa"] {
                owner.rename(PRIVATE_KEY, label, "same", "09");
            }
        }),
    ];
    for (change, apply) in changes {
        apply();
        for has_restarted in [false, true] {
            if has_restarted {
                restart(&mut cluster).await;
            }
            for (key, version) in [("a", 1), ("a", 2), ("rsa", 1)] {
                assert_signs(&cluster, key, version, change).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_link_gets_the_public_key_of_its_private_key() {
    let token = token_with(&[(P256, "a"), (P256, "b")]);
    let owner = Owner::of(&token);
    let cluster = start_sharing(&token, 1).await;
    owner.set(PRIVATE_KEY, "a", &[CKA_ID, "02"]);
    owner.set(PRIVATE_KEY, "b", &[CKA_ID, "01"]);
    link(&cluster, "a");
    owner.delete("privkey", "b");
    assert_signs(&cluster, "a", 1, "the other key is deleted").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_scheme_uses_the_copy_of_a_key_that_allows_it() {
    let token = token_with(&[("rsa:2048", "unlinked")]);
    let cluster = start_sharing(&token, 1).await;
    let client = cluster.client();
    openssl(&cluster, "genrsa -out rsa.pem 2048");
    let import = |label: &str, id: &str, mechanism: &str| {
        let mut command = token.pkcs11_tool();
        command.arg("--write-object").arg(cluster.folder().join("rsa.pem"));
        command.args(["--type", "privkey", "--usage-sign", "--label", label, "--id", id]);
        run(command.args(["--allowed-mechanisms", mechanism]));
    };
    let sign_with = async |scheme: &str| {
        post(&client, "pss/sign", json!({"message": HELLO, "scheme": scheme})).await.map(drop)
    };

    import("pss", "02", "RSA-PKCS-PSS");
    link(&cluster, "pss");
    assert_eq!(sign_with("rsa-pkcs1-sha256").await, Err(Code::UnsupportedForKey));

    import("pkcs1", "03", "RSA-PKCS");
    for scheme in ["rsa-pkcs1-sha256", "rsa-pss-sha256", "rsa-pkcs1-sha256"] {
        assert_eq!(sign_with(scheme).await, Ok(()), "{scheme}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_limits_apply_to_the_object_that_is_used() {
    let token = token_with(&[(P256, "code"), (P256, "hidden")]);
    let owner = Owner::of(&token);
    let objects = "['code', 'allowed', 'strongroom/identity/x']";
    let settings = format!("namespaces = ['default']\nobjects = {objects}");
    let section = |node: &str| token.section_with(node, &settings).unwrap();
    let cluster = start_with(&ClusterOptions::default(), section).await;
    let client = cluster.client();
    link(&cluster, "code");

    let refusal = |object| {
        let error = assert_refused(&cluster, &link_command("new", object), "`objects`");
        error.split("request id").next().unwrap().replace(object, "")
    };
    assert_eq!(refusal("hidden"), refusal("absent"), "the error must not show which labels exist");

    let mut label = "code";
    for (new_label, reason) in [("other", "`objects`"), ("strongroom/identity/x", "own keys")] {
        owner.rename(PRIVATE_KEY, label, new_label, "01");
        label = new_label;
        let problem = sign(&client, "code").await.unwrap_err();
        assert_eq!(problem.code, Code::Forbidden, "{problem:?}");
        assert!(problem.detail.as_ref().unwrap().contains(reason), "{problem:?}");
    }
    owner.rename(PRIVATE_KEY, "hidden", "code", "01");
    sign(&client, "code").await.unwrap_err();
    owner.rename(PRIVATE_KEY, label, "allowed", "55");
    sign(&client, "code").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_caller_who_may_create_the_key_searches_the_token() {
    let token = token_with(&[(P256, "code")]);
    let cluster = start_sharing(&token, 1).await;
    let put_policy = |name: &str, text: &str| {
        fs::write(cluster.folder().join(name), text).unwrap();
        run_cli(&cluster, &format!("policy put {name} {name}"), 0);
    };
    let forbid = r#"forbid(principal, action == Action::"create_key", resource)"#;
    put_policy("no-keys", &format!("{forbid};"));
    let client = cluster.client();
    for link in [
        json!({"token": TOKEN, "object": "absent"}),
        json!({"token": TOKEN, "object": "code"}),
        json!({"token": TOKEN, "object": "code", "public_key_hash": "00".repeat(32)}),
        json!({"token": "absent", "object": "code"}),
    ] {
        assert_eq!(post(&client, "code/link", json!({"link": link})).await, Err(Code::Forbidden));
    }
    put_policy("no-keys", &format!(r#"{forbid} unless {{ context.algorithm == "ecdsa-p256" }};"#));
    link(&cluster, "code");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_version_that_cannot_sign_is_reported_before_it_is_used() {
    let token = token_with(&[(P256, "code"), (P256, "next"), (P256, "off"), (P256, "fine")]);
    let owner = Owner::of(&token);
    let cluster = start_sharing(&token, 1).await;
    let client = cluster.client();
    for key in ["code", "off", "fine"] {
        link(&cluster, key);
    }
    run_cli(&cluster, &format!("{} --new-version", link_command("code", "next")), 0);

    owner.delete("privkey", "code");
    owner.set(PRIVATE_KEY, "off", &[CKA_SIGN, "00"]);
    await_signing_problem(&cluster, "code", Some("Version 1 cannot sign")).await;
    await_signing_problem(&cluster, "off", Some("CKA_SIGN")).await;
    let count = |list: &Value| {
        let is_reported = |item: &&Value| item["problems"][0]["finding"] == "cannot_sign";
        list.as_array().unwrap().iter().filter(is_reported).count()
    };
    assert_eq!(count(&get(&client, "code/versions").await.unwrap()["versions"]), 1);
    assert_eq!(count(&get(&client, "/v1/keys").await.unwrap()["keys"]), 2);
    let listed = run_cli(&cluster, "inventory --finding cannot_sign -o name", 0);
    assert_eq!(listed.lines().count(), 2, "{listed}");
    let is_in_status = async || run_cli(&cluster, "status", 0).contains("default/off cannot sign");
    eventually("`status` names the key", is_in_status).await;
    let findings = output_text(&cluster.run_cli(&["doctor"]).await);
    assert!(findings.contains("2 keys with a linked version that cannot sign"), "{findings}");

    owner.set(PRIVATE_KEY, "off", &[CKA_SIGN, "01"]);
    run_cli(&cluster, "key disable code --version 1", 0);
    for key in ["code", "off"] {
        await_signing_problem(&cluster, key, None).await;
    }
    assert_eq!(run_cli(&cluster, "inventory --finding cannot_sign --csv", 0).lines().count(), 1);

    token.take_away(&cluster.nodes[0].name).unwrap();
    await_signing_problem(&cluster, "fine", Some(TOKEN)).await;
    assert_unavailable(&cluster, "fine").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_earlier_version_of_a_ca_signs_its_list_under_another_name() {
    let token = token_with(&[(P256, "root"), (P256, "next")]);
    let owner = Owner::of(&token);
    let mut cluster = start_sharing(&token, 1).await;
    let client = cluster.client();
    run_cli(&cluster, &format!("ca create root --subject CN=A --token {TOKEN} --object root"), 0);
    let caller = get(&client, "/v1/auth/self").await.unwrap();
    let limits = format!(
        "--requester {} --dns-name *.example --max-ttl 1d",
        caller["principal"].as_str().unwrap()
    );
    run_cli(&cluster, &format!("ca profile put root web {limits}"), 0);
    openssl(&cluster, "req -new -newkey ed25519 -nodes -keyout key -subj /CN=www.example -out csr");
    for (file, line) in [
        ("root.root", "ca certificate root"),
        ("root.leaf", "ca sign root web csr"),
        ("second.leaf", "ca sign root web csr"),
    ] {
        fs::write(cluster.folder().join(file), run_cli(&cluster, line, 0)).unwrap();
    }
    run_cli(&cluster, &format!("ca rollover root --token {TOKEN} --object next"), 0);

    owner.rename(PRIVATE_KEY, "root", "imported", "44");
    owner.rename(PUBLIC_KEY, "root", "imported", "44");
    restart(&mut cluster).await;
    run_cli(&cluster, "ca revoke root --certificate root.leaf", 0);
    await_verdict(&cluster, "root", "certificate revoked").await;

    owner.delete("privkey", "imported");
    await_signing_problem(&cluster, "ca-root", Some("Version 1 cannot sign")).await;
    assert!(run_cli(&cluster, "ca show root", 0).contains("Version 1 cannot sign"));
    run_cli(&cluster, "ca revoke root --certificate second.leaf", 0);
    let response =
        cluster.direct(0).send(Request::get("/v1/cas/root/versions/1/crl")).await.unwrap();
    let body = String::from_utf8_lossy(&response.body);
    assert!(response.status == 503 && body.contains("in its signing token"), "{body}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_show_lists_a_version_that_waits_for_its_certificate() {
    let token = token_with(&[(P256, "root"), (P256, "next")]);
    let cluster = start_sharing(&token, 1).await;
    let create = "ca create root --subject CN=A --external";
    run_cli(&cluster, &format!("{create} --token {TOKEN} --object root"), 0);
    run_cli(&cluster, &format!("ca rollover root --token {TOKEN} --object next"), 0);
    let shown = run_cli(&cluster, "ca show root", 0);
    let is_pending =
        |line: &str| line.starts_with('2') && line.contains("waits for its certificate");
    assert!(shown.lines().any(is_pending), "{shown}");
}
