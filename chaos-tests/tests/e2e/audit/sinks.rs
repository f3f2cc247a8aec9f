//! Tests that audit sinks receive every record, despite sink outages and leader failures.

mod balancer;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Signal};
use client::Request;
use http::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::e2e::audit::receivers::{Receivers, SECRET, leaves, records};
use crate::e2e::support::audit::{
    change, each_entry, encrypt_times, eventually, run_cli, small_segments, start_with_encrypts,
};
use crate::e2e::support::{figure, metric, size};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_sink_gets_every_leaf() {
    let mut cluster = start_with_encrypts(&ClusterOptions::three_nodes(), 20).await;
    let client = cluster.client();
    let folder = cluster.folder().to_owned();
    let (Receivers { http, https, syslog, syslog_tls, .. }, _running) =
        Receivers::start(&folder).await;
    let received_file = |name: &str| folder.join(format!("{name}.got"));
    let sinks = [
        (
            "webhook",
            format!(
                "webhook --url https://{https}/webhook --ca receivers.pem --secret-file secret"
            ),
        ),
        ("otlp", format!("otlp --url http://{http} --authorization-file secret")),
        ("syslog", format!("syslog --address {syslog}")),
        ("syslog-tls", format!("syslog --address {syslog_tls} --tls --ca receivers.pem")),
        // All three nodes write to this same file.
        ("file", format!("file --path {}", received_file("file").display())),
    ];
    for (name, options) in &sinks {
        run_cli(&cluster, &format!("audit sinks add {name} --position 0 --kind {options}"), 0);
    }
    run_cli(
        &cluster,
        "audit sinks add own --kind file --path own --key k --action rotate_key,decrypt",
        0,
    );
    let untrusted = format!(
        "--url https://{https}/untrusted --ca {} --secret-file secret",
        cluster.ca.display()
    );
    run_cli(&cluster, &format!("audit sinks add untrusted --kind webhook {untrusted}"), 0);
    // The credentials of audit sinks are stored encrypted. Rotate the KEK, to check that the next
    // leader can still decrypt them.
    run_cli(&cluster, "cluster rotate-kek --wait", 0);
    let (_, rotated) = change(&client, Method::POST, "/v1/keys/k/rotate", Value::Null).await;

    let mut last = 0;
    for _ in 0..size("CHAOS_KILLS", 1) {
        fs::write(folder.join("down"), "").unwrap();
        let rejected = encrypt_times(&cluster, 300).await;
        eventually("the outage shows", async || {
            let dead = client.sink("webhook").await.unwrap();
            let alive = client.sink("file").await.unwrap();
            dead.failure.is_some_and(|message| message.contains("503")) && alive.position > rejected
        })
        .await;
        let leader = cluster.leader().await;
        cluster.kill(leader);
        fs::remove_file(folder.join("down")).unwrap();
        last = encrypt_times(&cluster, 50).await;
        cluster.restart(leader).await;
        for (name, _) in &sinks {
            eventually(name, async || client.sink(name).await.unwrap().position > last).await;
        }
    }

    let mut log = BTreeMap::new();
    each_entry(&client, |entry| drop(log.insert(entry.leaf, entry.bytes.to_string()))).await;
    for (name, _) in &sinks {
        assert!(
            leaves(&received_file(name)).range(..=last).copied().eq(0..=last),
            "{name} lacks leaves"
        );
        let matches_log = |it: &Value| {
            log.get(&it["leaf"].as_u64().unwrap()).is_none_or(|bytes| it["bytes"] == **bytes)
        };
        assert!(records(&received_file(name)).iter().all(matches_log), "{name}");
    }
    figure("leaves that each of five sinks got, of as many", last + 1);
    for node in &cluster.nodes {
        eventually("each node writes its own file", async || {
            leaves(&node.data_dir.join("audit-files/own")) == [rotated].into()
        })
        .await;
    }
    eventually("a foreign certificate shows", async || {
        run_cli(&cluster, "audit status", 0).contains("certificate")
    })
    .await;
    assert!(!received_file("untrusted").exists());
    run_cli(&cluster, "audit sinks remove untrusted", 0);
    let leader = cluster.leader().await;
    eventually("none fails", async || {
        metric(&cluster, leader, "strongroom_audit_sinks_failing").await == Some(0)
    })
    .await;

    fs::rename(received_file("file"), received_file("moved")).unwrap();
    cluster.signal(leader, Signal::HUP);
    let next = encrypt_times(&cluster, 1).await;
    eventually("a new file", async || leaves(&received_file("file")).contains(&next)).await;
    assert!(!leaves(&received_file("file")).contains(&0));
    run_cli(&cluster, "audit sinks update file --position 0", 0);
    eventually("the sink is replayed", async || leaves(&received_file("file")).contains(&0)).await;

    assert!(!run_cli(&cluster, "audit sinks list -o json", 0).contains(SECRET));
    let grep = Command::new("grep").args(["-rlF", SECRET]).arg(cluster.data()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&grep.stdout), "", "the secret is stored in plaintext");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sink_goes_only_where_the_configuration_allows() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let own = listener.local_addr().unwrap();
    cluster
        .reconfigure(0, |it| {
            it.replace("files = \"/\"", &format!("hosts = ['{own}', 'siem.invalid']"))
        })
        .await;
    let client = cluster.client();
    let url = format!("http://{own}");
    let outside = cluster.folder().join("outside");
    let rejected = async |method, path: &str, body: Value, message: &str| {
        let request =
            Request::change(method, format!("/v1/audit/{path}")).unwrap().json(&body).unwrap();
        let problem = client.send(request).await.unwrap().problem().expect(message);
        assert!(
            problem.status == 422 && problem.detail.as_ref().unwrap().contains(message),
            "{body}: {problem:?}"
        );
    };
    for (kind, options, message) in [
        ("file", json!({"path": outside}), "inside the directory"),
        ("file", json!({"path": "../node.json"}), "inside the directory"),
        ("file", json!({"path": "a", "keep": 0}), "from 1 to 1000"),
        ("file", json!({"url": url}), "not for the kind file"),
        ("webhook", json!({"url": url}), "`options.secret` must be given"),
        ("webhook", json!({"url": "http://siem.invalid", "secret": "s"}), "loopback only"),
        ("otlp", json!({"url": "http://siem.invalid", "authorization": "s"}), "loopback only"),
        ("otlp", json!({"url": url, "authorization": "a\r\nb: c"}), "one line"),
        ("syslog", json!({"address": "other.invalid:514"}), "does not list"),
        ("syslog", json!({"address": "siem.invalid"}), "`host:port`"),
        ("syslog", json!({"address": own, "tls": true, "ca": "none"}), "certificates in PEM"),
    ] {
        rejected(Method::POST, "sinks", json!({"kind": kind, "options": options}), message).await;
    }
    assert_eq!(client.sinks().await.unwrap().sinks, []);

    let sink = json!({"id": "o", "kind": "otlp", "options": {"url": url, "authorization": SECRET}});
    change(&client, Method::POST, "/v1/audit/sinks", sink).await;
    for (patch, message) in [
        (json!({"options": {"url": format!("{url}/thief")}}), "given again"),
        (json!({"position": 1_000_000}), "must be from 0 to"),
        (json!({"filter": {"outcome": "denied,lost"}}), "expected some of"),
    ] {
        rejected(Method::PATCH, "sinks/o", patch, message).await;
    }
    let id = cluster.token.split('.').nth(1).unwrap();
    for (filter, expected) in [
        (format!("--principal {id},cluster"), format!("token:{id},cluster")),
        ("--principal group:corp/ops".into(), "selects no records".into()),
        ("--action decrpyt".into(), "did you mean \"decrypt\"".into()),
    ] {
        let output = run_cli(&cluster, &format!("audit sinks update o {filter}"), 0);
        assert!(output.contains(&expected), "{output}");
    }
    run_cli(&cluster, "audit sinks update o --principal= --action= --position 0", 0);
    let with_log_key =
        json!({"witnesses": [{"url": url, "vkey": client.audit().await.unwrap().log_key}]});
    rejected(Method::PATCH, "witnesses", with_log_key, "of a cosigner").await;

    cluster.reconfigure(0, |it| it.replace("hosts = [", "hosts = [] #")).await;
    eventually("the sink is blocked", async || {
        run_cli(&cluster, "audit sinks show o", 0).contains("does not list")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sink_gets_leaves_that_its_node_dropped_for_space() {
    let mut cluster = start_with_encrypts(&small_segments(3), 1_000).await;
    cluster.reconfigure(0, |it| it.replace("2GiB", "1KiB")).await;
    // Make node 0 take a snapshot, which flushes its audit log to disk.
    cluster.make_leader(0).await;
    cluster.client().snapshot().await.unwrap();
    eventually("the node drops its segments", async || {
        cluster.direct(0).audit_tile("entries/000").await.is_err()
            && cluster.client().audit().await.unwrap().copies == 2
    })
    .await;
    let short = &cluster.nodes[0].address;
    let other = &cluster.nodes[1].address;
    assert!(run_cli(&cluster, &format!("audit show 7 --addr {short}"), 2).contains("audit status"));
    for command in ["show 7 --proof", "search --action create_key", "export --jsonl all"] {
        run_cli(&cluster, &format!("audit {command} --addr {short},{other}"), 0);
    }
    assert!(run_cli(&cluster, "audit verify all", 0).contains("all of"));
    run_cli(&cluster, "audit sinks add own --kind file --path own --position 7", 0);
    let file = cluster.nodes[0].data_dir.join("audit-files/own");
    eventually("all arrive", async || leaves(&file).range(..1_000).copied().eq(7..1_000)).await;
    for path in ["./own", "own.1"] {
        assert!(
            run_cli(&cluster, &format!("audit sinks add other --kind file --path {path}"), 2)
                .contains("with this path")
        );
    }
}

/// Checks audit delivery through an HTTP proxy. The receiving servers are addressed as
/// `behind.invalid`, which only the mock proxy resolves, so anything that arrives went through the
/// proxy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sinks_witnesses_and_issuers_are_reached_through_the_proxy() {
    let mut cluster = start_with_encrypts(&ClusterOptions::default(), 1).await;
    let (receivers, _running) = Receivers::start(cluster.folder()).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let section = format!("\n[outbound]\nproxy = 'http://{}/'\n", proxy.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = proxy.accept().await {
            tokio::spawn(tunnel(BufReader::new(stream)));
        }
    });
    cluster.reconfigure(0, |it| it + &section).await;
    let [http, https, syslog] = [&receivers.http, &receivers.https, &receivers.syslog]
        .map(|it| it.replace("localhost", "behind.invalid"));
    for (name, options) in [
        (
            "webhook",
            format!(
                "webhook --url https://{https}/webhook --ca receivers.pem --secret-file secret"
            ),
        ),
        ("syslog", format!("syslog --address {syslog}")),
        ("direct", format!("webhook --url http://{}/direct --secret-file secret", receivers.http)),
    ] {
        run_cli(&cluster, &format!("audit sinks add {name} --position 0 --kind {options}"), 0);
        eventually(name, async || {
            leaves(&cluster.folder().join(format!("{name}.got"))).contains(&0)
        })
        .await;
    }
    let client = cluster.client();
    let witness = json!({"url": format!("http://{http}"), "vkey": receivers.vkey});
    change(&client, Method::PATCH, "/v1/audit/witnesses", json!({"witnesses": [witness]})).await;
    eventually("it cosigns", async || client.witnesses().await.unwrap().witnesses[0].size > 0)
        .await;
    // OIDC discovery must use the HTTP proxy too. The mock server behind the proxy answers every
    // GET with 501, so that status proves that the request got through.
    let put = run_cli(
        &cluster,
        &format!("issuer put corp --url https://{https} --ca-file receivers.pem --audience a"),
        0,
    );
    assert!(put.contains("status 501"), "{put}");
}

async fn tunnel(mut client: BufReader<TcpStream>) -> Option<()> {
    let mut head = String::new();
    while client.read_line(&mut head).await.ok()? > 2 {}
    let port: u16 =
        head.strip_prefix("CONNECT behind.invalid:")?.split(' ').next()?.parse().ok()?;
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.ok().map(drop)
}
