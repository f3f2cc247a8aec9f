//! Tests reads from a bucket in which a lifecycle rule has archived some objects.

use std::net::SocketAddr;

use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};

use crate::e2e::support::audit::{eventually, run_cli};

const PREFIX: &str = "kms";
/// What S3 returns for `GetObject` on an archived object. SeaweedFS has no archive classes.
const ARCHIVED: &str = "<Error><Code>InvalidObjectState</Code><Message>The operation is not valid \
                        for the object's storage class</Message></Error>";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archived_backup_stops_a_read_only_if_it_could_be_newer() {
    let bucket = Bucket::start().await.unwrap();
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    run_cli(&cluster, "key create orders", 0);
    let section = bucket.node_config(PREFIX).replace("'24h'", "'1s'\ncontinuous = false");
    cluster.reconfigure(0, |config| config + &section).await;
    let list = async || {
        let objects = bucket.list(PREFIX, ".age").await.unwrap().into_keys();
        objects.filter(|name| name.contains("/strongroom-")).collect::<Vec<_>>()
    };
    eventually("two backups", async || list().await.len() >= 2).await;
    let between = wire::Time::now();
    let count = list().await.len();
    eventually("later backups", async || list().await.len() >= count + 2).await;
    cluster.kill(0);
    cluster.await_exit(0).await;
    let names = list().await;
    let (newest, older) = names.split_last().unwrap();

    let verify = async |archived: &[String], options: &str, code: i32| {
        let line = format!("backup verify {} {options}", Bucket::url(PREFIX));
        let mut command = cluster.cli_command(&line.split_whitespace().collect::<Vec<_>>());
        bucket.grant_read_access(command.as_std_mut());
        let proxy = start_proxy(bucket.address, archived.to_vec()).await;
        command.env("AWS_ENDPOINT_URL", format!("http://{proxy}"));
        let output = run(command.arg("--identity").arg(&bucket.identity)).await;
        let printed = output_text(&output);
        assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
        let is_named = archived.iter().any(|name| printed.contains(name));
        assert!(is_named && printed.contains("InvalidObjectState"), "{printed}");
        printed
    };
    assert!(verify(older, "", 0).await.contains("warning: ignored"));
    let only_newest = std::slice::from_ref(newest);
    assert!(verify(only_newest, "", 1).await.contains("thaw"));
    assert!(verify(only_newest, "--accept-incomplete", 0).await.contains("incomplete"));
    verify(only_newest, &format!("--until {between}"), 0).await;
    verify(older, &format!("--until {between}"), 1).await;
}

/// Forwards requests to `server`, except downloads of the objects in `archived`.
async fn start_proxy(server: SocketAddr, archived: Vec<String>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, server, archived.clone()));
        }
    });
    address
}

/// Serves one request without a body.
async fn forward(
    mut client: TcpStream,
    server: SocketAddr,
    archived: Vec<String>,
) -> std::io::Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }
    if archived.iter().any(|name| head.contains(&format!("/{name} "))) {
        let length = ARCHIVED.len();
        let response = format!(
            "HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{ARCHIVED}"
        );
        return client.write_all(response.as_bytes()).await;
    }
    let mut server = TcpStream::connect(server).await?;
    server.write_all(head.replacen("\r\n", "\r\nconnection: close\r\n", 1).as_bytes()).await?;
    copy(&mut server, &mut client).await.map(drop)
}
