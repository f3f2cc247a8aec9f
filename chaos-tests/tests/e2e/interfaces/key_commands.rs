//! Tests the CLI's key commands for every key type against a real cluster.

mod input;

use std::fs;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::Value;
use tempfile::TempDir;

/// A cluster and a working directory for the CLI's input and output files.
struct CliFixture {
    cluster: DevCluster,
    folder: TempDir,
}

impl CliFixture {
    /// Runs a `strongroom` command and checks its exit code. Returns stdout, plus stderr if the
    /// command fails.
    async fn run(&self, args: &str, code: i32) -> String {
        let mut command = self.cluster.cli_command(&args.split(' ').collect::<Vec<_>>());
        let output = run(command.current_dir(&self.folder)).await;
        assert_eq!(output.status.code(), Some(code), "{args}: {}", output_text(&output));
        if code == 0 {
            String::from_utf8(output.stdout).expect("text")
        } else {
            output_text(&output)
        }
    }

    async fn run_json(&self, args: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{args} -o json"), 0).await).expect("JSON")
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.folder.path().join(name), bytes).expect("written");
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.folder.path().join(name)).expect("the file exists")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cli_imports_uses_and_retires_every_kind_of_key() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    cluster.permit_export(&cluster.token).await;
    let fixture = CliFixture { cluster, folder: tempfile::tempdir().expect("a folder") };
    fixture.write("small", "what do ya want for nothing?");
    fixture.write("large", vec![7; 200_000]);

    files_of_any_size_are_signed(&fixture).await;
    an_imported_key_computes_the_published_mac(&fixture).await;
    export_and_import_round_trip(&fixture).await;
    both_sides_get_the_same_secret(&fixture).await;
    key_lifecycle_commands_work(&fixture).await;
}

async fn files_of_any_size_are_signed(fixture: &CliFixture) {
    fixture.run("key create releases --algorithm ecdsa-p384", 0).await;
    fixture.run("sign -k releases large --out large.sig", 0).await;
    fixture.run("verify -k releases large --signature-file large.sig", 0).await;
    let wrong = fixture.run("verify -k releases small --signature-file large.sig", 2).await;
    assert!(wrong.contains("the signature is not valid"), "{wrong}");

    fixture.run("key create edwards --algorithm ed25519", 0).await;
    assert!(fixture.run("sign -k edwards large", 1).await.contains("--scheme ed25519ph"));
    let options = "-k edwards large --scheme ed25519ph --encoding jws";
    let signed = fixture.run_json(&format!("sign {options}")).await;
    let signature = signed["signature"].as_str().expect("text");
    fixture.run(&format!("verify {options} --signature {signature}"), 0).await;

    let csr = fixture.run("key csr releases --subject CN=shop --san dns:shop.example", 0).await;
    assert!(csr.starts_with("-----BEGIN CERTIFICATE REQUEST-----"), "{csr}");
    fixture.run("key certificate releases", 2).await;
    let certificate =
        fixture.run("key certificate releases --subject CN=shop --self-signed 1d", 0).await;
    fixture.write("chain.pem", certificate.replace('\n', "\r\n"));
    fixture.run("key certificate releases --store chain.pem", 0).await;
    assert_eq!(fixture.run("key certificate releases", 0).await, certificate);
    let root = fixture.run("key certificate edwards --subject CN=root --self-signed 1d", 0).await;
    fixture.write("chain.pem", format!("{root}{certificate}"));
    fixture.run("key certificate releases --store chain.pem", 0).await;
    assert_eq!(fixture.run("key certificate releases", 0).await, format!("{certificate}{root}"));
}

/// Checks an imported HMAC key against test case 1 of RFC 4231.
async fn an_imported_key_computes_the_published_mac(fixture: &CliFixture) {
    fixture.write("short.hex", "0b0b\r\n");
    fixture.run("key import hooks short.hex --hex --algorithm hmac-sha256", 1).await;
    fixture.run("key show hooks", 2).await;
    fixture.write("hooks.hex", "0b".repeat(20) + "\r\n");
    fixture.run("key import hooks hooks.hex --hex --algorithm hmac-sha256", 0).await;
    fixture.write("greeting", "Hi There");
    fixture.run("mac -k hooks greeting --out greeting.mac", 0).await;
    let published = "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7";
    assert_eq!(hex::encode(fixture.read("greeting.mac")), published);
    fixture.run("verify-mac -k hooks small --mac-file greeting.mac", 2).await;

    let large = fixture.run_json("mac -k hooks large").await;
    assert_eq!(large["of"], "prefixed-sha-256");
    let digest = crypto::sha256(&fixture.read("large"));
    let prefixed = [&b"strongroom/mac-of-sha-256/1"[..], &digest].concat();
    fixture.write("digest", digest);
    fixture.write("prefixed", prefixed);
    let mac = large["mac"].as_str().expect("text");
    for (file, code) in [("large", 0), ("digest", 2), ("prefixed", 2)] {
        fixture.run(&format!("verify-mac -k hooks {file} --mac {mac}"), code).await;
    }
    // This is the MAC that 0.5.0 made of the large file.
    fixture.run("mac -k hooks digest --out old.mac", 0).await;
    for (options, code) in [("large", 2), ("large --bare-digest", 0), ("digest --bare-digest", 1)] {
        fixture.run(&format!("verify-mac -k hooks {options} --mac-file old.mac"), code).await;
    }
}

