//! Tests what empty nodes do when their backup destination holds the backups of a lost cluster.

use std::fs;
use std::process::{Output, Stdio};

use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{binary, reserve_address};
use chaos_tests::joining_node::{output_text, run};
use tokio::process::Command;

use super::BootstrapFixture;
use crate::e2e::support::audit::eventually;

const WAIVER: &str = "[bootstrap]\nnew_cluster = true\n";

/// The folder of a fixture, as a user's shell with the credentials that `init` or `restore` printed.
struct Workstation<'a> {
    fixture: &'a BootstrapFixture,
    exports: String,
}

impl<'a> Workstation<'a> {
    fn new(fixture: &'a BootstrapFixture, output: &Output) -> Self {
        assert!(output.status.success(), "{}", output_text(output));
        Self { fixture, exports: String::from_utf8_lossy(&output.stdout).into_owned() }
    }

    async fn init(fixture: &'a BootstrapFixture) -> Self {
        let key = fixture.folder.path().join("operator.pem");
        let init = ["init", "--shell", "--operator-key", key.to_str().unwrap()];
        Self::new(fixture, &fixture.strongroom(0, &init).await)
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        let prelude = "strongroom() { \"$PROGRAM\" \"$@\"; }";
        command.arg("-ec").arg(format!("{prelude}\n{}\n{script}", self.exports));
        command.env("PROGRAM", binary()).current_dir(self.fixture.folder.path());
        command.stdin(Stdio::null());
        command
    }

