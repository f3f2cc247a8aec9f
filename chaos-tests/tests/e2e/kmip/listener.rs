//! The certificates of the KMIP listener and of its clients, made and tried with OpenSSL.

use std::fs;
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::joining_node::output_text;
use wire::Minting;

use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::one_node;
use crate::e2e::support::until;

fn shell(cluster: &DevCluster, script: &str) -> String {
    let mut command = Command::new("sh");
    output_text(&command.args(["-c", script]).current_dir(cluster.folder()).output().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_rsa_certificate_serves_appliances_and_failed_handshakes_are_logged() {
    let mut cluster = one_node(Minting::Open).await;
    shell(
        &cluster,
        "new() { name=$1; shift; openssl req -x509 -nodes -subj /CN=$name -keyout $name.key -out $name.pem \"$@\"; }
         new server -newkey rsa:2048; new weak -newkey rsa:1024; new issuer -newkey ed25519
         new client -newkey rsa:2048 -CA issuer.pem -CAkey issuer.key
         cat issuer.pem client.pem > bundle.pem",
    );
    let register = |file| format!("client-certificate create db --role user --certificate {file}");
    assert!(run_cli(&cluster, &register("weak.pem"), 2).contains("RSA of 2048"));
    run_cli(&cluster, &register("bundle.pem"), 0);
    let listed = run_cli(&cluster, "client-certificate list -o json", 0);
    let spki = "openssl pkey -in client.key -pubout -outform DER | sha256sum | cut -c1-32";
    assert!(listed.contains(shell(&cluster, spki).trim()), "{listed}");

    let address = cluster.nodes[0].kmip_address.clone().unwrap();
    let connect = format!(
        "openssl s_client -connect {address} -tls1_2 -cipher ECDHE-RSA-AES256-GCM-SHA384 \
         -cert client.pem -key client.key < /dev/null"
    );
    let file = |name: &str| cluster.folder().join(name).display().to_string();
    let own =
        format!("[kmip]\ncertificate = {:?}\nkey = {:?}", file("server.pem"), file("server.key"));
    cluster.reconfigure(0, |config| config).await;
    assert!(shell(&cluster, &connect).contains("handshake failure"));
    let log = cluster.log_since_restart(0);
    let is_logged = || fs::read_to_string(&log).unwrap().contains("handshake failed");
    until("the failure is logged", Duration::from_mins(1), is_logged).await;

    cluster.reconfigure(0, |config| config.replace("[kmip]", &own)).await;
    let printed = shell(&cluster, &connect);
    assert!(printed.contains("Cipher is ECDHE-RSA-AES256-GCM-SHA384"), "{printed}");
}
