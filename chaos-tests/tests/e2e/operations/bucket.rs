//! Tests backups in a bucket of a real S3 server, and the commands that read them from there.

use std::collections::BTreeMap;
use std::fs;
use std::process::Output;

use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::{JoiningNode, NodeFiles, output_text, run};
use client::{Client, Request};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use wire::{Bytes64, CreateKey, Decrypt, Encrypt, KeyState};

use crate::e2e::support::audit::{eventually, run_cli, small_segments, start_with_encrypts};

const PREFIX: &str = "kms/production";

/// A cluster with a recovery kit, which backs up to a bucket.
struct Production {
    cluster: DevCluster,
    bucket: Bucket,
    /// The options that name the kit's shares.
    shares: String,
}

impl Production {
    /// Configures the bucket, and waits for the first full backup.
    async fn back_up(mut cluster: DevCluster, bucket: Bucket) -> Self {
        let key = cluster.operator_key.display();
        let create =
            format!("recovery-kit create --shares 2 --threshold 2 --out kit --operator-key {key}");
        run_cli(&cluster, &create, 0);
        let shares = fs::read_dir(cluster.folder().join("kit")).unwrap();
        let shares: Vec<_> =
            shares.map(|share| share.unwrap().path().display().to_string()).collect();
        cluster.reconfigure(0, |config| config + &bucket.node_config(PREFIX)).await;
        let production = Self { cluster, bucket, shares: shares.join(" ") };
        eventually("a full backup", async || production.verify("").await.status.success()).await;
        production
    }

    /// Runs a command with the identity, and with credentials that can only read the bucket.
    async fn read_bucket(&self, line: &str) -> Output {
        let mut command = self.cluster.cli_command(&line.split_whitespace().collect::<Vec<_>>());
        self.bucket.grant_read_access(command.as_std_mut());
        run(command.arg("--identity").arg(&self.bucket.identity)).await
    }

    async fn verify(&self, options: &str) -> Output {
        self.read_bucket(&format!("backup verify {} -o json {options}", Bucket::url(PREFIX))).await
    }

    /// Waits until the bucket has a state with this number of keys.
    async fn await_stored_keys(&self, keys: usize, options: &str) {
        eventually(&format!("{keys} keys in the bucket"), async || {
            let output = self.verify(options).await;
            output.status.success() && report(&output)["keys"] == keys
        })
        .await;
    }

    fn empty_node(&self, name: &str) -> NodeFiles {
        NodeFiles::create(&self.cluster.folder().join(name), name, Hsm::Embedded)
    }

    async fn restore(&self, node: &NodeFiles, options: &str) -> Output {
        self.read_bucket(&format!(
            "restore --config {} --from {} --operator-key {} --kit-share {} {options}",
            node.config.display(),
            Bucket::url(PREFIX),
            self.cluster.operator_key.display(),
            self.shares
        ))
        .await
    }

    async fn restore_and_start(&self, node: NodeFiles, options: &str) -> (JoiningNode, Client) {
        let restored = report(&self.restore(&node, options).await);
        let builder = Client::builder([node.listen_addresses[0].to_string()]);
        let builder = builder.ca_file(&self.cluster.ca).unwrap();
        let client = builder.token(restored["token"].as_str().unwrap()).build().unwrap();
        let node = node.start();
        eventually("the restored node serves", async || client.cluster().await.is_ok()).await;
        (node, client)
    }
}

