//! Tests hybrid backup keys, the replacement of a key, and which drills count.

use std::fs;
use std::path::Path;
use std::process::Output;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run};
use crypto::backup::Identities;
use serde_json::Value;
use tokio::process::Command;

use super::restore::side_effects::restore;
use crate::e2e::support::audit::eventually;

const DRILL: &str = "strongroom backup drill --share kit/*.share-[123]-of-5 --record";

/// Runs a script in the cluster's folder, where `backup` is the destination.
async fn try_script(cluster: &DevCluster, script: &str) -> Output {
    let cli = cluster.cli_command(&[]);
    let variables = cli.as_std().get_envs().filter_map(|(name, value)| Some((name, value?)));
    let mut shell = Command::new("bash");
    shell.envs(variables).env("PROGRAM", binary()).env("BACKUPS", "backup");
    shell.env("OPERATOR", &cluster.operator_key).current_dir(cluster.folder());
    run(shell.arg("-ec").arg(format!("strongroom() {{ \"$PROGRAM\" \"$@\"; }}\n{script}"))).await
}

async fn script(cluster: &DevCluster, script: &str, code: i32) -> String {
    let output = try_script(cluster, script).await;
    let printed = output_text(&output);
    assert_eq!(output.status.code(), Some(code), "{script}: {printed}");
    printed
}

async fn await_success(cluster: &DevCluster, script: &str) {
    eventually(script, async || try_script(cluster, script).await.status.success()).await;
}

fn read(cluster: &DevCluster, file: &str) -> String {
    fs::read_to_string(cluster.folder().join(file)).unwrap().trim().to_owned()
}

/// Returns a finding's message, or an empty string.
async fn finding(cluster: &DevCluster, id: &str) -> String {
    let findings = cluster.client().findings().await.unwrap().findings;
    findings.into_iter().filter(|finding| finding.id == id).map(|finding| finding.message).collect()
}

async fn await_finding(cluster: &DevCluster, id: &str, part: &str) {
    eventually(part, async || finding(cluster, id).await.contains(part)).await;
}

/// Repeats a drill until it counts, because a new full backup may still be under way.
async fn drill_until_it_counts(cluster: &DevCluster, drill: &str) {
    eventually("a drill that counts", async || {
        try_script(cluster, drill).await.status.success()
            && finding(cluster, "no_drill").await.is_empty()
    })
    .await;
}

/// Starts a cluster with a kit and a drill, which backs up to `backup` for the classic key `backup.key`.
async fn start(options: &ClusterOptions, settings: &str) -> DevCluster {
    let mut cluster = DevCluster::start(options).await;
    let prepare = "mkdir backup; strongroom backup keygen --classic --out backup.key > backup.pub
        strongroom recovery-kit create --out kit --operator-key $OPERATOR; strongroom key create before";
    script(&cluster, prepare, 0).await;
    eventually("the rewrap", async || {
        let kek = cluster.status().await.kek;
        kek.pending.is_none() && kek.rewrapped == kek.total
    })
    .await;
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}/backup'\nrecipients = ['{}']\n{settings}\n",
        cluster.folder().display(),
        read(&cluster, "backup.pub")
    );
    for node in 0..options.nodes {
        cluster.reconfigure(node, |config| config + &section).await;
    }
    await_success(&cluster, "strongroom backup verify backup -i backup.key").await;
    drill_until_it_counts(&cluster, &format!("{DRILL} -i backup.key backup")).await;
    cluster
}

