//! Tests the node-level parts of access control: client addresses behind proxies, recovery from a
//! lockout, and namespaces in backups.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{NodeFiles, output_text, run};
use client::{Client, Place};
use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wire::{Code, CreateKey, CreateNamespace, Decrypt, Encrypt, KeyState, Minting, PutPolicy};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const TRUSTED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const OTHER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
const TRUSTED_PROXY_CONFIG: &str = "[api]\ntrusted_proxies = ['127.0.0.2']\n";
/// A PROXY protocol v2 header for a connection from 192.0.2.1.
const PROXY_HEADER: &[u8] =
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x01\x7f\0\0\x01\xc3\x50\x20\xfb";

/// A mock TCP load balancer that connects to a node from a given address and can prepend a PROXY
/// header.
struct Balancer {
    address: SocketAddr,
    _task: JoinSet<()>,
}

impl Balancer {
    async fn start(own: Ipv4Addr, node: SocketAddr, first: &'static [u8]) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        let address = listener.local_addr().expect("the listener is bound");
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut relays = JoinSet::<io::Result<_>>::new();
            while let Ok((mut near, _)) = listener.accept().await {
                relays.spawn(async move {
                    let socket = TcpSocket::new_v4()?;
                    socket.bind((own, 0).into())?;
                    let mut far = socket.connect(node).await?;
                    far.write_all(first).await?;
                    copy_bidirectional(&mut near, &mut far).await
                });
            }
        });
        Self { address, _task: task }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_trusted_proxies_set_the_source_and_operators_end_a_lockout() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let leader = cluster.leader().await;
    let by_header = (leader + 1) % 3;
    let by_protocol = (leader + 2) % 3;
    cluster.reconfigure(by_header, |text| text.replace("[api]\n", TRUSTED_PROXY_CONFIG)).await;
    let relaying = format!("{TRUSTED_PROXY_CONFIG}proxy_protocol = true\n");
    cluster.reconfigure(by_protocol, |text| text.replace("[api]\n", &relaying)).await;
    let client = cluster.client();
    client.create_key(&key("card")).await.expect("a key");
    let only_from = r#"forbid(principal, action == Action::"encrypt", resource)
        unless { context.forwarded && context.source.isInRange(ip("192.0.2.0/24")) };"#;
    client.put_policy(&Place::Namespace, "office", &policy(only_from)).await.expect("a policy");

    let none: &[u8] = b"";
    let calls = [
        (by_header, TRUSTED, none, "198.51.100.1, 192.0.2.9:4711, 127.0.0.2", Some("192.0.2.9")),
        (by_header, TRUSTED, none, "192.0.2.9, 198.51.100.1", Some("198.51.100.1")),
        (by_header, TRUSTED, none, "192.0.2.9, unknown", Some("")),
        (by_header, OTHER, none, "192.0.2.9", Some("127.0.0.3")),
        (by_header, TRUSTED, PROXY_HEADER, "192.0.2.9", None),
        (by_protocol, TRUSTED, PROXY_HEADER, "198.51.100.1", Some("192.0.2.1")),
        (by_protocol, TRUSTED, none, "192.0.2.9", Some("127.0.0.2")),
        (by_protocol, OTHER, PROXY_HEADER, "192.0.2.9", None),
    ];
    for (number, (node, from, first, forwarded_for, source)) in calls.into_iter().enumerate() {
        let node = cluster.nodes[node].address.parse().expect("an address");
        let balancer = Balancer::start(from, node, first).await;
        let id = format!("call-{number}");
        let caller = Client::builder([balancer.address.to_string()]).ca_file(&cluster.ca);
        let caller = caller.and_then(|it| it.token(&cluster.token).build()).expect("a client");
        let caller = caller.pinned(0).with_header("x-forwarded-for", forwarded_for);
        let caller = caller.and_then(|it| it.with_header("x-request-id", &id)).expect("headers");
        let response =
            caller.encrypt("card", &secret("4111")).await.map(drop).map_err(|it| it.code());
        let expected = match source {
            Some(source) if source.starts_with("192.0.2.") => Ok(()),
            Some(_) => Err(Some(Code::Forbidden)),
            // The node does not accept this PROXY header, so the TLS handshake fails.
            None => Err(None),
        };
        assert_eq!(response, expected, "{id}");
        if let Some(source) = source {
            assert_eq!(recorded_source(&client, &id).await, source, "{id}");
        }
    }

    let everybody = policy("forbid(principal, action, resource);");
    client.put_policy(&Place::Cluster, "oops", &everybody).await.expect("a policy");
    let locked =
        client.delete_policy(&Place::Cluster, "oops").await.expect_err("the forbid applies");
    assert_eq!(locked.code(), Some(Code::Forbidden));
    let follower = &cluster.nodes[(cluster.leader().await + 1) % 3];
    let mut recover = Command::new(binary());
    recover.args(["recover-access", "--ttl", "10m", "--config"]).arg(&follower.config);
    let token = stdout_text(&run(recover.arg("--operator-key").arg(&cluster.operator_key)).await);
    let rescuer = client.with_token(&token).expect("a token");
    let rejected = rescuer.key("card").await.expect_err("only access is exempt from the forbid");
    assert_eq!(rejected.code(), Some(Code::Forbidden));
    rescuer.delete_policy(&Place::Cluster, "oops").await.expect("recovery is exempt");
    client.key("card").await.expect("access is restored");
    let caller = rescuer.whoami().await.expect("the token is valid");
    let left = caller.expires_at.expect("the token expires").0 - wire::Time::now().0;
    assert!(caller.bindings.len() == 5 && (500_000..=601_000).contains(&left), "{caller:?}");
}

