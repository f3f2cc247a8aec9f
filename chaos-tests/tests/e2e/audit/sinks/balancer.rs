//! Tests that no audit record is lost during outages of the syslog (rsyslog) and HTTP servers that
//! receive them, whether these are reached directly or through HAProxy.

use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, reserve_address};
use chaos_tests::issuer::{Authority, Name};
use tokio::process::{Child, Command};

use crate::e2e::audit::receivers::{Receivers, leaves};
use crate::e2e::support::audit::{encrypt_times, eventually, run_cli, start_with_encrypts};

/// The ways in which a node reaches a server that receives audit records: directly, or through
/// HAProxy with or without health checks. If the server is down, HAProxy with health checks closes
/// connections at once; without them it first retries for three seconds.
const ROUTES: [(&str, Option<&str>); 3] =
    [("direct", None), ("checked", Some("check inter 200 fall 1 rise 1")), ("unchecked", Some(""))];

fn start(folder: &Path, program: &str, arguments: &[&str]) -> Child {
    let path = format!("{}:/usr/sbin", std::env::var("PATH").unwrap());
    Command::new(program)
        .env("PATH", path)
        .args(arguments)
        .current_dir(folder)
        .kill_on_drop(true)
        .spawn()
        .expect(program)
}

fn haproxy(folder: &Path, name: &str, listeners: &str) -> Child {
    let defaults =
        "global\nmaxconn 100\ndefaults\ntimeout connect 5s\ntimeout client 1m\ntimeout server 1m\n";
    fs::write(folder.join(name), format!("{defaults}{listeners}")).unwrap();
    start(folder, "haproxy", &["-db", "-q", "-f", name])
}

fn listener(mode: &str, front: SocketAddr, server: &str) -> String {
    format!("listen l{}\nmode {mode}\nbind {front}\nserver s {server}\n", front.port())
}

fn rsyslog(folder: &Path, inputs: &str) -> Child {
    let dir = folder.display();
    let config = format!(
        r#"global(defaultNetstreamDriverCAFile="{dir}/clients.pem"
            defaultNetstreamDriverCertFile="{dir}/logs.pem" defaultNetstreamDriverKeyFile="{dir}/logs.key")
        module(load="imtcp")
        template(name="line" type="string" string="%msg%\n")
        template(name="file" type="string" string="{dir}/%inputname%.got")
        action(type="omfile" dynaFile="file" template="line")
        {inputs}"#
    );
    fs::write(folder.join("rsyslog.conf"), config).unwrap();
    start(folder, "rsyslogd", &["-n", "-iNONE", "-f", &format!("{dir}/rsyslog.conf")])
}

/// Sets up TLS for syslog delivery: a client certificate for the node, and a self-signed server
/// certificate for rsyslog, as is common in practice.
async fn set_up_certificates(cluster: &mut DevCluster, folder: &Path) {
    let ca = Authority::new("Clients");
    let client = ca.certificate(&[Name::Common("kms")]);
    fs::write(folder.join("clients.pem"), &ca.root_pem).unwrap();
    fs::write(folder.join("client.pem"), client.chain_pem + &client.key_pem).unwrap();
    let settings = format!(
        "[audit]\nclient_certificate = '{0}/client.pem'\nclient_key = '{0}/client.pem'",
        folder.display()
    );
    cluster.reconfigure(0, |it| it.replace("[audit]", &settings)).await;
    let arguments: Vec<_> =
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=logs -keyout logs.key -out logs.pem"
            .split(' ')
            .collect();
    assert!(start(folder, "openssl", &arguments).wait().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_outage_is_reported_and_every_record_arrives_afterwards() {
    let mut cluster = start_with_encrypts(&ClusterOptions::default(), 1).await;
    let folder = cluster.folder().to_owned();
    set_up_certificates(&mut cluster, &folder).await;
    let (Receivers { http, .. }, _running) = Receivers::start(&folder).await;
    // Put a relay in front of the HTTP server that receives audit records, so that the test can
    // simulate an outage by stopping the relay.
    let web = reserve_address();
    let relay = listener("tcp", web, &http.replace("localhost", "127.0.0.1"));

    let mut sinks = Vec::new();
    let mut balanced = String::new();
    let mut inputs = String::new();
    for kind in ["plain", "lines", "tls", "webhook", "otlp"] {
        for (route, server_options) in ROUTES {
            let name = format!("{kind}-{route}");
            let (mode, mut address) = if matches!(kind, "webhook" | "otlp") {
                ("http", web)
            } else {
                ("tcp", reserve_address())
            };
            let settings = match kind {
                "tls" => {
                    r#"streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid""#
                }
                "lines" => r#"supportOctetCountedFraming="off""#,
                _ => "",
            };
            if mode == "tcp" {
                let ip = address.ip();
                let port = address.port();
                writeln!(
                    inputs,
                    r#"input(type="imtcp" name="{name}" address="{ip}" port="{port}" {settings})"#
                )
                .unwrap();
            }
            if let Some(options) = server_options {
                let server = format!("{address} {options}");
                address = reserve_address();
                balanced += &listener(mode, address, &server);
            }
            let options = match kind {
                "plain" => format!("syslog --address {address}"),
                "lines" => format!("syslog --address {address} --framing newline"),
                "tls" => format!("syslog --address {address} --tls --ca logs.pem"),
                "webhook" => format!("webhook --url http://{address}/{name} --secret-file secret"),
                _ => format!(
                    "otlp --url http://{address}/{name}/v1/logs --authorization-file secret"
                ),
            };
            run_cli(&cluster, &format!("audit sinks add {name} --position 0 --kind {options}"), 0);
            sinks.push(name);
        }
    }
    let client = cluster.client();
    let _balancer = haproxy(&folder, "balancer.cfg", &balanced);
    // Do not write an audit record for each read. Otherwise the test's own status polling would
    // create records that are still in transit when it stops the receiving servers.
    run_cli(&cluster, "cluster settings --audit-reads counted", 0);

    // In each round the servers that receive audit records are first down. Then the syslog server
    // is up but rejects the node's connections, and finally all of them work.
    for _ in 0..2 {
        let first = encrypt_times(&cluster, 1).await;
        let last = encrypt_times(&cluster, 100).await;
        for name in &sinks {
            eventually(name, async || client.sink(name).await.unwrap().failure.is_some()).await;
            assert!(client.sink(name).await.unwrap().position <= first, "{name}");
        }
        let mut rejecting = rsyslog(&folder, &format!("$AllowedSender TCP, 192.0.2.1\n{inputs}"));
        eventually("rsyslog closes the connection", async || {
            !client
                .sink("plain-direct")
                .await
                .unwrap()
                .failure
                .expect("it still fails")
                .contains("refused")
        })
        .await;
        rejecting.kill().await.unwrap();

        let receivers = [rsyslog(&folder, &inputs), haproxy(&folder, "relay.cfg", &relay)];
        for name in &sinks {
            let file = folder.join(format!("{name}.got"));
            eventually(name, async || leaves(&file).range(..=last).copied().eq(0..=last)).await;
        }
        eventually("all are idle", async || {
            client.sinks().await.unwrap().sinks.iter().all(|it| it.lag == 0 && it.failure.is_none())
        })
        .await;
        for mut receiver in receivers {
            receiver.kill().await.unwrap();
        }
    }
}
