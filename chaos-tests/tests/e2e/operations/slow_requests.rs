//! Slows down one part of a cluster at a time, and checks that the log and the trace name it.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use chaos_tests::aws::AwsCaller;
use chaos_tests::bad_disk::BadDisk;
use chaos_tests::collector::{Collector, Span};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, PeerNetwork, reserve_address};
use chaos_tests::proxy::Link;
use chaos_tests::quirks::Quirks;
use chaos_tests::{kmip, requirements};
use serde_json::{Value, json};

use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::{REQUEST_TIMEOUT, TestCaller, one_node, text};
use crate::e2e::support::keys::HELLO;
use crate::e2e::support::metric;

const CALLER_SPAN: &str = "b7ad6b7169203331";
const AAD: &str = "dGVuYW50LTQ3MTE=";
const FOLLOWER: usize = 0;
const LEADER: usize = 2;

/// Returns a new trace id, and a `traceparent` whose flags ask not to sample it.
fn new_trace() -> (String, String) {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let trace_id = format!("{:032x}", NEXT.fetch_add(1, Ordering::Relaxed));
    let header = format!("00-{trace_id}-{CALLER_SPAN}-00");
    (trace_id, header)
}

/// Waits for the node's lines about slow requests that have this value in a field.
async fn slow_lines(cluster: &DevCluster, node: usize, field: &str, value: &str) -> Vec<Value> {
    let read = || -> Vec<Value> {
        let log = fs::read_to_string(cluster.log_since_restart(node)).unwrap();
        let lines = log.lines().flat_map(serde_json::from_str::<Value>);
        lines.filter(|line| line["message"] == "slow request" && line[field] == value).collect()
    };
    eventually(&format!("a line with {field} {value}"), async || !read().is_empty()).await;
    read()
}

/// Waits for the span that continues the caller's trace, and for a span of `stage`. Returns the former.
async fn request_span(collector: &Collector, trace_id: &str, stage: &str) -> Span {
    let find = |field: &str, value: &str| {
        let mut spans = collector.spans().into_iter();
        spans.find(|span| span.json["traceId"] == trace_id && span.json[field] == value)
    };
    let request = || find("name", stage).and(find("parentSpanId", CALLER_SPAN));
    eventually(&format!("a trace with {stage}"), async || request().is_some()).await;
    request().unwrap()
}