#[track_caller]
fn report(output: &Output) -> Value {
    assert!(output.status.success(), "{}", output_text(output));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Creates a key, and encrypts its name.
async fn create_and_encrypt(client: &Client, name: &str) -> Bytes64 {
    client.create_key(&CreateKey { name: name.into(), ..CreateKey::default() }).await.unwrap();
    let request = Encrypt { plaintext: name.as_bytes().to_vec().into(), ..Encrypt::default() };
    client.encrypt(name, &request).await.unwrap().ciphertext
}

async fn assert_decrypts(client: &Client, name: &str, ciphertext: Bytes64) {
    let decrypted = client.decrypt(name, &Decrypt { ciphertext, ..Decrypt::default() }).await;
    assert!(decrypted.unwrap().plaintext.expose(|bytes| bytes == name.as_bytes()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_drill_and_restore_read_the_increments_and_the_audit_archive() {
    let cluster = start_with_encrypts(&small_segments(1), 256).await;
    let mut production = Production::back_up(cluster, Bucket::start().await.unwrap()).await;
    let client = production.cluster.client();
    client.disable_key("k").await.unwrap();
    let ciphertext = create_and_encrypt(&client, "later").await;
    production.await_stored_keys(2, "").await;
    let first_segment = format!("audit-{:020}.age", 0);
    eventually("the audit archive", async || {
        !production.bucket.list(PREFIX, &first_segment).await.unwrap().is_empty()
    })
    .await;
    let oldest_records = async |client: &Client| {
        let query = [("order", Some("oldest".into())), ("page_size", Some("200".into()))];
        json!(client.audit_entries(&query).await.unwrap().entries)
    };
    let records = oldest_records(&client).await;
    production.cluster.kill(0);

    let url = Bucket::url(PREFIX);
    let drill = format!("backup drill {url} -o json --share {}", production.shares);
    let drill = report(&production.read_bucket(&drill).await);
    assert!(drill["passed"] == true && drill["keys"] == 2, "{drill}");

    let node = production.empty_node("restored");
    let (_node, restored) = production.restore_and_start(node, "").await;
    assert_decrypts(&restored, "later", ciphertext).await;
    assert_eq!(restored.key("k").await.unwrap().state, KeyState::Disabled);
    assert_eq!(oldest_records(&restored).await, records);

    // Credentials that the server rejects say nothing about the backup, so the drill has no result.
    let line = format!("backup drill {url} --share {}", production.shares);
    let mut drill = production.cluster.cli_command(&line.split(' ').collect::<Vec<_>>());
    production.bucket.grant_read_access(drill.as_std_mut());
    drill.env("AWS_SECRET_ACCESS_KEY", "mistyped");
    let output = run(drill.arg("--identity").arg(&production.bucket.identity)).await;
    let printed = output_text(&output);
    assert!(
        output.status.code() == Some(1) && printed.contains("SignatureDoesNotMatch"),
        "{printed}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rehearsal_changes_neither_the_objects_nor_the_restore_of_production() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut production = Production::back_up(cluster, Bucket::start().await.unwrap()).await;
    let production_id = production.cluster.status().await.cluster_id;
    let ciphertext = create_and_encrypt(&production.cluster.client(), "orders").await;
    production.await_stored_keys(1, "").await;
    // Production stops for now, so that every change in the bucket comes from the rehearsal.
    production.cluster.terminate(0);
    production.cluster.await_exit(0).await;
    let before = production.bucket.list(PREFIX, "").await.unwrap();

    let node = production.empty_node("rehearsal");
    let config = fs::read_to_string(&node.config).unwrap() + &production.bucket.node_config(PREFIX);
    fs::write(&node.config, config).unwrap();
    let (_node, rehearsal) = production.restore_and_start(node, "").await;
    let rehearsal_id = rehearsal.cluster().await.unwrap().cluster_id;
    rehearsal.disable_key("orders").await.unwrap();
    for number in 0..20 {
        create_and_encrypt(&rehearsal, &format!("trial-{number}")).await;
    }
    production.await_stored_keys(21, &format!("--cluster {rehearsal_id}")).await;
    let mut after = production.bucket.list(PREFIX, "").await.unwrap();
    after.retain(|name, _| before.contains_key(name) || name.contains(&production_id));
    assert_eq!(after, before);

    production.cluster.restart(0).await;
    let later = create_and_encrypt(&production.cluster.client(), "later").await;
    let choice = format!("--cluster {production_id}");
    let accepted = format!("{choice} --accept-superseded");
    production.await_stored_keys(2, &accepted).await;
    // The rehearsal does not supersede the cluster that is still running.
    let drill =
        format!("backup drill {} --record --share {}", Bucket::url(PREFIX), production.shares);
    let drill = production.read_bucket(&drill).await;
    assert!(drill.status.success(), "{}", output_text(&drill));
    production.cluster.kill(0);

    let node = production.empty_node("restored");
    let ambiguous = production.restore(&node, "").await;
    let printed = output_text(&ambiguous);
    assert!(!ambiguous.status.success(), "{printed}");
    for expected in ["--cluster", &production_id, &rehearsal_id] {
        assert!(printed.contains(expected), "{printed}");
    }
    let refused = production.restore(&node, &choice).await;
    let printed = output_text(&refused);
    assert!(!refused.status.success() && printed.contains("was a rehearsal"), "{printed}");
    let (_node, restored) = production.restore_and_start(node, &accepted).await;
    assert_decrypts(&restored, "orders", ciphertext).await;
    assert_decrypts(&restored, "later", later).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_backup_is_uploaded_in_parts_to_a_bucket_with_object_lock() {
    // Each key has 3 kB, and so has the stored result of its creation. A part has 8 MiB.
    const KEYS: usize = 1_500;
    let bucket = Bucket::start_with_object_lock().await.unwrap();
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.direct(0);
    let labels: BTreeMap<_, _> =
        (0..16).map(|number| (format!("l{number:062}"), "v".repeat(63))).collect();
    let create = async |number| {
        let key = json!({"name": format!("k{number}"), "description": "d".repeat(1024), "labels": labels});
        client
            .send(Request::usage("/v1/keys").json(&key).unwrap())
            .await
            .unwrap()
            .json::<Value>()
            .unwrap();
    };
    stream::iter(0..KEYS).map(&create).buffer_unordered(32).count().await;

    let production = Production::back_up(cluster, bucket).await;
    create_and_encrypt(&production.cluster.client(), "later").await;
    production.await_stored_keys(KEYS + 1, "").await;
    let mut objects = production.bucket.list(PREFIX, "").await.unwrap();
    objects.retain(|name, _| name.contains("/strongroom-"));
    assert!(objects.values().any(|object| object.etag.ends_with("-2")), "{objects:?}");
    for name in objects.keys() {
        let headers = production.bucket.request("HEAD", &format!("/{name}"), "").await.unwrap();
        assert!(headers.contains("X-Amz-Object-Lock-Mode: COMPLIANCE"), "{name}: {headers}");
    }
}
