//! Tests that requests, commands, configuration files, metrics and Helm values from earlier
//! releases still work.
//!
//! The released interface is recorded in append-only lists in `tests/released/surface`.
//! `docs/internals/testing.md` explains how a release extends them. The PKCS#11 library is checked by
//! `clients/pkcs11/src/released.rs`.

mod protocols;
mod unlisted;

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::output_text;
use chaos_tests::surface::{self, SurfaceList};
use client::Request;
use memchr::memmem;
use serde_json::Value;
use wire::{Bytes64, Code, CreateKey, Encrypt};

use crate::e2e::support::{self, figure};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/surface")
}

fn list(name: &str) -> SurfaceList {
    surface::parse(&fs::read_to_string(folder().join(name)).unwrap_or_default())
}

/// A binary's public interface, as one list for each category (routes, commands, metrics and so
/// on). The map key names the file in which that list is recorded.
type Surface = BTreeMap<&'static str, SurfaceList>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_released_is_gone() {
    // Bootstrap a new cluster instead of resuming a cached one, because some metric labels appear
    // only on a node's first start. Others appear only on a node that has peers.
    let cluster = DevCluster::bootstrap(&ClusterOptions::three_nodes()).await;
    let mut current = extract_surface(&cluster, &binary()).await;
    let values = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/strongroom/values.yaml");
    let values = fs::read_to_string(values).expect("the chart is part of the checkout");
    current.insert("helm-values.txt", surface::yaml_keys(&values));
    current.insert("problems.txt", problems());
    current.insert("words.txt", enum_values());

    let mut breaking = Vec::new();
    let mut lines = 0;
    for (name, current) in &current {
        if std::env::var("CHAOS_SURFACE").is_ok_and(|mode| mode == "extend") {
            extend(name, current);
        }
        let released = list(name);
        assert!(!released.is_empty(), "{name} is empty");
        lines += released.values().map(|lines| lines.len() + 1).sum::<usize>();
        breaking.extend(
            surface::breaking_changes(&released, current)
                .into_iter()
                .map(|it| format!("{name}: {it}")),
        );
    }
    breaking
        .extend(exit_codes(&cluster, &binary()).into_iter().map(|it| format!("exit codes: {it}")));
    breaking.extend(configuration(&binary()).into_iter().map(|it| format!("configuration: {it}")));
    figure("released lines held", lines);
    assert!(breaking.is_empty(), "breaking changes since a release:\n  {}", breaking.join("\n  "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_released_acme_xks_sts_or_pki_route_is_gone() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let breaking = unlisted::breaking_changes(&cluster).await;
    assert!(breaking.is_empty(), "breaking changes since a release:\n  {}", breaking.join("\n  "));
}

/// Adds the new routes, commands or other items in `current` to the file `name`, which records the
/// released public interface. Keeps the file's header comment.
fn extend(name: &str, current: &SurfaceList) {
    let path = folder().join(name);
    let text = fs::read_to_string(&path).unwrap_or_default();
    let header = text.lines().take_while(|line| line.starts_with('#'));
    let header: String = header.flat_map(|line| [line, "\n"]).collect();
    let all = surface::merge(&list(name), current);
    fs::write(path, header + &surface::print(&all)).expect("written");
}

/// Checks that the files in `tests/released/surface` list the whole public interface of the newest
/// release's binary.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lists_hold_all_that_was_released() {
    let program = Release::NEWEST.program();
    let cluster = DevCluster::start_release(&ReleaseOptions::new(&program)).await;
    for (name, actual) in extract_surface(&cluster, &program).await {
        let lacks = surface::breaking_changes(&actual, &list(name)).join("\n  ");
        assert!(lacks.is_empty(), "{name} does not hold what was released:\n  {lacks}");
    }
    let routes = unlisted::breaking_changes(&cluster).await;
    let failures = [routes, exit_codes(&cluster, &program), configuration(&program)].concat();
    assert!(
        failures.is_empty(),
        "the released program does otherwise:\n  {}",
        failures.join("\n  ")
    );
}

