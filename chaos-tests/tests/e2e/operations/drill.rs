//! Tests `backup drill`, and the recovery kits that `backup verify` lists.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_needs_the_right_kit_and_records_its_result() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    fs::copy(&cluster.operator_key, folder.path().join("operator.pem")).unwrap();
    let cli = async |line: &str, code: i32| {
        let mut command = cluster.cli_command(&line.split_whitespace().collect::<Vec<_>>());
        let output = run(command.current_dir(&folder).env("TMPDIR", scratch.path())).await;
        assert_eq!(output.status.code(), Some(code), "{line}: {}", output_text(&output));
        assert!(list(scratch.path()).is_empty(), "{line} left files behind");
        output
    };
    let recipient = String::from_utf8(cli("backup keygen --out key", 0).await.stdout).unwrap();
    cli(&format!("backup --recipient {recipient} --out before-kit"), 0).await;
    cli("recovery-kit create --shares 2 --threshold 2 --out kit --operator-key operator.pem", 0)
        .await;
    cli("namespace create shop", 0).await;
    cli("key create orders --namespace shop", 0).await;
    cli("key create releases --algorithm ed25519", 0).await;
    cli("key rotate releases", 0).await;
    cluster.client().disable_key("releases").await.unwrap();
    cli(&format!("backup --recipient {recipient} --out covered"), 0).await;
    for (share, name) in list(&folder.path().join("kit")).iter().zip(["a", "b"]) {
        fs::rename(share, folder.path().join(name)).unwrap();
    }

    let report =
        parse(&cli("backup drill covered -i key --share a --share b --record -o json", 0).await);
    let count = |field: &str| report[field].as_u64().unwrap();
    assert_eq!(report["passed"], true);
    assert_eq!((count("keys"), count("versions") - count("internal_versions")), (2, 3));
    assert!(count("internal_versions") > 0, "the CA's key must be unwrapped too");
    let verified = parse(&cli("backup verify covered -i key -o json", 0).await);
    assert_eq!(verified["recovery_kits"], json!([{"id": report["kit"], "name": "recovery-kit"}]));

    let foreign = ReleasedBackup::unpack();
    for (share, name) in list(&foreign.files().join("kit")).iter().zip(["x", "y"]) {
        fs::copy(share, folder.path().join(name)).unwrap();
    }
    let bytes = fs::read(folder.path().join("covered")).unwrap();
    fs::write(folder.path().join("cut"), &bytes[..bytes.len() - 1]).unwrap();
    let right_kit = format!("Use the kit {}", report["kit"].as_str().unwrap());
    for (arguments, code, expected) in [
        ("verify before-kit", 0, "warning: no recovery kit opens this backup"),
        ("drill before-kit --share a b --record", 2, "No kit opens this backup"),
        ("drill covered --share x y", 2, right_kit.as_str()),
        ("drill covered --share a a", 1, "are needed"),
        ("drill covered --share a b --scratch missing", 1, "scratch file in missing"),
        ("drill cut --share a b --record", 2, "the drill failed: cut: "),
        ("drill missing --share a b --record", 1, "error: missing: "),
    ] {
        let printed = output_text(&cli(&format!("backup {arguments} -i key"), code).await);
        assert!(printed.contains(expected), "{arguments}: {printed}");
    }

    let log = output_text(&cli("audit search --action record_drill -o json", 0).await);
    assert!(log.contains(report["state_digest"].as_str().unwrap()), "{log}");
    assert!(log.contains("is not wrapped to the kit"), "a failure is recorded too: {log}");
    assert!(log.contains("cut: it was") && !log.contains("missing: "), "{log}");
    assert!(!log.contains(&right_kit), "nothing is recorded without --record: {log}");
}

#[tokio::test]
async fn a_full_scratch_disk_gives_no_result() {
    let backup = ReleasedBackup::unpack();
    // The first size is too small for the decrypted backup, and the second for the temporary node.
    for size in ["4k", "4m"] {
        let scratch = tempfile::tempdir().unwrap();
        let mut command = Command::new("unshare");
        command.args(["--mount", "--map-root-user", "sh", "-c"]);
        command.arg(format!(
            "mount -t tmpfs -o size={size} tmpfs \"$0\" && exec \"$@\" --scratch \"$0\""
        ));
        let output = run(backup.add_drill(command.arg(scratch.path()).arg(binary()))).await;
        let printed = output_text(&output);
        assert_eq!(output.status.code(), Some(1), "{size}: {printed}");
        assert!(
            printed.contains("No space left") && !printed.contains("FAILED"),
            "{size}: {printed}"
        );
    }
}

#[tokio::test]
async fn a_signal_leaves_nothing_behind() {
    let backup = ReleasedBackup::unpack();
    for (signal, code) in [(Signal::INT, 1), (Signal::TERM, 1), (Signal::HUP, 0)] {
        let scratch = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary());
        backup.add_drill(&mut command).arg("--scratch").arg(scratch.path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let child = command.spawn().unwrap();
        // The drill still has to hash a PIN and to generate an RSA key when its directory appears.
        let deadline = Instant::now() + Duration::from_mins(1);
        while !list(scratch.path()).iter().any(|path| path.is_dir()) {
            assert!(Instant::now() < deadline, "no temporary node appeared");
            sleep(Duration::from_millis(1)).await;
        }
        kill_process(Pid::from_raw(child.id().unwrap().cast_signed()).unwrap(), signal).unwrap();
        let output = child.wait_with_output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{signal:?}: {}", output_text(&output));
        assert!(list(scratch.path()).is_empty(), "{signal:?}");
    }
}

#[tokio::test]
async fn a_drill_opens_no_socket() {
    let backup = ReleasedBackup::unpack();
    let trace = backup.files().join("trace");
    let mut command = Command::new("strace");
    command.args(["--follow-forks", "--trace=socket,bind,listen,connect,exit_group", "--output"]);
    let output = run(backup.add_drill(command.arg(&trace).arg(binary()))).await;
    assert!(output.status.success(), "{}", output_text(&output));
    let trace = fs::read_to_string(trace).unwrap();
    assert!(trace.contains("exit_group(0"), "{trace}");
    for call in ["socket(", "bind(", "listen(", "connect("] {
        assert!(!trace.contains(call), "{trace}");
    }
}

/// A backup of a three-node cluster of release 0.3, with its private key and recovery kit.
struct ReleasedBackup(TempDir);

impl ReleasedBackup {
    fn unpack() -> Self {
        let folder = tempfile::tempdir().unwrap();
        // `tar` would need the `xz` program, which a minimal system lacks.
        let mut tar = std::process::Command::new("python3");
        tar.args(["-m", "tarfile", "-e", "tests/released/stored/8cabff0/embedded-clean.tar.xz"]);
        assert!(tar.arg(folder.path()).status().unwrap().success());
        Self(folder)
    }

    fn files(&self) -> PathBuf {
        self.0.path().join("embedded-clean/beside")
    }

    fn add_drill<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.args(["backup", "drill", "whole.backup", "--identity", "second.key", "--share"]);
        command.args(list(&self.files().join("kit"))).current_dir(self.files())
    }
}

fn list(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn parse(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap()
}
