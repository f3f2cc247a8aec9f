//! Tests the CLI's key commands for every key type against a real cluster.

mod input;

use std::fs;

use chaos_tests::dev_cluster::{DevCluster, Plan};
use chaos_tests::joining_node::{run, said};
use serde_json::Value;
use tempfile::TempDir;

/// A cluster and a working directory for the CLI's input and output files.
struct Desk {
    cluster: DevCluster,
    folder: TempDir,
}

impl Desk {
    /// Runs a `strongroom` command and checks its exit code. Returns stdout, plus stderr if the
    /// command fails.
    async fn ends(&self, words: &str, code: i32) -> String {
        let mut command = self.cluster.operator_command(&words.split(' ').collect::<Vec<_>>());
        let output = run(command.current_dir(&self.folder)).await;
        assert_eq!(output.status.code(), Some(code), "{words}: {}", said(&output));
        if code == 0 { String::from_utf8(output.stdout).expect("text") } else { said(&output) }
    }

    async fn answer(&self, words: &str) -> Value {
        serde_json::from_str(&self.ends(&format!("{words} -o json"), 0).await).expect("JSON")
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.folder.path().join(name), bytes).expect("written");
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.folder.path().join(name)).expect("it is there")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_of_every_kind_are_brought_used_and_retired_by_commands() {
    let cluster = DevCluster::start(&Plan { nodes: 1, ..Plan::default() }).await;
    cluster.permit_export(&cluster.token).await;
    let desk = Desk { cluster, folder: tempfile::tempdir().expect("a folder") };
    desk.write("small", "what do ya want for nothing?");
    desk.write("large", vec![7; 200_000]);

    files_of_any_size_are_signed(&desk).await;
    an_imported_key_computes_the_published_mac(&desk).await;
    a_key_leaves_and_comes_back(&desk).await;
    both_sides_get_the_same_secret(&desk).await;
    a_key_goes_through_its_life(&desk).await;
}

async fn files_of_any_size_are_signed(desk: &Desk) {
    desk.ends("key create releases --algorithm ecdsa-p384", 0).await;
    desk.ends("sign -k releases large --out large.sig", 0).await;
    desk.ends("verify -k releases large --signature-file large.sig", 0).await;
    let wrong = desk.ends("verify -k releases small --signature-file large.sig", 2).await;
    assert!(wrong.contains("the signature is not valid"), "{wrong}");

    desk.ends("key create edwards --algorithm ed25519", 0).await;
    assert!(desk.ends("sign -k edwards large", 1).await.contains("--scheme ed25519ph"));
    let options = "-k edwards large --scheme ed25519ph --encoding jws";
    let signed = desk.answer(&format!("sign {options}")).await;
    let signature = signed["signature"].as_str().expect("text");
    desk.ends(&format!("verify {options} --signature {signature}"), 0).await;

    let csr = desk.ends("key csr releases --subject CN=shop --san dns:shop.example", 0).await;
    assert!(csr.starts_with("-----BEGIN CERTIFICATE REQUEST-----"), "{csr}");
    desk.ends("key certificate releases", 2).await;
    let certificate =
        desk.ends("key certificate releases --subject CN=shop --self-signed 1d", 0).await;
    desk.write("chain.pem", certificate.replace('\n', "\r\n"));
    desk.ends("key certificate releases --store chain.pem", 0).await;
    assert_eq!(desk.ends("key certificate releases", 0).await, certificate);
}

/// Checks an imported HMAC key against test case 1 of RFC 4231.
async fn an_imported_key_computes_the_published_mac(desk: &Desk) {
    desk.write("short.hex", "0b0b\r\n");
    desk.ends("key import hooks short.hex --hex --algorithm hmac-sha256", 1).await;
    desk.ends("key show hooks", 2).await;
    desk.write("hooks.hex", "0b".repeat(20) + "\r\n");
    desk.ends("key import hooks hooks.hex --hex --algorithm hmac-sha256", 0).await;
    desk.write("greeting", "Hi There");
    desk.ends("mac -k hooks greeting --out greeting.mac", 0).await;
    let published = "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7";
    assert_eq!(hex::encode(desk.read("greeting.mac")), published);
    desk.ends("verify-mac -k hooks small --mac-file greeting.mac", 2).await;

    let large = desk.answer("mac -k hooks large").await;
    desk.write("digest", crypto::sha256(&desk.read("large")));
    assert_eq!(large["of"], "sha-256");
    assert_eq!(large["mac"], desk.answer("mac -k hooks digest").await["mac"]);
    desk.ends(
        &format!("verify-mac -k hooks large --mac {}", large["mac"].as_str().expect("text")),
        0,
    )
    .await;
}

