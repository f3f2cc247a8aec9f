//! Tests a cluster whose nodes use different HSMs: the embedded token, SoftHSM 2 and Kryoptic.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::{NodeFiles, output_text};
use chaos_tests::requirements::tool;
use client::Client;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::session::UserType;
use cryptoki::types::AuthPin;
use wire::{CreateKey, Decrypt, Encrypt, Role};

use crate::e2e::operations::join::admit;
use crate::e2e::support::{figure, size, test_path, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_and_softhsm_slots_unwrap_each_others_keys() {
    each_slot_leads(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_slot_leads_and_opens_what_the_others_wrapped() {
    each_slot_leads(Some(tool("KRYOPTIC_MODULE"))).await;
}

async fn each_slot_leads(kryoptic_module: Option<PathBuf>) {
    let options = ClusterOptions { hsm: Hsm::Embedded, ..ClusterOptions::default() };
    let mut cluster = DevCluster::start(&options).await;
    let mut nodes = vec![NodeFiles::create(&folder(&cluster, "soft"), "soft", Hsm::SoftHsm)];
    nodes.extend(kryoptic_module.map(|module| kryoptic(&folder(&cluster, "kryoptic"), &module)));
    for node_files in nodes {
        let new_node = node_files.serve().await;
        let id = admit(&cluster, &new_node).await;
        new_node.add_to_cluster(&mut cluster, id);
        await_kek_everywhere(&cluster, 1).await;
    }
    for node in cluster.status().await.nodes {
        println!("{}: {}", node.name, node.hsm.expect("the HSM status is reported").profile);
    }

    // Each node in turn becomes leader, decrypts with the keys that earlier leaders created, adds
    // its own keys and rotates the KEK.
    let keys = size("CHAOS_KEYS", 10);
    let mut decrypted = 0;
    let mut values: Vec<(String, Vec<u8>)> = Vec::new();
    for round in 0..2 {
        for leader in 0..cluster.nodes.len() {
            cluster.make_leader(leader).await;
            let client = cluster.direct(leader).with_deadline(Duration::from_secs(10));
            for (key, ciphertext) in &values {
                assert_decrypts(&client, key, ciphertext).await;
                decrypted += 1;
            }
            for number in 0..keys {
                let key = format!("{}-{round}-{number}", cluster.nodes[leader].name);
                values.push((key.clone(), create_and_encrypt(&client, &key).await));
            }
            let before = cluster.status().await.kek.epoch;
            let rotated = cluster.run_cli(&["cluster", "rotate-kek"]).await;
            assert!(rotated.status.success(), "{}", output_text(&rotated));
            await_kek_everywhere(&cluster, before + 1).await;
        }
    }
    let epochs = cluster.status().await.kek.epoch;
    figure("kinds of slots in the cluster", cluster.nodes.len());
    figure("epochs of the KEK made, by each slot in turn", epochs);
    figure("values opened by a leader whose slot did not wrap their keys", decrypted);
}

async fn create_and_encrypt(client: &Client, key: &str) -> Vec<u8> {
    let create = CreateKey { name: key.to_owned(), ..CreateKey::default() };
    client.create_key(&create).await.expect("created");
    let item = Encrypt {
        plaintext: key.as_bytes().to_vec().into(),
        aad: Vec::new().into(),
        ..Encrypt::default()
    };
    client.encrypt(key, &item).await.expect("encrypted").ciphertext.0
}

async fn assert_decrypts(client: &Client, key: &str, ciphertext: &[u8]) {
    let item = Decrypt {
        ciphertext: ciphertext.to_vec().into(),
        aad: Vec::new().into(),
        ..Decrypt::default()
    };
    let decrypted = client.decrypt(key, &item).await;
    let decrypted = decrypted.unwrap_or_else(|error| panic!("{key}: {error}"));
    decrypted.plaintext.expose(|plaintext| assert_eq!(plaintext, key.as_bytes()));
}

/// Waits until every node's HSM has a KEK of at least `epoch`, and all keys are wrapped under it.
async fn await_kek_everywhere(cluster: &DevCluster, epoch: u32) {
    until_status(cluster, "every slot holds the KEK", Duration::from_mins(2), |status| {
        usize::try_from(status.kek.copies).is_ok_and(|copies| copies == cluster.nodes.len())
            && status.kek.epoch >= epoch
            && status.kek.rewrapped == status.kek.total
            && status.nodes.iter().all(|node| node.role != Some(Role::Learner))
    })
    .await;
}

fn folder(cluster: &DevCluster, name: &str) -> PathBuf {
    cluster.folder().join("data").join(name)
}

fn kryoptic(folder: &Path, module: &Path) -> NodeFiles {
    NodeFiles::with_slot(folder, "kryoptic", |pin| {
        let configuration = folder.join("kryoptic.conf");
        let file = folder.join("token.sql");
        let text =
            format!("[[slots]]\nslot = 1\ndbtype = \"sqlite\"\ndbargs = \"{}\"\n", file.display());
        fs::write(&configuration, text).expect("written");
        let output = Command::new(std::env::current_exe().expect("a test has a path"))
            .args(["--exact", &test_path(module_path!(), "make_a_kryoptic_token"), "--ignored"])
            .env("KRYOPTIC_CONF", &configuration)
            .env("TOKEN_MODULE", module)
            .env("TOKEN_PIN", pin)
            .output()
            .expect("this binary can be started");
        assert!(output.status.success(), "{}", output_text(&output));
        let slot = format!(
            "kind = 'pkcs11'\nmodule = '{}'\ntoken_label = 'kryoptic'\n\
             [hsm.environment]\nKRYOPTIC_CONF = '{}'\n",
            module.display(),
            configuration.display()
        );
        (slot, None)
    })
}

#[test]
#[ignore = "started by the test above as a child process"]
fn make_a_kryoptic_token() {
    let variable = |name| std::env::var(name).unwrap_or_else(|_| panic!("{name} must be set"));
    let pin = AuthPin::new(variable("TOKEN_PIN").into_boxed_str());
    let library = Pkcs11::new(variable("TOKEN_MODULE")).expect("a PKCS#11 library");
    library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("initialised");
    let slot = library.get_all_slots().expect("slots").remove(0);
    library.init_token(slot, &pin, "kryoptic").expect("a token");
    let session = library.open_rw_session(slot).expect("a session");
    session.login(UserType::So, Some(&pin)).expect("logged in");
    session.init_pin(&pin).expect("a PIN");
    drop(session);
    library.finalize().expect("finalized");
}
