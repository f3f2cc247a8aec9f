//! Tests that a server that cannot start exits promptly with a clear error and modifies no files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{NodeFiles, output_text};
use tokio::process::Command;
use tokio::time::timeout;

/// How long to wait for a misconfigured server to exit before concluding that it started.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A test case: how to break a valid configuration, and the text that the error must contain.
struct Row {
    description: &'static str,
    hsm: Hsm,
    change: fn(&mut toml::Table, &NodeFiles, &DevCluster),
    expected: &'static [&'static str],
}

const fn row(
    description: &'static str,
    change: fn(&mut toml::Table, &NodeFiles, &DevCluster),
    expected: &'static [&'static str],
) -> Row {
    Row { description, hsm: Hsm::Embedded, change, expected }
}

const ROWS: &[Row] = &[
    row(
        "a field that does not exist",
        |it, _, _| set(it, "node", "colour", "blue"),
        &["node.colour"],
    ),
    row(
        "several invalid settings",
        |it, _, _| {
            set(it, "api", "listen", "here");
            set(it, "hsm", "kind", "paper");
            set(it, "hut", "roof", "none");
            it.remove("peers");
        },
        &["bad.toml:", "api.listen", "must be \"embedded\" or \"pkcs11\"", "hut", "[peers]"],
    ),
    row(
        "a data directory that is a file",
        |it, home, _| {
            fs::write(&home.data_dir, "x").expect("written");
            data_dir(it, &home.data_dir);
        },
        &["/data"],
    ),
    row(
        "a data directory that cannot be created",
        |it, _, _| data_dir(it, "/proc/strongroom"),
        &["/proc/strongroom"],
    ),
    row(
        "a read-only data directory",
        |it, _, _| data_dir(it, "/proc/tty/ldisc"),
        &["/proc/tty/ldisc"],
    ),
    row(
        "a directory with unrelated files",
        |it, home, _| {
            fs::create_dir(&home.data_dir).expect("created");
            fs::write(home.data_dir.join("cat.jpg"), "x").expect("written");
            data_dir(it, &home.data_dir);
        },
        &["/data", "is not a data directory of strongroom"],
    ),
    row(
        "a data directory in use",
        |it, _, cluster| data_dir(it, &cluster.nodes[0].data_dir),
        &["is in use by another strongroom server"],
    ),
    row(
        "another node's data directory",
        |it, home, cluster| {
            fs::create_dir(&home.data_dir).expect("created");
            let file = "node.json";
            let own = cluster.nodes[0].data_dir.join(file);
            fs::copy(own, home.data_dir.join(file)).expect("copied");
            data_dir(it, &home.data_dir);
        },
        &["belongs to the node \"n1\"", "\"stranger\""],
    ),
    row(
        "the API's port is taken",
        |it, _, cluster| set(it, "api", "listen", &cluster.nodes[0].address),
        &["api.listen", "in use"],
    ),
    row(
        "the peers' port is taken",
        |it, _, cluster| set(it, "peers", "listen", &cluster.nodes[0].peer_address),
        &["peers.listen", "in use"],
    ),
    row(
        "the admin port is taken",
        |it, _, cluster| set(it, "admin", "listen", &cluster.nodes[0].admin_address),
        &["admin.listen", "in use"],
    ),
    row(
        "no PIN",
        |it, _, _| set(it, "hsm", "pin_file", "/nonexistent/pin"),
        &["the PIN file /nonexistent/pin"],
    ),
    Row {
        hsm: Hsm::SoftHsm,
        ..row(
            "a library that is not there",
            |it, _, _| set(it, "hsm", "module", "/nonexistent/libhsm.so"),
            &["the PKCS#11 module /nonexistent/libhsm.so cannot be loaded"],
        )
    },
    Row {
        hsm: Hsm::SoftHsm,
        ..row(
            "a module that is not a library",
            |it, home, _| set(it, "hsm", "module", &home.config.to_string_lossy()),
            &["config.toml cannot be loaded"],
        )
    },
    Row {
        hsm: Hsm::SoftHsm,
        ..row(
            "a token that is not there",
            |it, _, _| set(it, "hsm", "token_label", "lost"),
            &["no token is labelled \"lost\"", "stranger"],
        )
    },
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_cannot_start_reports_the_cause() {
    check_rows(Hsm::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_cannot_start_reports_the_cause_on_softhsm() {
    check_rows(Hsm::SoftHsm).await;
}

async fn check_rows(hsm: Hsm) {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let mut failures = Vec::new();
    for Row { description, change, expected, .. } in ROWS.iter().filter(|row| row.hsm == hsm) {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let node_files = NodeFiles::create(folder.path(), "stranger", hsm);
        let mut config = read(&node_files.config);
        // Start once to create the embedded HSM token, so that the test can check that a failed
        // start leaves it unchanged.
        if description.contains("PIN") && hsm == Hsm::Embedded {
            start_once(&node_files).await;
        }
        change(&mut config, &node_files, &cluster);
        let bad = folder.path().join("bad.toml");
        fs::write(&bad, toml::to_string(&config).expect("TOML")).expect("written");
        let before = (files(&node_files.data_dir), files(&folder.path().join("token")));
        match start(&bad).await {
            None => failures.push(format!("{description}: the server started")),
            Some(output) => {
                let message = output_text(&output);
                let is_explained = expected.iter().all(|name| message.contains(name));
                if output.status.code() != Some(1)
                    || message.contains("panicked at")
                    || !is_explained
                {
                    failures.push(format!(
                        "{description}: {}, {message}, not {expected:?}",
                        output.status
                    ));
                }
            }
        }
        let after = (files(&node_files.data_dir), files(&folder.path().join("token")));
        if before != after && !only_lock_added(&before.0, &after.0) {
            failures.push(format!("{description}: {before:?} became {after:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    cluster.await_serving(0).await;
}

/// Starts and stops the server with the valid configuration.
async fn start_once(node_files: &NodeFiles) {
    let new_node = node_files.clone().serve().await;
    assert_eq!(new_node.phase().await, "uninitialised");
}

/// Runs the server and returns its output, or `None` if it does not exit in time.
async fn start(config: &Path) -> Option<Output> {
    let mut command = Command::new(binary());
    command.arg("server").arg("--config").arg(config).kill_on_drop(true);
    let output = timeout(EXIT_TIMEOUT, command.output()).await.ok()?;
    Some(output.expect("the binary can be started"))
}

/// Returns the path and contents of every file at or below `path`.
fn files(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut contents: Vec<_> = match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| files(&entry.path())).collect(),
        Err(_) => fs::read(path).map(|bytes| (path.to_owned(), bytes)).into_iter().collect(),
    };
    contents.sort();
    contents
}

/// Whether the only change is a new, empty `LOCK` file, which a failed start may leave behind.
fn only_lock_added(before: &[(PathBuf, Vec<u8>)], after: &[(PathBuf, Vec<u8>)]) -> bool {
    let mut more = after.iter().filter(|file| !before.contains(file));
    more.all(|(path, bytes)| path.ends_with("LOCK") && bytes.is_empty())
        && before.iter().all(|file| after.contains(file))
}

fn read(config: &Path) -> toml::Table {
    let text = fs::read_to_string(config).expect("a configuration");
    toml::from_str(&text).expect("valid TOML")
}

fn data_dir(config: &mut toml::Table, path: impl AsRef<Path>) {
    set(config, "node", "data_dir", &path.as_ref().to_string_lossy());
}

fn set(config: &mut toml::Table, section: &str, field: &str, value: &str) {
    let section = config.entry(section).or_insert_with(|| toml::Table::new().into());
    section.as_table_mut().expect("a section").insert(field.into(), value.into());
}