async fn recorded_source(auditor: &Client, request_id: &str) -> String {
    let query = [("request_id", Some(request_id.to_owned()))];
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(entry) = auditor.audit_entries(&query).await.expect("entries").entries.pop() {
            return entry.source;
        }
        assert!(Instant::now() < deadline, "{request_id} is not recorded");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_operators_bootstrap_recover_access_and_restore_namespaces() {
    let folder = tempfile::tempdir().expect("a folder");
    let node_files = NodeFiles::create(folder.path(), "n1", Hsm::Embedded);
    let config = fs::read_to_string(&node_files.config).expect("the file exists");
    let relaying = format!("{TRUSTED_PROXY_CONFIG}proxy_protocol = true\n");
    fs::write(&node_files.config, config.replace("[api]\n", &relaying)).expect("written");
    let server = node_files.clone().serve().await;
    let run_local = async |line: &str| strongroom(folder.path(), line, &[]).await;

    // Health checks with a PROXY header also work before the node belongs to a cluster.
    let balancer = Balancer::start(TRUSTED, node_files.listen_addresses[0], PROXY_HEADER).await;
    let live = format!("https://{}/v1/sys/live", balancer.address);
    stdout_text(&run(Command::new("curl").args(["-fsSk", "--noproxy", "*", &live])).await);

    let both = "--config config.toml --operator-key a.pem --operator-key b.pem";
    let bootstrapped = stdout_json(&run_local(&format!("init {both} --threshold 2")).await);
    let client = connect(&node_files, &bootstrapped).await;
    assert_eq!(client.settings().await.expect("settings").minting, Some(Minting::Within));

    let recover = "recover-access --config config.toml";
    let file = "--change recovery.json";
    assert_fails(&run_local(&format!("{recover} --operator-key a.pem")).await, "1 of 2 signatures");
    assert_fails(
        &run_local(&format!("{recover} --operator-key a.pem --ttl 25h")).await,
        "from 1s to 24h",
    );
    stdout_text(&run_local("cluster operators public --operator-key stranger.pem").await);
    assert_fails(
        &run_local(&format!("{recover} --operator-key stranger.pem")).await,
        "is not an operator",
    );
    assert_fails(&run_local(&format!("{recover} {file}")).await, "0 of 2 signatures");
    let sign = async |file: &str, key: &str| {
        stdout_text(&run_local(&format!("recover-access {file} --operator-key {key}.pem")).await)
    };
    sign(file, "a").await;
    // A request to recover admin access must be rejected if only one of its two signatures is from
    // a registered operator.
    fs::copy(folder.path().join("recovery.json"), folder.path().join("odd.json")).expect("copied");
    sign("--change odd.json", "stranger").await;
    assert_fails(&run_local(&format!("{recover} --change odd.json")).await, "signatures");
    sign(file, "b").await;
    let token = stdout_text(&run_local(&format!("{recover} {file}")).await);
    client.with_token(&token).expect("a token").whoami().await.expect("the token is valid");
    assert_fails(&run_local(&format!("{recover} {file}")).await, "begin with a new file");
    let again = replay_recovery(&node_files, &folder.path().join("recovery.json")).await;
    assert!(again.contains("another change"), "the cluster takes a statement twice: {again}");

    let mut sealed = Vec::new();
    for name in ["red", "blue"] {
        let namespace = CreateNamespace { name: name.into(), ..CreateNamespace::default() };
        client.create_namespace(&namespace).await.expect("a namespace");
        let tenant = client.in_namespace(name);
        for name in ["card", "old"] {
            tenant.create_key(&key(name)).await.expect("a key");
        }
        let ciphertext = tenant.encrypt("card", &secret(name)).await.expect("sealed").ciphertext;
        sealed.push(Decrypt { ciphertext, ..Decrypt::default() });
    }
    let no_random = policy(r#"forbid(principal, action == Action::"draw_random", resource);"#);
    let red = client.in_namespace("red");
    red.put_policy(&Place::Namespace, "kept", &no_random).await.expect("a policy");

    let address = node_files.listen_addresses[0].to_string();
    let variables = [
        ("STRONGROOM_ADDR", address.as_str()),
        ("STRONGROOM_TOKEN", &token),
        ("STRONGROOM_CACERT", bootstrapped["ca"].as_str().expect("PEM")),
    ];
    let run_remote =
        async |line: &str| stdout_text(&strongroom(folder.path(), line, &variables).await);
    let recipient = stdout_text(&run_local("backup keygen --out identity").await);
    run_remote(&format!("backup --recipient {recipient} --out backup --without-kit")).await;
    red.disable_key("old").await.expect("disabled after the backup");
    run_remote("backup tombstones --operator-key a.pem --operator-key b.pem --out tombstones")
        .await;
    drop(server);
    fs::remove_dir_all(&node_files.data_dir).expect("only the slot is left");

    let verified = stdout_json(
        &run_local("backup verify backup --identity identity --without-kit -o json").await,
    );
    let restore =
        format!("restore {both} --from backup --identity identity --tombstones tombstones");
    let restored = stdout_json(&run_local(&restore).await);
    for report in [&verified, &restored] {
        let counted = (&report["keys"], &report["keys_by_namespace"]);
        assert_eq!(counted, (&json!(4), &json!({"blue": 2, "red": 2})));
    }
    let _server = node_files.clone().start();
    let client = connect(&node_files, &restored).await;
    for (own, name, old) in [(0, "red", KeyState::Disabled), (1, "blue", KeyState::Enabled)] {
        let tenant = client.in_namespace(name);
        let decrypted = tenant.decrypt("card", &sealed[own]).await.expect("decryption succeeds");
        decrypted.plaintext.expose(|decrypted| assert_eq!(decrypted, name.as_bytes()));
        let crossed = tenant.decrypt("card", &sealed[1 - own]).await.expect_err("another key's");
        assert_eq!(crossed.code(), Some(Code::CryptographicFailure));
        assert_eq!(tenant.key("old").await.expect("the key exists").state, old, "{name}");
    }
    client.in_namespace("red").policy(&Place::Namespace, "kept").await.expect("policies are kept");
    assert_eq!(client.settings().await.expect("settings").minting, Some(Minting::Within));
    let dropped = client.with_token(&token).expect("a token").whoami().await.expect_err("dropped");
    assert_eq!(dropped.code(), Some(Code::Unauthenticated));
}

/// Posts an operator-signed request to recover admin access directly to the node's admin socket, so
/// that only the server validates it and not the CLI. Returns the response.
async fn replay_recovery(node_files: &NodeFiles, file: &Path) -> String {
    let signed: Value =
        serde_json::from_slice(&fs::read(file).expect("the file exists")).expect("JSON");
    let each: Vec<wire::Bytes64> =
        serde_json::from_value(signed["signatures"].clone()).expect("base64");
    let signatures = wire::Bytes64(each.into_iter().flat_map(|one| one.0).collect());
    let body = json!({"statement": signed["statement"], "signatures": signatures, "ttl": "1h"});
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--noproxy", "*", "--unix-socket"])
        .arg(node_files.data_dir.join("admin.sock"));
    curl.args(["-H", "content-type: application/json", "-d", &body.to_string()]);
    output_text(&run(curl.arg("http://localhost/v1/recover-access")).await)
}

/// Waits until the node serves, and returns a client with the token and CA that `init` or `restore`
/// printed.
async fn connect(node_files: &NodeFiles, bootstrapped: &Value) -> Client {
    let field = |name: &str| bootstrapped[name].as_str().expect("a string").to_owned();
    let builder = Client::builder([node_files.listen_addresses[0].to_string()]).ca_pem(field("ca"));
    let client = builder.token(field("token")).build().expect("a client");
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while let Err(error) = client.cluster().await {
        assert!(Instant::now() < deadline, "{error}");
        sleep(Duration::from_millis(50)).await;
    }
    client
}

async fn strongroom(folder: &Path, line: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(binary());
    run(command.current_dir(folder).args(line.split(' ')).envs(variables.iter().copied())).await
}

fn stdout_text(output: &Output) -> String {
    assert!(output.status.success(), "{}", output_text(output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn stdout_json(output: &Output) -> Value {
    serde_json::from_str(&stdout_text(output)).expect("JSON")
}

fn assert_fails(output: &Output, expected: &str) {
    let has_failed = output.status.code() == Some(1) && output.stdout.is_empty();
    assert!(
        has_failed && output_text(output).contains(expected),
        "{expected}: {}",
        output_text(output)
    );
}

fn key(name: &str) -> CreateKey {
    CreateKey { name: name.into(), ..CreateKey::default() }
}

fn secret(text: &str) -> Encrypt {
    Encrypt { plaintext: text.as_bytes().to_vec().into(), ..Encrypt::default() }
}

fn policy(text: &str) -> PutPolicy {
    PutPolicy { text: text.into(), ..PutPolicy::default() }
}