async fn export_and_import_round_trip(fixture: &CliFixture) {
    fixture.run("key export releases --out never", 2).await;
    assert!(!fixture.folder.path().join("never").exists());
    fixture.run("key create own --algorithm ecdsa-p256 --export plaintext", 0).await;
    fixture.run("key export own --out own.der", 0).await;
    fixture.run("key import twin own.der --algorithm ecdsa-p256", 0).await;
    assert_eq!(
        fixture.run("key public-key twin", 0).await,
        fixture.run("key public-key own", 0).await
    );

    let recipient = crypto::seal::Recipient::generate().expect("a key");
    fixture.write("recipient", recipient.public());
    let exported = fixture.run_json("key export own --recipient recipient").await;
    let bytes = |name: &str| {
        wire::Bytes64::parse(exported[name].as_str().expect("text")).expect("base64").0
    };
    let decrypted = recipient.open(&bytes("info"), &bytes("sealed")).expect("decryption succeeds");
    decrypted.expose(|material| assert_eq!(material, fixture.read("own.der")));

    fixture.run("key create transport --algorithm aes-256-kwp", 0).await;
    fixture.run("wrap -k transport --export own --out own.wrapped", 0).await;
    fixture.run("unwrap -k transport own.wrapped --out own.unwrapped", 0).await;
    assert_eq!(fixture.read("own.unwrapped"), fixture.read("own.der"));
}

async fn both_sides_get_the_same_secret(fixture: &CliFixture) {
    for name in ["alice", "bob"] {
        fixture.run(&format!("key create {name} --algorithm x25519"), 0).await;
        fixture.write(name, fixture.run(&format!("key public-key {name}"), 0).await);
    }
    let hers = fixture.run_json("agree -k alice bob").await;
    assert!(hers["shared_secret"].is_string());
    assert_eq!(
        hers["shared_secret"],
        fixture.run_json("agree -k bob alice").await["shared_secret"]
    );

    fixture.run("key create kem --algorithm ml-kem-768", 0).await;
    let created = fixture.run_json("encapsulate -k kem").await;
    fixture.write("capsule", created["ciphertext"].as_str().expect("text"));
    assert_eq!(
        fixture.run_json("decapsulate -k kem capsule").await["shared_secret"],
        created["shared_secret"]
    );
}

async fn key_lifecycle_commands_work(fixture: &CliFixture) {
    let state = async |args: &str| fixture.run_json(args).await["state"].clone();
    let create = "key create orders --activate-at 30d --max-uses 1 --destruction-unused-for 1h";
    assert_eq!(state(create).await, "pre_active");
    assert_eq!(state("key activate orders").await, "enabled");
    fixture.run("encrypt -k orders small --out sealed", 0).await;
    assert!(fixture.run("data-key -k orders", 2).await.contains("limit_reached"));
    fixture.run("key update orders --max-uses none", 0).await;
    fixture.run("data-key -k orders", 0).await;
    let used = fixture.run("key list --order-by last_used -o name", 0).await;
    assert_eq!(used.lines().next(), Some("orders"));

    assert_eq!(state("key suspend orders").await, "suspended");
    fixture.run("data-key -k orders", 2).await;
    assert_eq!(
        state("key compromise orders --reason leaked --occurred-at 0s").await,
        "compromised"
    );
    fixture.run("decrypt sealed", 2).await;
    assert_eq!(
        fixture.run("decrypt sealed --accept-compromised", 0).await.as_bytes(),
        fixture.read("small")
    );
    let output = fixture.run("key show orders", 0).await;
    assert!(
        ["leaked", "last used", "suspended"].iter().all(|expected| output.contains(expected)),
        "{output}"
    );
    fixture.run("key destroy orders", 2).await;
    assert_eq!(state("key destroy orders --force").await, "destruction_scheduled");

    let tip = "strongroom key release-name orders";
    assert!(fixture.run("key create orders", 2).await.contains(tip));
    let old = fixture.run_json("key release-name orders").await;
    let renamed = format!("deleted-{}", old["id"].as_str().expect("text"));
    fixture.run("key create orders", 0).await;
    fixture.run(&format!("key cancel-destruction {renamed}"), 0).await;
    let restore = format!("key restore-name {renamed}");
    assert!(!fixture.run(&restore, 2).await.contains(tip), "the new key is in use");
    fixture.run("key destroy orders --force", 0).await;
    assert!(fixture.run(&restore, 2).await.contains(tip));
    fixture.run("key release-name orders", 0).await;
    assert_eq!(fixture.run_json(&restore).await["name"], "orders");
}