/// Sends a request to the follower, and returns the stage that its log line and its trace blame.
async fn slowest_stage(
    cluster: &DevCluster,
    collector: &Collector,
    call: &str,
    body: Value,
) -> String {
    let (trace_id, header) = new_trace();
    let request_id = format!("slow-{trace_id}");
    let caller = TestCaller::root(cluster).at(FOLLOWER).with_header("traceparent", &header);
    let response = caller.with_header("x-request-id", &request_id).send(call, body).await;
    let lines = slow_lines(cluster, FOLLOWER, "request_id", &request_id).await;
    let [line] = &lines[..] else { panic!("{lines:?}") };
    println!("{line}");
    assert_eq!(line["trace_id"], trace_id);
    assert_eq!(line["outcome"], response.code());
    assert!(cluster.nodes.iter().any(|node| line["forwarded_to"] == node.name));
    let stage = text(&line["slowest_stage"]);
    let span = request_span(collector, &trace_id, stage).await;
    assert_eq!(span.attributes["strongroom.slowest_stage"], stage);
    assert_eq!(span.node, cluster.nodes[FOLLOWER].name);
    let counter = format!("strongroom_slow_requests_total{{stage=\"{stage}\"}}");
    let histogram = format!("strongroom_request_stage_seconds_count{{stage=\"{stage}\"}}");
    for name in [counter, histogram] {
        assert!(metric(cluster, FOLLOWER, &name).await > Some(0), "{name}");
    }
    stage.to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_disk_softhsm_or_link_and_a_paused_leader_are_named() {
    let options = ClusterOptions {
        hsm: Hsm::SoftHsm,
        network: PeerNetwork::Proxied,
        ..ClusterOptions::three_nodes()
    };
    let mut cluster = DevCluster::start(&options).await;
    let collector = Collector::start().await.unwrap();
    let hsm = Quirks::install(&cluster.nodes[LEADER].config);
    let library = BadDisk::build_library(cluster.folder()).unwrap();
    let disks = BadDisk::new(cluster.folder()).unwrap();
    for node in (0..3).rev() {
        let environment = &mut cluster.nodes[node].environment;
        let (_, preloaded) = environment.iter_mut().find(|(name, _)| name == "LD_PRELOAD").unwrap();
        *preloaded = format!("{} {}", preloaded.display(), library.display()).into();
        let (name, control) = disks.variable();
        environment.push((name.into(), control.into()));
        // The delays must not cause an election.
        let sections = format!(
            "[raft]\nheartbeat = '500ms'\nelection_min = '1500ms'\nelection_max = '2s'\n\
             [traces]\nendpoint = '{}'\n[log]\nslow_request = '300ms'\n",
            collector.endpoint
        );
        cluster.reconfigure(node, |config| config.replace("[log]\n", &sections)).await;
    }
    cluster.make_leader(LEADER).await;
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "k", "algorithm": "aes-256-gcm", "protection": "hsm"}))
        .await;
    root.at(FOLLOWER).encrypt("default", "k").await.ok();
    let encrypt = || {
        slowest_stage(&cluster, &collector, "POST /v1/keys/k/encrypt", json!({"plaintext": HELLO}))
    };

    hsm.set("slow=400");
    assert_eq!(encrypt().await, "hsm");
    hsm.set("");

    let proxy = cluster.proxy.as_ref().unwrap();
    let slow_link = Link::with_round_trip(Duration::from_millis(400));
    proxy.set(FOLLOWER, LEADER, slow_link);
    assert_eq!(encrypt().await, "forward");
    proxy.replace([((LEADER, 0), slow_link), ((LEADER, 1), slow_link)].into());
    assert_eq!(encrypt().await, "commit");
    proxy.heal();
    cluster.await_caught_up().await;

    disks.slow_down(Duration::from_millis(400)).unwrap();
    assert_eq!(encrypt().await, "disk");
    let create = slowest_stage(&cluster, &collector, "POST /v1/keys", json!({"name": "other"}));
    assert_eq!(create.await, "disk");
    disks.slow_down(Duration::ZERO).unwrap();

    cluster.pause(LEADER);
    assert_eq!(encrypt().await, "leader_wait");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_protocol_is_logged_and_traced_without_secrets() {
    let mut cluster = one_node(wire::Minting::Open).await;
    let collector = Collector::start().await.unwrap();
    cluster.nodes[0].environment = vec![
        ("OTEL_EXPORTER_OTLP_ENDPOINT".into(), collector.endpoint.clone().into()),
        ("OTEL_TRACES_SAMPLER".into(), "parentbased_always_on".into()),
    ];
    cluster
        .reconfigure(0, |config| config.replace("[log]\n", "[log]\nslow_request = '0s'\n"))
        .await;
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "k"})).await;
    let node = &cluster.nodes[0];

    for protocol in ["rest", "vault", "aws"] {
        let (trace_id, header) = new_trace();
        let response = match protocol {
            "rest" => {
                let caller =
                    root.with_header("traceparent", &header).with_header("x-request-id", "r-1");
                caller
                    .send("POST /v1/keys/k/encrypt", json!({"plaintext": HELLO, "aad": AAD}))
                    .await
                    .response
            }
            "vault" => {
                let caller = TestCaller { client: cluster.vault(0), ..root.clone() }
                    .with_header("traceparent", &header);
                caller
                    .send("POST /v1/transit/encrypt/k", json!({"plaintext": HELLO}))
                    .await
                    .response
            }
            _ => {
                let caller = AwsCaller::new(
                    node.aws_endpoint.as_ref().unwrap(),
                    &cluster.ca,
                    REQUEST_TIMEOUT,
                );
                let caller = caller.unwrap().with_header("traceparent", &header).unwrap();
                caller
                    .send("Encrypt", &json!({"KeyId": "alias/k", "Plaintext": HELLO}))
                    .await
                    .unwrap()
            }
        };
        assert!(response.status.is_success(), "{response:?}");
        let leaf = response.headers[wire::header::AUDIT].to_str().unwrap();
        let record = root.client.audit_entry(leaf.parse().unwrap()).await.unwrap();
        assert_eq!(record.details["trace_id"], trace_id);
        let line = &slow_lines(&cluster, 0, "trace_id", &trace_id).await[0];
        assert_eq!(line["protocol"], protocol);
        assert_eq!(line["request_id"], record.request_id);
        let span = request_span(&collector, &trace_id, "authorization").await;
        assert_eq!(span.attributes["strongroom.leaf"], leaf);
    }
    let identity = kmip::Identity::of_dev_cluster(&cluster.ca).unwrap();
    let mut connection = identity.connect(node.kmip_address.as_ref().unwrap()).await.unwrap();
    connection.call(kmip::requests::locate([])).await.unwrap().unwrap();
    slow_lines(&cluster, 0, "protocol", "kmip").await;

    root.with_header("x-request-id", "r-2").encrypt("default", "missing").await;
    assert_eq!(slow_lines(&cluster, 0, "request_id", "r-2").await[0]["outcome"], "not_found");

    let log = fs::read_to_string(cluster.log_since_restart(0)).unwrap();
    let written = format!("{:?}{log}", collector.spans());
    for secret in [HELLO, "hello world", AAD, "tenant-4711", &cluster.token] {
        assert!(!written.contains(secret), "{secret}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jaeger_receives_one_trace_from_two_nodes() {
    let otlp = reserve_address();
    let query = reserve_address();
    let mut jaeger = tokio::process::Command::new(requirements::tool("JAEGER_BIN"));
    jaeger.arg(format!("--collector.otlp.http.host-port={otlp}"));
    jaeger.arg(format!("--query.http-server.host-port={query}"));
    for unused in [
        "admin.http",
        "collector.grpc-server",
        "collector.http-server",
        "collector.otlp.grpc",
        "query.grpc-server",
    ] {
        jaeger.arg(format!("--{unused}.host-port={}", reserve_address()));
    }
    // Jaeger would otherwise send its own traces to the default port.
    jaeger.env("OTEL_TRACES_SAMPLER", "always_off");
    jaeger.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{otlp}"));
    let _jaeger = jaeger.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let get = |path: &str| -> Value {
        let url = format!("http://{query}/api/{path}");
        let output = Command::new("curl").args(["--silent", "--noproxy", "*", &url]).output();
        serde_json::from_slice(&output.unwrap().stdout).unwrap_or_default()
    };
    eventually("Jaeger starts", async || get("services").is_object()).await;

    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    for node in 0..3 {
        let section = format!("[traces]\nendpoint = 'http://{otlp}'\nsample = 1.0\n");
        cluster.reconfigure(node, |config| config + &section).await;
    }
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "k"})).await;
    cluster.make_leader(LEADER).await;
    cluster.await_caught_up().await;
    let response = root.at(FOLLOWER).encrypt("default", "k").await;
    let path = format!("traces/{}", root.audit_record(&response).await.details["trace_id"]);
    eventually("both nodes report", async || get(&path)["data"][0]["processes"]["p2"].is_object())
        .await;

    let trace = &get(&path)["data"][0];
    let spans = trace["spans"].as_array().unwrap();
    let describe = |span: &Value| {
        let tags = trace["processes"][text(&span["processID"])]["tags"].as_array().unwrap();
        let node = tags.iter().find(|tag| tag["key"] == "service.instance.id").unwrap();
        format!("{} on {}", text(&span["operationName"]), text(&node["value"]))
    };
    let with_parent = |span: &Value| {
        let parent = spans.iter().find(|other| other["spanID"] == span["references"][0]["spanID"]);
        format!("{} > {}", parent.map_or("root".into(), describe), describe(span))
    };
    let edges: BTreeSet<_> = spans.iter().map(with_parent).collect();
    let [follower, leader] = [FOLLOWER, LEADER].map(|node| &cluster.nodes[node].name);
    for edge in [
        format!("root > encrypt on {follower}"),
        format!("encrypt on {follower} > forward on {follower}"),
        format!("forward on {follower} > encrypt on {leader}"),
        format!("encrypt on {leader} > authorization on {leader}"),
        format!("encrypt on {leader} > commit on {leader}"),
    ] {
        assert!(edges.contains(&edge), "no {edge} in {edges:#?}");
    }
}
