//! Tests which state the commands choose from a destination, and what they say about the others.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::joining_node::{output_text, run_within};
use tokio::process::Command;
use tokio::time::sleep;

use super::LONG_TIMEOUT;
use super::chains::{await_stored, names, start, verify};
use super::side_effects::restore;
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::TestCaller;

const VERIFY: &str = "backup verify backup -i identity";

#[track_caller]
fn assert_says(printed: &str, parts: &[&str]) {
    for part in parts {
        assert!(printed.contains(part), "{part:?} is not in:\n{printed}");
    }
}

/// Returns a `restore` command that is expected to stop before it looks at the node.
fn restore_line(cluster: &DevCluster, options: &str) -> String {
    let config = cluster.nodes[0].config.display();
    let key = cluster.operator_key.display();
    format!("restore --config {config} --identity identity --operator-key {key} {options}")
}

/// Returns the names of a cluster's chains, oldest first.
fn chains(folder: &Path, cluster: &str) -> Vec<String> {
    names(folder).into_iter().filter(|name| name.ends_with(cluster)).collect()
}

fn base_of(chain: &str) -> String {
    format!("{}.age", chain.rsplit_once('-').unwrap().0)
}

/// Gives a file or a chain the name that a node with a wrong clock would have chosen.
fn misdate(folder: &Path, name: &str, year: &str) -> String {
    let mut renamed = name.to_owned();
    let start = "strongroom-12345678-".len();
    renamed.replace_range(start..start + 4, year);
    fs::rename(folder.join(name), folder.join(&renamed)).unwrap();
    renamed
}

/// Returns a time between the changes before the call and those after it.
async fn mark_time() -> wire::Time {
    sleep(Duration::from_millis(50)).await;
    let now = wire::Time::now();
    sleep(Duration::from_millis(50)).await;
    now
}