async fn replace_the_key_by_the_manual(is_backup_required: bool) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operating/recovery.md");
    let page = fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once("\n### Replace the backup key").unwrap();
    let blocks = section.split("\n### ").next().unwrap().split("```sh").skip(1);
    let blocks: Vec<_> = blocks.map(|block| block.split_once("```").unwrap().0).collect();
    let [keygen, verify, drill] = blocks[..] else { panic!("{blocks:?}") };

    let mut cluster = start(&ClusterOptions::three_nodes(), "").await;
    let setting = format!("strongroom cluster settings --backup-before-use {is_backup_required}");
    await_success(&cluster, &setting).await;
    assert!(finding(&cluster, "classical_backup_key").await.contains("X25519"));
    script(&cluster, "echo a | strongroom encrypt --key before > before.sealed", 0).await;
    let earlier = script(&cluster, "ls backup/*.age | tail -1", 0).await;

    script(&cluster, keygen, 0).await;
    let old = read(&cluster, "backup.pub");
    let new = read(&cluster, "backup-new.pub");
    for node in 0..3 {
        cluster.reconfigure(node, |config| config.replace(&old, &new)).await;
        await_success(&cluster, "strongroom decrypt before.sealed").await;
        await_finding(&cluster, "no_drill", "recipients have changed").await;
        if node < 2 {
            await_finding(&cluster, "backup_settings_differ", &old).await;
            await_success(&cluster, "strongroom status | grep 'NODES DIFFER'").await;
        }
    }
    await_success(&cluster, verify).await;
    let status = script(&cluster, "strongroom status", 0).await;
    assert!(status.contains(&format!("{}...{}", &new[..24], &new[new.len() - 24..])), "{status}");
    let report =
        script(&cluster, "strongroom report --out report; cat report/report.html", 0).await;
    assert!(report.contains("recipients have changed") && report.contains("does not vouch"));
    script(&cluster, &format!("{DRILL} -i backup.key backup"), 1).await;
    drill_until_it_counts(&cluster, drill).await;
    for id in ["backup_settings_differ", "classical_backup_key", "drill_failed"] {
        assert_eq!(finding(&cluster, id).await, "");
    }

    script(&cluster, "strongroom key create after", 0).await;
    await_success(&cluster, "echo b | strongroom encrypt --key after").await;
    await_success(
        &cluster,
        "strongroom -o json backup verify backup -i backup-new.key | grep '\"keys\": 2'",
    )
    .await;
    let verify_earlier = format!("strongroom backup verify {} -i backup-new.key", earlier.trim());
    assert!(script(&cluster, &verify_earlier, 1).await.contains("other recipients"));
    script(&cluster, &format!("{verify_earlier} -i backup.key"), 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manual_replaces_the_backup_key() {
    replace_the_key_by_the_manual(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manual_replaces_the_backup_key_with_backup_before_use() {
    replace_the_key_by_the_manual(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_counts_only_for_its_destination_and_its_cluster() {
    let mut cluster = start(&ClusterOptions::default(), "").await;
    let download = format!(
        "strongroom backup --recipients-file backup.pub --out download -f; {DRILL} -i backup.key download"
    );
    assert!(script(&cluster, &download, 0).await.contains("it read a single file"));
    assert_eq!(finding(&cluster, "no_drill").await, "", "the earlier drill still counts");

    let log = script(&cluster, "strongroom audit search --action record_drill -o json", 0).await;
    assert!(log.contains(&read(&cluster, "backup.pub")), "{log}");

    script(&cluster, "mkdir moved", 0).await;
    cluster.reconfigure(0, |config| config.replace("/backup'", "/moved'")).await;
    await_success(&cluster, "strongroom backup verify moved -i backup.key").await;
    for other in [download, format!("{DRILL} -i backup.key backup")] {
        assert!(script(&cluster, &other, 0).await.contains("does not count"));
        assert!(finding(&cluster, "no_drill").await.contains("destination has changed"));
    }
    let copy = format!("rm -r backup; cp -r moved backup; {DRILL} -i backup.key backup");
    drill_until_it_counts(&cluster, &copy).await;

    // The restored state must have the drill, and only a change to a key is stored at once.
    let update = "strongroom key create after; cp backup.key identity";
    script(&cluster, update, 0).await;
    let copy = "rm -r backup; cp -r moved backup
        strongroom -o json backup verify backup -i identity | grep '\"keys\": 2'";
    await_success(&cluster, copy).await;
    restore(&mut cluster, "").await;
    await_finding(&cluster, "no_drill", "from which this one was restored").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_with_an_earlier_key_does_not_count_for_the_new_one() {
    let mut cluster = start(&ClusterOptions::default(), "continuous = false").await;
    script(&cluster, "strongroom backup keygen --out identity > new.pub", 0).await;
    let old = read(&cluster, "backup.pub");
    let new = read(&cluster, "new.pub");
    cluster.reconfigure(0, |config| config.replace(&old, &new)).await;
    for (keys, reason) in
        [("-i backup.key", "has no key of"), ("-i backup.key -i identity", "does not open")]
    {
        let printed = script(&cluster, &format!("{DRILL} {keys} backup"), 0).await;
        assert!(printed.contains(reason), "{printed}");
        assert!(finding(&cluster, "no_drill").await.contains("recipients have changed"));
    }

    cluster.reconfigure(0, |config| config.replace("'1h'", "'1s'")).await;
    await_success(&cluster, "strongroom backup verify backup -i identity").await;
    cluster.reconfigure(0, |config| config.replace("interval = '1s'", "interval = '1h'")).await;
    drill_until_it_counts(&cluster, &format!("{DRILL} -i identity backup")).await;
    restore(&mut cluster, "").await;
    cluster.client().key("before").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn age_reads_and_writes_hybrid_backups() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let keygen = r#"mkdir backup; strongroom backup keygen --out ours > ours.pub
        "${AGE_BIN:?run this test with cargo xtask test}-keygen" -pq -o theirs
        "$AGE_BIN-keygen" -y theirs > theirs.pub; "$AGE_BIN-keygen" -y ours | cmp - ours.pub"#;
    script(&cluster, keygen, 0).await;
    let ours = read(&cluster, "ours.pub");
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}/backup'\nrecipients = ['{ours}', '{}']\n",
        cluster.folder().display(),
        read(&cluster, "theirs.pub")
    );
    cluster.reconfigure(0, |config| config + &section).await;
    await_success(&cluster, "strongroom backup verify backup -i theirs").await;
    script(&cluster, "strongroom key create orders", 0).await;
    await_success(&cluster, "ls backup/*/*.increment backup/audit-*/*").await;
    let exchange = r#"cat ours.pub theirs.pub > both.pub
        strongroom backup --recipients-file both.pub --out download
        for file in download backup/*.age backup/*/*; do for key in ours theirs; do
            "$AGE_BIN" -d -i $key $file > /dev/null
        done; done
        "$AGE_BIN" -d -i ours download | "$AGE_BIN" -R ours.pub > again
        strongroom -o json backup verify again -i ours > verified"#;
    script(&cluster, exchange, 0).await;
    assert_eq!(serde_json::from_str::<Value>(&read(&cluster, "verified")).unwrap()["keys"], 1);

    let classic = Identities::generate_classic().recipients()[0].to_string();
    let mixed = wire::MakeBackup { recipients: vec![ours, classic] };
    let error = cluster.client().backup(&mixed, None).await.unwrap_err();
    assert!(error.to_string().contains("must not be mixed"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_huge_or_foreign_file_is_named_and_costs_little() {
    let mut cluster = start(&ClusterOptions::default(), "").await;
    let first = script(&cluster, "ls backup/*.age", 0).await;
    // A single node starts a new chain after each restart.
    cluster.reconfigure(0, |config| config).await;
    await_success(&cluster, "test $(ls -d backup/strongroom-*/ | wc -l) = 2").await;
    cluster.kill(0);
    cluster.await_exit(0).await;
    let newest = script(&cluster, "ls backup/*.age | tail -1", 0).await;
    let newest = newest.trim();
    let stanzas = format!("-> X25519 {0}\n{0}\n", "A".repeat(43)).repeat(200_000);
    fs::write(
        cluster.folder().join("backup/many.age"),
        format!("age-encryption.org/v1\n{stanzas}"),
    )
    .unwrap();
    script(&cluster, &format!(": > {newest}; truncate -s 8G {newest} backup/x.age"), 0).await;

    let verify = "ulimit -v 3000000; strongroom backup verify backup -i backup.key";
    let printed = script(&cluster, verify, 1).await;
    assert!(printed.contains(&format!("{newest}: it is not an encrypted backup")), "{printed}");
    let printed = script(&cluster, &format!("{verify} --accept-incomplete"), 0).await;
    for name in [first.trim().trim_start_matches("backup/"), "x.age", "many.age"] {
        assert!(printed.contains(name), "{name}: {printed}");
    }
}