async fn a_key_leaves_and_comes_back(desk: &Desk) {
    desk.ends("key export releases --out never", 2).await;
    assert!(!desk.folder.path().join("never").exists());
    desk.ends("key create own --algorithm ecdsa-p256 --export plaintext", 0).await;
    desk.ends("key export own --out own.der", 0).await;
    desk.ends("key import twin own.der --algorithm ecdsa-p256", 0).await;
    assert_eq!(desk.ends("key public-key twin", 0).await, desk.ends("key public-key own", 0).await);

    let recipient = crypto::seal::Recipient::generate().expect("a key");
    desk.write("recipient", recipient.public());
    let exported = desk.answer("key export own --recipient recipient").await;
    let bytes = |name: &str| {
        wire::Bytes64::parse(exported[name].as_str().expect("text")).expect("base64").0
    };
    let opened = recipient.open(&bytes("info"), &bytes("sealed")).expect("it opens");
    opened.expose(|material| assert_eq!(material, desk.read("own.der")));

    desk.ends("key create transport --algorithm aes-256-kwp", 0).await;
    desk.ends("wrap -k transport --export own --out own.wrapped", 0).await;
    desk.ends("unwrap -k transport own.wrapped --out own.unwrapped", 0).await;
    assert_eq!(desk.read("own.unwrapped"), desk.read("own.der"));
}

async fn both_sides_get_the_same_secret(desk: &Desk) {
    for name in ["alice", "bob"] {
        desk.ends(&format!("key create {name} --algorithm x25519"), 0).await;
        desk.write(name, desk.ends(&format!("key public-key {name}"), 0).await);
    }
    let hers = desk.answer("agree -k alice bob").await;
    assert!(hers["shared_secret"].is_string());
    assert_eq!(hers["shared_secret"], desk.answer("agree -k bob alice").await["shared_secret"]);

    desk.ends("key create kem --algorithm ml-kem-768", 0).await;
    let made = desk.answer("encapsulate -k kem").await;
    desk.write("capsule", made["ciphertext"].as_str().expect("text"));
    assert_eq!(
        desk.answer("decapsulate -k kem capsule").await["shared_secret"],
        made["shared_secret"]
    );
}

async fn a_key_goes_through_its_life(desk: &Desk) {
    let state = async |words: &str| desk.answer(words).await["state"].clone();
    let create = "key create orders --activate-at 30d --max-uses 1 --destruction-unused-for 1h";
    assert_eq!(state(create).await, "pre_active");
    assert_eq!(state("key activate orders").await, "enabled");
    desk.ends("encrypt -k orders small --out sealed", 0).await;
    assert!(desk.ends("data-key -k orders", 2).await.contains("limit_reached"));
    desk.ends("key update orders --max-uses none", 0).await;
    desk.ends("data-key -k orders", 0).await;
    let used = desk.ends("key list --order-by last_used -o name", 0).await;
    assert_eq!(used.lines().next(), Some("orders"));

    assert_eq!(state("key suspend orders").await, "suspended");
    desk.ends("data-key -k orders", 2).await;
    assert_eq!(
        state("key compromise orders --reason leaked --occurred-at 0s").await,
        "compromised"
    );
    desk.ends("decrypt sealed", 2).await;
    assert_eq!(
        desk.ends("decrypt sealed --accept-compromised", 0).await.as_bytes(),
        desk.read("small")
    );
    let shown = desk.ends("key show orders", 0).await;
    assert!(
        ["leaked", "last used", "suspended"].iter().all(|told| shown.contains(told)),
        "{shown}"
    );
    desk.ends("key destroy orders", 2).await;
    assert_eq!(state("key destroy orders --force").await, "destruction_scheduled");
}
