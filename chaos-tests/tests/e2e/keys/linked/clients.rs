//! Runs the files `test_linked.py`, in which real programs and libraries use linked keys.

use std::fs;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, SigningToken};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;

use super::{P256, TOKEN, object_id, start_sharing, start_with, token_with};
use crate::e2e::support::pytest::pytest_on;

const FILE: &str = "test_linked.py";
/// The objects that `aws/test_linked.py` expects.
const EVERY_KIND: [(&str, &str); 4] = [
    ("rsa:2048", "rsa-2048"),
    (P256, "ecdsa-p256"),
    ("EC:secp384r1", "ecdsa-p384"),
    ("EC:secp521r1", "ecdsa-p521"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_in_softhsm_sign_through_every_api() {
    let token = token_with(&EVERY_KIND);
    let cluster = start_sharing(&token, 3).await;
    pytest_on(&cluster, "STRONGROOM_PROTOCOL_PYTHON", "aws", FILE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_in_kryoptic_sign_through_every_api() {
    const PIN: &str = SigningToken::PIN;
    let module = tool("KRYOPTIC_MODULE");
    let folder = tempfile::tempdir().unwrap();
    let [config, database, pin_file] =
        ["kryoptic.conf", "token.sql", "pin"].map(|name| folder.path().join(name));
    let slot =
        format!("[[slots]]\nslot = 1\ndbtype = 'sqlite'\ndbargs = '{}'\n", database.display());
    fs::write(&config, slot).unwrap();
    fs::write(&pin_file, PIN).unwrap();
    let pkcs11_tool = |line: &str| {
        let mut command = Command::new("pkcs11-tool");
        command.arg("--module").arg(&module).args(line.split(' '));
        let output = command.env("KRYOPTIC_CONF", &config).output().unwrap();
        assert!(output.status.success(), "{line}: {}", output_text(&output));
    };
    pkcs11_tool(&format!("--init-token --label {TOKEN} --so-pin {PIN}"));
    pkcs11_tool(&format!("--login --login-type so --so-pin {PIN} --init-pin --pin {PIN}"));
    for (index, (kind, label)) in EVERY_KIND.iter().enumerate() {
        let key = format!("--key-type {kind} --label {label} --id {}", object_id(index));
        pkcs11_tool(&format!("--login --pin {PIN} --keypairgen --usage-sign --sensitive {key}"));
    }
    let section = format!(
        "\n[signing_tokens.{TOKEN}]\nmodule = '{}'\ntoken_label = '{TOKEN}'\npin_file = '{}'\n\
         namespaces = ['default']\n[signing_tokens.{TOKEN}.environment]\nKRYOPTIC_CONF = '{}'\n",
        module.display(),
        pin_file.display(),
        config.display()
    );
    let cluster = start_with(&ClusterOptions::default(), |_| section.clone()).await;
    pytest_on(&cluster, "STRONGROOM_PROTOCOL_PYTHON", "aws", FILE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jarsigner_and_osslsigncode_sign_through_the_library() {
    let token = token_with(&[("rsa:2048", "jars"), ("rsa:2048", "windows")]);
    let cluster = start_sharing(&token, 3).await;
    pytest_on(&cluster, "STRONGROOM_PKCS11_PYTHON", "pkcs11", FILE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certbot_gets_a_certificate_from_a_linked_ca() {
    let token = token_with(&[("rsa:2048", "root"), (P256, "internal"), (P256, "next")]);
    let cluster = start_sharing(&token, 3).await;
    pytest_on(&cluster, "STRONGROOM_CERTIFICATES_PYTHON", "certificates", FILE);
}