async fn stop(cluster: &mut DevCluster) {
    cluster.kill(0);
    cluster.await_exit(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_refused_once_a_successor_has_more_key_material() {
    let mut cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("backup");
    let key = cluster.operator_key.display();
    let kit =
        format!("recovery-kit create --threshold 1 --shares 1 --out kit --operator-key {key}");
    run_cli(&cluster, &kit, 0);
    let share = fs::read_dir(cluster.folder().join("kit")).unwrap().next().unwrap().unwrap().path();
    let drill = format!("backup drill backup -i identity --share {}", share.display());
    let first = cluster.status().await.cluster_id;
    let before = await_stored(&cluster).await;

    restore(&mut cluster, "--reason fire").await;
    let second = cluster.status().await.cluster_id;
    await_stored(&cluster).await;
    run_cli(&cluster, &format!("{VERIFY} --cluster {first}"), 0);
    run_cli(&cluster, "key create orders", 0);
    await_stored(&cluster).await;
    assert_says(&run_cli(&cluster, &format!("{drill} --record"), 0), &[&second, "origin"]);

    let origin = format!("(\"fire\") from {first}");
    assert_says(&run_cli(&cluster, VERIFY, 1), &["--cluster", "an original cluster", &origin]);
    let file = base_of(&chains(&folder, &first)[0]);
    // `restore` refuses a running member before it reads a backup.
    stop(&mut cluster).await;
    for line in [
        format!("{VERIFY} --cluster {first}"),
        format!("{VERIFY} --cluster {first} --until {before}"),
        format!("{drill} --cluster {first}"),
        restore_line(&cluster, &format!("--from backup --cluster {first}")),
        restore_line(&cluster, &format!("--from backup/{file} --accept-incomplete")),
    ] {
        let expected = [&*second, &origin, "default/orders", "--accept-superseded", "rehearsal"];
        assert_says(&run_cli(&cluster, &line, 1), &expected);
    }
    let accepted = format!("{VERIFY} --cluster {first} --accept-superseded");
    assert_says(&run_cli(&cluster, &accepted, 0), &["warning: superseded", &second]);

    // The third cluster supersedes the first even without the second's files.
    cluster.restart(0).await;
    restore(&mut cluster, &format!("--cluster {second}")).await;
    let third = cluster.status().await.cluster_id;
    await_stored(&cluster).await;
    stop(&mut cluster).await;
    for chain in chains(&folder, &second) {
        fs::remove_file(folder.join(base_of(&chain))).unwrap();
        fs::remove_dir_all(folder.join(chain)).unwrap();
    }
    let line = format!("{VERIFY} --cluster {first}");
    assert_says(&run_cli(&cluster, &line, 1), &[&third, &format!("from {second}, which was")]);
    assert_eq!(verify(&cluster, &format!("backup --cluster {third}"))["keys"], 1);
    // This unreadable cluster began before the third did, so it cannot be its successor.
    let stem = file.strip_suffix(".age").unwrap();
    let older = format!("{}{:020}-{}", &stem[..37], 1, "ab".repeat(16));
    fs::create_dir(folder.join(&older)).unwrap();
    let printed = run_cli(&cluster, &format!("{VERIFY} --cluster {third}"), 0);
    assert_says(&printed, &["ignored the older cluster abab"]);
    fs::remove_dir(folder.join(older)).unwrap();
    for chain in chains(&folder, &third) {
        fs::write(folder.join(base_of(&chain)), "unreadable").unwrap();
    }
    assert_says(&run_cli(&cluster, &line, 1), &[&third, "cannot be read", "--accept-superseded"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_file_with_newer_increments_verifies_but_needs_a_flag_to_restore() {
    let mut cluster = start("interval = '1h'").await;
    run_cli(&cluster, "key create orders", 0);
    await_stored(&cluster).await;
    let id = cluster.status().await.cluster_id;
    stop(&mut cluster).await;
    let file = base_of(&chains(&cluster.folder().join("backup"), &id)[0]);

    let printed = run_cli(&cluster, &format!("backup verify backup/{file} -i identity"), 0);
    assert_says(&printed, &["stored beside it", "Only this file was checked"]);
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let line = restore_line(&cluster, &format!("--from backup/{file}"));
    assert_says(&run_cli(&cluster, &line, 1), &["name backup to include", "--accept-incomplete"]);
    assert_says(&run_cli(&cluster, &format!("{line} --accept-incomplete"), 0), &["INCOMPLETE"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn until_follows_log_indexes_whatever_times_the_names_have() {
    let mut cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("backup");
    let id = cluster.status().await.cluster_id;
    run_cli(&cluster, "key create first", 0);
    await_stored(&cluster).await;
    let early = mark_time().await;
    run_cli(&cluster, "key create second", 0);
    await_stored(&cluster).await;
    stop(&mut cluster).await;
    cluster.restart(0).await;
    eventually("a second chain", async || chains(&folder, &id).len() > 1).await;
    run_cli(&cluster, "key create third", 0);
    await_stored(&cluster).await;
    stop(&mut cluster).await;
    let late = mark_time().await;

    let mut renamed = chains(&folder, &id);
    for years in [["2099", "2001"], ["2001", "2099"], ["2099", "2098"]] {
        for (number, chain) in renamed.iter_mut().enumerate() {
            misdate(&folder, &base_of(chain), years[number.min(1)]);
            *chain = misdate(&folder, chain, years[number.min(1)]);
        }
        for (options, keys) in
            [(String::new(), 3), (format!(" --until {late}"), 3), (format!(" --until {early}"), 1)]
        {
            let report = verify(&cluster, &format!("backup{options}"));
            assert_eq!(report["keys"], keys, "{years:?}{options}: {report}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn until_says_whether_an_outage_has_cost_it_earlier_changes() {
    let cluster = start("interval = '1h'").await;
    let root = TestCaller::root(&cluster);
    let token = root.token("default", &["user"]).await;
    await_stored(&cluster).await;
    let idle = mark_time().await;

    let folder = cluster.folder().join("backup");
    fs::rename(&folder, cluster.folder().join("away")).unwrap();
    // An increment whose upload has failed is kept, so only the changes after it are merged.
    run_cli(&cluster, "key create first", 0);
    sleep(Duration::from_secs(1)).await;
    run_cli(&cluster, "key create earlier", 0);
    root.call(&format!("DELETE /v1/tokens/{}", token.id())).await.assert_code("ok");
    let during = mark_time().await;
    run_cli(&cluster, "key create later", 0);
    fs::rename(cluster.folder().join("away"), &folder).unwrap();
    await_stored(&cluster).await;

    let printed = run_cli(&cluster, &format!("{VERIFY} --until {during}"), 0);
    let expected = [
        "omits key material from before that time",
        "omits later key material, so the data under it will not decrypt (keys: 1,",
        "omits a revocation, possibly from before that time: token",
        "changes from before --until may be missing",
    ];
    assert_says(&printed, &expected);
    let printed = run_cli(&cluster, &format!("{VERIFY} --until {idle}"), 0);
    assert_says(&printed, &["omits a later revocation: token", "(keys: 3,"]);
    assert!(!printed.contains("before"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn until_chooses_among_full_backups_alone_and_names_the_earlier_keys_that_it_omits() {
    let mut cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("backup");
    cluster.reconfigure(0, |config| config + "continuous = false\n").await;
    run_cli(&cluster, "key create earlier", 0);
    let between = mark_time().await;
    run_cli(&cluster, "key create later", 0);
    let old = names(&folder);
    cluster.reconfigure(0, |config| config.replace("'1h'", "'1s'\nkeep = 100")).await;
    eventually("a full backup", async || names(&folder) != old).await;
    stop(&mut cluster).await;
    let late = mark_time().await;
    for name in names(&folder).difference(&old) {
        misdate(&folder, name, "2099");
    }

    let printed = run_cli(&cluster, &format!("{VERIFY} --until {between}"), 0);
    let earlier = "from before that time, so the data under it will not decrypt (keys: 1, key \
                   versions: 1), for example of default/earlier";
    assert_says(&printed, &[earlier, "changes from before --until may be missing"]);
    assert_eq!(verify(&cluster, &format!("backup --until {late}"))["keys"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_file_that_could_hold_a_newer_state_stops_a_read() {
    let mut cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("backup");
    run_cli(&cluster, "key create orders", 0);
    await_stored(&cluster).await;
    let id = cluster.status().await.cluster_id;
    stop(&mut cluster).await;
    let chain = chains(&folder, &id).pop().unwrap();
    let pipe = async |name: &str| {
        assert!(Command::new("mkfifo").arg(folder.join(name)).status().await.unwrap().success());
    };
    let scheduled = |index: u64| format!("{}{index:020}.age", &chain[..37]);

    std::os::unix::fs::symlink("gone.age", folder.join("latest.age")).unwrap();
    fs::create_dir(folder.join("old.age")).unwrap();
    pipe("pipe.age").await;
    pipe(&scheduled(1)).await;
    fs::File::create(folder.join("huge.age")).unwrap().set_len(1 << 40).unwrap();
    let increment = fs::read_dir(folder.join(&chain)).unwrap().flatten().map(|file| file.path());
    let increment = increment.max().unwrap();
    let duplicate = increment.to_str().unwrap().replace(".increment", " (1).increment");
    fs::copy(&increment, &duplicate).unwrap();
    let printed = run_cli(&cluster, VERIFY, 0);
    let ignored = ["latest.age", "old.age", "pipe.age", &scheduled(1), "huge.age", "a duplicate"];
    assert_says(&printed, &ignored);
    assert_eq!(verify(&cluster, "backup")["keys"], 1);

    pipe(&scheduled(1_000_000)).await;
    assert_says(&run_cli(&cluster, VERIFY, 1), &[&scheduled(1_000_000), "not a regular file"]);
    assert_eq!(verify(&cluster, "backup --accept-incomplete")["keys"], 1);
    fs::remove_file(folder.join(scheduled(1_000_000))).unwrap();
    fs::remove_file(increment).unwrap();
    assert_says(&run_cli(&cluster, VERIFY, 1), &["(1).increment", "renamed"]);
}

#[tokio::test]
async fn a_read_that_makes_no_progress_fails_and_names_its_path() {
    let folder = tempfile::tempdir().unwrap();
    let script =
        "mkfifo idle.age; \"$0\" backup keygen --out key; \"$0\" backup verify idle.age -i key";
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).arg(binary()).current_dir(folder.path());
    let output = run_within(LONG_TIMEOUT, &mut shell).await;
    assert_says(&output_text(&output), &["idle.age made no progress for 20s"]);
    assert_eq!(output.status.code(), Some(1));
}