async fn extract_surface(cluster: &DevCluster, program: &Path) -> Surface {
    let request = Request::get("/v1/openapi.json");
    let document = cluster.client().call::<Value>(request).await.expect("the node responds").value;
    let (routes, schemas) = surface::http(&document);
    let mut surface = Surface::from([
        ("routes.txt", routes),
        ("schemas.txt", schemas),
        ("commands.txt", surface::commands(program)),
    ]);
    surface.insert("metrics.txt", metrics(cluster, program).await);
    surface.insert("vault.txt", protocols::vault(cluster).await);
    surface.insert("aws.txt", protocols::aws(cluster, list("aws.txt")).await);
    surface.insert("kmip.txt", protocols::kmip(cluster).await);
    surface
}

/// Returns the metrics that the nodes export after some normal requests. Metrics that appear only
/// after a failure count as present if the binary contains their name.
async fn metrics(cluster: &DevCluster, program: &Path) -> SurfaceList {
    let leader = cluster.leader().await;
    let follower = cluster.direct((leader + 1) % cluster.nodes.len());
    let key = CreateKey { name: "measured".into(), ..CreateKey::default() };
    follower.create_key(&key).await.expect("forwarding succeeds");
    let item =
        Encrypt { plaintext: b"x".to_vec().into(), aad: Bytes64::default(), ..Encrypt::default() };
    follower.encrypt("measured", &item).await.expect("forwarding succeeds");
    cluster.client().snapshot().await.expect("a snapshot");

    let mut actual = SurfaceList::new();
    for node in 0..cluster.nodes.len() {
        let text = support::metrics(cluster, node).await.expect("the node responds");
        surface::metrics(&text, &mut actual);
    }
    let program = fs::read(program).expect("it is a file");
    for (name, lines) in list("metrics.txt") {
        if !actual.contains_key(&name) && memmem::find(&program, name.as_bytes()).is_some() {
            actual.insert(name, lines);
        }
    }
    actual
}

/// Lists every API error code with its HTTP status.
fn problems() -> SurfaceList {
    let line =
        |code: &Code| (code.as_str().to_owned(), [format!("status {}", code.status())].into());
    Code::ALL.iter().map(line).collect()
}

/// Lists the values of every enum in API requests and responses.
fn enum_values() -> SurfaceList {
    macro_rules! all {
        ($($of:ident)*) => {
            SurfaceList::from([$((
                stringify!($of).to_owned(),
                wire::$of::ALL.iter().map(|word| format!("word {word}")).collect(),
            )),*])
        };
    }
    all! {
        AccessKeyKind AccessSource Algorithm ApprovalState AuditReads AuthMethod CertificateUsage
        CipherMode Consistency Encoding Export FormatWaitReason GrantOperation HashAlgorithm HsmKind
        HsmState IssuerKind JwtAlgorithm KekProtection KekState KeyDerivation KeyFinding KeyFormat
        KeyOrder KeyRisk KeyState LinkKind LoginMethod MemberRole Minting NamespaceState Origin
        Padding Phase PlaintextExport Protection Purpose RecoveryPath RevocationReason Role Scheme
        ServeOn Severity SinkKind StorageState SubjectSource SubjectType SuccessionCause
        SyslogFraming TokenKind TokenParent TokenRole TombstoneState VersionState
    }
}