    async fn run(&self, script: &str) -> String {
        let output = run(&mut self.command(script)).await;
        assert!(output.status.success(), "{script}: {}", output_text(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Returns the output of `status`, without the line breaks that fit it to a terminal.
    async fn status(&self) -> String {
        self.run("strongroom status").await.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

fn lose_every_node(fixture: &mut BootstrapFixture) {
    fixture.running.iter_mut().for_each(|node| *node = None);
    (0..fixture.nodes.len()).for_each(|node| fixture.wipe(node));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_nodes_wait_for_a_restore_from_their_bucket_and_then_join() {
    let bucket = Bucket::start().await.unwrap();
    let mut fixture = BootstrapFixture::new(&bucket.node_config("production"));
    (0..3).for_each(|node| fixture.start(node));
    let script = "strongroom recovery-kit create --threshold 1 --shares 1 --out kit --operator-key operator.pem";
    let workstation = Workstation::init(&fixture).await;
    workstation.run(script).await;
    eventually("the backup is complete", async || {
        let mut command =
            workstation.command("strongroom cluster settings --backup-before-use true");
        run(&mut command).await.status.success()
    })
    .await;
    workstation
        .run("strongroom key create orders; echo kept | strongroom encrypt --key orders > sealed")
        .await;
    let status = workstation.run("strongroom cluster status -o json").await;
    let lost_id = serde_json::from_str::<wire::ClusterStatus>(&status).unwrap().cluster_id;

    lose_every_node(&mut fixture);
    // The node that would bootstrap has no bucket, so only the others can stop it.
    fixture.edit_config(0, |text| text.replace(&bucket.node_config("production"), ""));
    (0..3).for_each(|node| fixture.start(node));
    fixture.await_reason(0, "n2 reports: s3://backups/production").await;
    fixture.await_reason(2, "holds backups").await;

    let restore = async |operator_key: &str| {
        let script = format!(
            "strongroom restore --config '{}' --from {} --identity '{}' --kit-share kit/* --shell \
             --cluster {lost_id} --operator-key /dev/stdin < {operator_key}",
            fixture.nodes[1].config.display(),
            Bucket::url("production"),
            bucket.identity.display()
        );
        let mut command =
            Workstation { fixture: &fixture, exports: String::new() }.command(&script);
        bucket.grant_read_access(command.as_std_mut());
        run(&mut command).await
    };
    // A restore that fails after it has paused the server must let the server continue.
    let stranger = fixture.folder.path().join("stranger.pem");
    let create = ["cluster", "operators", "public", "--operator-key", stranger.to_str().unwrap()];
    assert!(fixture.strongroom(0, &create).await.status.success());
    let rejected = restore("stranger.pem").await;
    assert!(
        output_text(&rejected).contains("the cluster's own operators"),
        "{}",
        output_text(&rejected)
    );
    fixture.await_reason(1, "holds backups").await;

    let workstation = Workstation::new(&fixture, &restore("operator.pem").await);
    assert_eq!(workstation.run("strongroom decrypt sealed").await, "kept\n");
    for node in 0..3 {
        // `restore` waits until the nodes are members, but one may still be applying the log.
        let serves = async || fixture.strongroom(node, &["health", "--serving"]).await;
        eventually("the node serves", async || serves().await.status.success()).await;
    }
    let again = restore("operator.pem").await;
    assert!(output_text(&again).contains("which has a cluster"), "{}", output_text(&again));
    assert_eq!(workstation.run("strongroom decrypt sealed").await, "kept\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_wait_for_an_unreachable_bucket_until_new_cluster_is_set() {
    let recipient = crypto::backup::Identities::generate().recipients()[0].to_string();
    let mut fixture = BootstrapFixture::with_nodes(
        1,
        &format!(
            "[backup]\ninterval = '24h'\nrecipients = ['{recipient}']\n[backup.s3]\nbucket = 'backups'\n\
             endpoint = 'http://{}'\ncredentials_file = 'FOLDER/credentials'\n",
            reserve_address()
        ),
    );
    let credentials = "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n";
    fs::write(fixture.folder.path().join("credentials"), credentials).unwrap();
    fixture.start(0);
    fixture.await_reason(0, "cannot tell whether s3://backups").await;

    let restore_only = format!("{WAIVER}restore_only = true\n");
    fixture.edit_config(0, |text| text.replace("[bootstrap]\n", &restore_only));
    fixture.await_reason(0, "`bootstrap.restore_only` is set").await;

    fixture.edit_config(0, |text| text.replace(&restore_only, WAIVER));
    let workstation = Workstation::init(&fixture).await;
    let warns = async || workstation.status().await.contains("remove this setting");
    eventually("status warns", warns).await;
    fixture.edit_config(0, |text| text.replace(WAIVER, "[bootstrap]\n"));
    eventually("the warning ends", async || !warns().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_in_a_folder_allow_a_new_cluster_with_a_warning() {
    const WARNING: &str = "holds backups of an earlier cluster";
    let recipient = crypto::backup::Identities::generate().recipients()[0].to_string();
    let backup = format!(
        "[backup]\ninterval = '24h'\nrecipients = ['{recipient}']\nfolder = 'FOLDER/backups'\n"
    );
    let mut fixture = BootstrapFixture::with_nodes(1, &backup);
    let backups = fixture.folder.path().join("backups");
    fs::create_dir(&backups).unwrap();
    fixture.start(0);
    let exports = Workstation::init(&fixture).await.exports;
    eventually("a backup exists", async || {
        fs::read_dir(&backups)
            .unwrap()
            .flatten()
            .any(|file| file.path().extension().is_some_and(|extension| extension == "age"))
    })
    .await;
    // A restart checks at once, and must not take the cluster's own backup for an earlier one.
    fixture.running[0] = None;
    fixture.start(0);
    let serves = async || fixture.strongroom(0, &["health", "--serving"]).await.status.success();
    eventually("the node serves again", serves).await;
    let status = Workstation { fixture: &fixture, exports }.status().await;
    assert!(!status.contains(WARNING), "{status}");

    lose_every_node(&mut fixture);
    fixture.start(0);
    let workstation = Workstation::init(&fixture).await;
    eventually("status warns", async || workstation.status().await.contains(WARNING)).await;
}
