//! Sends requests of each protocol to a follower, which forwards them to the leader.
//!
//! Most other tests of the protocols start one node. The forwarding tests of KMIP, Vault's transit
//! engine, the Kubernetes KMS provider and the PKCS#11 library are in their own modules.

use chaos_tests::acme::Account;
use chaos_tests::aws::{AwsCaller, Credentials, xks_request};
use chaos_tests::issuer::Signer;
use client::{Client, Request, Response};
use rcgen::{CertificateParams, DistinguishedName, KeyPair, PublicKeyData};
use serde_json::{Value, json};
use wire::{CertificateUsage, CreateAcmeBinding, CreateCa, PutProfile, Span};

use crate::e2e::support::callers::{REQUEST_TIMEOUT, TestCaller, request, text};
use crate::e2e::support::keys::HELLO;
use crate::e2e::support::start_with_follower;

const FORM: &str = "application/x-www-form-urlencoded";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_native_api_and_the_console_work_through_a_follower() {
    let (cluster, follower) = start_with_follower().await;
    let root = TestCaller::root(&cluster).at(follower);
    root.key("default", json!({"name": "payroll"})).await;
    let encrypted = root.encrypt("default", "payroll").await;
    let ciphertext = json!({"ciphertext": encrypted.ok()["ciphertext"]});
    let decrypted = root.send("POST /v1/keys/payroll/decrypt", ciphertext).await.ok();
    assert_eq!(decrypted["plaintext"], HELLO);
    let record = root.at(cluster.leader().await).audit_record(&encrypted).await;
    assert_eq!(record.edge, cluster.nodes[follower].id);

    let browser = TestCaller::anonymous(&cluster).at(follower).client;
    let sign_in = Request::usage("/ui/sign-in").raw(FORM, format!("token={}", cluster.token));
    let signed_in = browser.send(sign_in).await.unwrap();
    assert_eq!(signed_in.status, 303);
    let (cookie, _) = signed_in.headers["set-cookie"].to_str().unwrap().split_once(';').unwrap();
    let browser = browser.with_header("cookie", cookie).unwrap();
    let page = ok_text(browser.send(Request::get("/ui/keys")).await);
    assert!(page.contains("payroll"), "{page}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aws_kms_xks_and_sts_work_through_a_follower() {
    let (cluster, follower) = start_with_follower().await;
    let root = TestCaller::root(&cluster);
    let endpoint = cluster.nodes[follower].aws_endpoint.as_deref().unwrap();
    let aws = AwsCaller::new(endpoint, &cluster.ca, REQUEST_TIMEOUT).unwrap();

    let key = ok_json(aws.send("CreateKey", &json!({})).await)["KeyMetadata"].take();
    let plaintext = json!({"KeyId": key["Arn"], "Plaintext": HELLO});
    let encrypted = ok_json(aws.send("Encrypt", &plaintext).await);
    let ciphertext = json!({"CiphertextBlob": encrypted["CiphertextBlob"]});
    assert_eq!(ok_json(aws.send("Decrypt", &ciphertext).await)["Plaintext"], HELLO);

    root.key("default", json!({"name": "external", "algorithm": "aes-256-raw"})).await;
    let credentials = Credentials::create_for_xks(&cluster.client(), None).await.unwrap();
    let encrypt = xks_request("external", "encrypt", json!({"plaintext": HELLO}));
    let encrypted = ok_json(aws.send_xks(&credentials, encrypt).await);
    let decrypt = xks_request("external", "decrypt", encrypted);
    assert_eq!(ok_json(aws.send_xks(&credentials, decrypt).await)["plaintext"], HELLO);

    let signer = Signer::es256("https://ci.test");
    root.put_issuer("ci", &signer.issuer()).await.ok();
    let form = format!(
        "Action=AssumeRoleWithWebIdentity&RoleSessionName=build\
         &RoleArn=arn:aws:iam::{}:role/any&WebIdentityToken={}",
        text(&key["AWSAccountId"]),
        signer.jwt("job")
    );
    let sts = TestCaller::new(Client::builder([endpoint]).ca_file(&cluster.ca).unwrap(), "").client;
    let assumed = ok_text(sts.send(Request::usage("/").raw(FORM, form)).await);
    for expected in ["<SecretAccessKey>", "<SubjectFromWebIdentityToken>job<"] {
        assert!(assumed.contains(expected), "{assumed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acme_and_vault_pki_issue_through_a_follower() {
    const NAME: &str = "www.example";
    let (cluster, follower) = start_with_follower().await;
    let TestCaller { client, principal } = TestCaller::root(&cluster).at(follower);
    let ca = CreateCa { name: "shop".into(), subject: "CN=Shop".into(), ..CreateCa::default() };
    client.create_ca(&ca).await.unwrap();
    let profile = PutProfile {
        requesters: vec![principal],
        dns_names: vec![NAME.into()],
        usages: vec![CertificateUsage::Server],
        max_ttl: Span::from_hours(24),
        ..PutProfile::default()
    };
    client.put_profile("shop", "web", &profile).await.unwrap();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([NAME.into()]).unwrap();
    params.distinguished_name = DistinguishedName::new();
    let csr = params.serialize_request(&key).unwrap();

    let binding = CreateAcmeBinding { name: "web".into(), dns_names: vec![NAME.into()] };
    let binding = client.create_acme_binding("shop", "web", &binding).await.unwrap();
    let account = Account::register(&client, binding).await.unwrap();
    let chain = account.order(&client, NAME, csr.der()).await.unwrap();
    assert_eq!(certified_key(&chain), key.subject_public_key_info());

    let sign = request("POST /v1/shop/sign/web", &json!({"csr": csr.pem().unwrap()}));
    let signed = ok_json(cluster.vault(follower).send(sign).await);
    assert_eq!(certified_key(text(&signed["data"]["certificate"])), key.subject_public_key_info());
}

/// Returns the `SubjectPublicKeyInfo` of the first certificate in a PEM chain.
fn certified_key(chain: &str) -> Vec<u8> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).unwrap();
    pem.parse_x509().unwrap().public_key().raw.to_vec()
}

/// Returns the body of a response that must have the status 200.
#[track_caller]
fn ok_text(sent: Result<Response, client::Error>) -> String {
    let response = sent.unwrap();
    let body = String::from_utf8_lossy(&response.body).into_owned();
    assert_eq!(response.status, 200, "{body}");
    body
}

#[track_caller]
fn ok_json(sent: Result<Response, client::Error>) -> Value {
    serde_json::from_str(&ok_text(sent)).unwrap()
}