/// Runs the commands listed under each exit code in `exit-codes.txt`, and reports those that exit
/// differently.
fn exit_codes(cluster: &DevCluster, program: &Path) -> Vec<String> {
    // A listener that never responds, to simulate a hung server.
    let nobody = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let nobody = nobody.local_addr().expect("the listener is bound").to_string();
    let config = cluster.nodes[0].config.display().to_string();
    let scratch = tempfile::tempdir().expect("a folder");
    let mut failures = Vec::new();
    for (code, commands) in list("exit-codes.txt") {
        let expected: i32 = code.parse().expect("a heading is an exit code");
        for command in commands {
            let script = command.replace("{nobody}", &nobody).replace("{config}", &config);
            let mut args: Vec<&str> = script.split_whitespace().collect();
            let mut run = Command::new(program);
            run.env("STRONGROOM_ADDR", &cluster.nodes[0].address);
            run.env("STRONGROOM_CACERT", &cluster.ca).env("STRONGROOM_TOKEN", &cluster.token);
            while let Some((name, value)) = args[0].split_once('=') {
                run.env(name, value);
                args.remove(0);
            }
            let output = run.args(args).current_dir(&scratch).output().expect("the process runs");
            if output.status.code() != Some(expected) {
                let ended = output.status;
                failures.push(format!(
                    "`{command}` ends with {ended}, not {expected}: {}",
                    output_text(&output)
                ));
            }
        }
    }
    failures
}

/// Tries each released setting in `configuration.txt` and reports those that the binary rejects.
///
/// That file consists of complete TOML sections, in which a setting may be repeated with different
/// values. Each value is tried in turn, while the other settings keep their first value.
fn configuration(program: &Path) -> Vec<String> {
    let scratch = tempfile::tempdir().expect("a folder");
    let file = scratch.path().join("config.toml");
    let read = |sections: &BTreeMap<&str, String>| {
        fs::write(&file, sections.values().cloned().collect::<String>()).expect("written");
        let mut health = Command::new(program);
        let output =
            health.args(["health", "--config"]).arg(&file).output().expect("the process runs");
        // An error about `admin.sock` means that the configuration parsed and the command went on
        // to contact the server.
        let printed = output_text(&output);
        if printed.contains("admin.sock") { Ok(()) } else { Err(printed) }
    };
    let text = fs::read_to_string(folder().join("configuration.txt")).expect("the file exists");
    let groups = groups(&text, &scratch.path().display().to_string());
    // Build a minimal valid configuration from the required TOML sections. If `configuration.txt`
    // lists a section more than once, use the first.
    let mut base = BTreeMap::new();
    for section in ["[node]", "[api]", "[peers]", "[admin]", "[hsm]"] {
        let group = groups.iter().find(|(name, _)| name == section).expect("it is required");
        base.insert(section, render_section(group, None));
    }
    let mut failures = Vec::new();
    for group in &groups {
        for line in &group.1 {
            let mut sections = base.clone();
            sections.insert(&group.0, render_section(group, Some(line)));
            if let Err(error) = read(&sections) {
                failures.push(format!("{} {line}: {}", group.0, error.trim()));
            }
        }
    }
    let mut unknown = base.clone();
    unknown.insert("[log]", "[log]\nno_such_key = 1\n".into());
    assert!(read(&unknown).is_err(), "an unknown setting must be rejected");
    failures
}

/// Parses `configuration.txt` into section headers and their lines, in file order.
fn groups(text: &str, scratch: &str) -> Vec<(String, Vec<String>)> {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix("  ") {
            Some(line) => {
                let (_, lines) = groups.last_mut().expect("a section comes first");
                lines.push(line.replace("{scratch}", scratch));
            }
            None => groups.push((line.to_owned(), Vec::new())),
        }
    }
    groups
}

/// Renders a TOML section from `lines`, which may give several values for one setting. Each setting
/// gets its first value, unless the line `tried` sets it.
fn render_section((section, lines): &(String, Vec<String>), tried: Option<&String>) -> String {
    let key = |line: &str| line.split(" = ").next().unwrap_or_default().to_owned();
    let mut values: BTreeMap<String, &String> = BTreeMap::new();
    for line in lines {
        values.entry(key(line)).or_insert(line);
    }
    values.extend(tried.map(|line| (key(line), line)));
    let lines: String = values.into_values().flat_map(|line| [line, "\n"]).collect();
    format!("{section}\n{lines}")
}
