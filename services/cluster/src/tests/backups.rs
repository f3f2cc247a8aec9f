//! Tests continuous backup into folders, and reading the chains back.

mod damage;

use std::fs;
use std::io::Read;

use backup_service::{BackupReason, BackupSchedule};
use backup_store::{
    BackupFailure, BackupReader, ChainName, Destination, LoadedBackup, Progress, Selection,
};
use crypto::backup::{Identities, Recipient};
use crypto::kit::KitPrivateKey;
use model::{BackupProgress, ChainHead, LifecycleStep, Records};

use super::*;

/// Reads the backup settings that [`BackupCluster::configure`] wrote beside a node's directory.
pub(super) fn schedule_of(node_directory: &Path) -> Option<BackupSchedule> {
    let text = fs::read_to_string(node_directory.with_extension("backup")).ok()?;
    let (recipient, folder) = text.split_once(' ')?;
    Some(BackupSchedule {
        without_kit: true,
        interval: Duration::from_hours(1),
        destination: Destination::folder(folder.into()),
        keep: 1,
        recipients: vec![recipient.parse().unwrap()],
        audit: false,
        continuous: true,
    })
}

struct NoProgress;

impl Progress for NoProgress {
    fn full_backup(&self, source: Box<dyn Read>, _: u64) -> Box<dyn Read> {
        source
    }

    fn increments(&self, _: usize, _: usize) {}
}

pub(super) struct BackupCluster {
    pub(super) cluster: TestCluster,
    identities: Identities,
}

impl BackupCluster {
    /// Starts one node for each folder name, and waits for the first chain.
    pub(super) async fn start(folders: &[&str]) -> Self {
        Self::from_single_node(TestCluster::single_node().await, folders).await
    }

    /// Like [`Self::start`], with a first node that is already running. That node is restarted.
    pub(super) async fn from_single_node(cluster: TestCluster, folders: &[&str]) -> Self {
        let mut this = Self { cluster, identities: Identities::generate() };
        for (node, folder) in (1..).zip(folders) {
            this.configure(NodeId(node), folder);
            if node == 1 {
                this.restart(NodeId(1)).await;
            } else {
                this.cluster.admit(&format!("n{node}")).await;
            }
        }
        this.cluster
            .wait_until("the cluster is steady", |cluster| cluster.is_steady(folders.len()))
            .await;
        this.settle().await;
        this
    }

    pub(super) fn configure(&self, node: NodeId, folder: &str) {
        self.configure_for(node, folder, &self.identities.recipients()[0]);
    }

    fn configure_for(&self, node: NodeId, folder: &str, recipient: &Recipient) {
        fs::create_dir_all(self.path(folder)).unwrap();
        let text = format!("{recipient} {}", self.path(folder).display());
        fs::write(self.path(&format!("n{node}.backup")), text).unwrap();
    }

    async fn restart(&mut self, node: NodeId) {
        let stopped = self.cluster.stop_node(node).await;
        self.cluster.restart_node(&stopped, "127.0.0.1:0").await;
        // A single node leads before its first check of the HSM has finished.
        let can_serve = |cluster: &TestCluster| {
            cluster.try_leader().is_some_and(|leader| leader.unwrapper.can_unwrap())
        };
        self.cluster.wait_until("a leader can unwrap", can_serve).await;
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir.path().join(name)
    }

    fn progress(&self) -> Option<BackupProgress> {
        self.cluster.try_leader()?.replica().read(|view| view::backup_progress(view)).unwrap()
    }

    /// Waits until every change is stored, and every node has the changes since.
    pub(super) async fn settle(&self) -> ChainHead {
        let head = std::sync::OnceLock::new();
        let is_settled = |cluster: &TestCluster| {
            let progress = self.progress().filter(|progress| progress.behind_since.is_none());
            let settled = progress.and_then(|progress| progress.head).filter(|head| {
                cluster
                    .nodes
                    .values()
                    .all(|node| node.replica().journal_start() == Some(head.index))
            });
            settled.is_some_and(|settled| head.set(settled).is_ok())
        };
        self.cluster.wait_until("the backup is complete", is_settled).await;
        *head.get().unwrap()
    }

    pub(super) async fn create_key(&self, name: &str) -> ChainHead {
        self.cluster.create_key(name).await;
        self.settle().await
    }

    pub(super) fn read(
        &self,
        folder: &str,
        selection: Selection,
    ) -> Result<LoadedBackup, BackupFailure> {
        let identities = &self.identities;
        let reader = BackupReader {
            identities,
            selection,
            scratch: &tempfile::tempfile,
            progress: &NoProgress,
        };
        reader.read_destination(&Destination::folder(self.path(folder)))
    }

    pub(super) fn stored_keys(&self, folder: &str) -> Vec<String> {
        key_names(&self.read(folder, Selection::default()).unwrap())
    }

    /// Returns the subfolders with increments, oldest first.
    pub(super) fn chains(&self, folder: &str) -> Vec<PathBuf> {
        let is_chain = |path: &PathBuf| ChainName::parse(file_name(path)).is_some();
        list(&self.path(folder)).into_iter().filter(is_chain).collect()
    }

    async fn check_shared(&self) -> Result<(), Error> {
        let backups = &self.cluster.leader().backups;
        backups.check_shared_destination(Instant::now() + TEST_TIMEOUT).await
    }
}

fn key_names(backup: &LoadedBackup) -> Vec<String> {
    let keys = view::all_keys(&backup.records, None, 1_000).unwrap().into_iter();
    keys.filter(|key| key.namespace == Namespace::default())
        .map(|key| key.name.to_string())
        .collect()
}

fn list(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn file_name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_has_each_change_and_stops_at_a_chosen_time() {
    let test = BackupCluster::start(&["backups"]).await;
    let first = test.create_key("first").await;
    let mut context = test.cluster.key_context(Action::DisableKey, "first");
    let name = key_name("first");
    test.cluster.keys().transition_key(&mut context, &name, LifecycleStep::Disable).await.unwrap();
    let second = test.create_key("second").await;

    let newest = test.read("backups", Selection::default()).unwrap();
    assert_eq!(key_names(&newest), ["first", "second"]);
    assert_eq!((newest.summary.index, newest.complete_at), (second.index, second.at));
    let all = newest.records.scan(&[], None, usize::MAX).unwrap();
    assert_eq!(all.len() as u64, newest.summary.records);
    for pair in all.windows(2) {
        assert_eq!(newest.records.scan(&[], Some(&pair[0].0), 1).unwrap(), pair[1..]);
    }

    let until = |at| test.read("backups", Selection { until: Some(at), ..Selection::default() });
    let earlier = until(first.at).unwrap();
    assert_eq!(key_names(&earlier), ["first"]);
    let omitted = model::later_revocations(&earlier.records, &newest.records).unwrap();
    let omitted: Vec<_> = omitted.iter().map(|later| (&*later.subject, &*later.change)).collect();
    assert_eq!(omitted, [("key default/first", "disabled")]);
    assert!(until(Time(1)).unwrap_err().to_string().contains("the earliest possible time is"));

    let destination = Destination::folder(test.path("backups"));
    let stored = backup_store::newest_stored_index(&destination, newest.cluster.id).unwrap();
    assert_eq!(stored, Some(second.index));

    // A copy may rename the folder of the increments, or leave it out of their paths.
    let chain = test.chains("backups").pop().unwrap();
    for (copy, subfolder) in [
        ("renamed", format!("{} (1)", file_name(&chain))),
        ("nested", format!("copy/{}", file_name(&chain))),
        ("flat", String::new()),
    ] {
        let target = test.path(copy).join(subfolder);
        fs::create_dir_all(&target).unwrap();
        let base = &newest.chain.as_ref().unwrap().full_backup;
        fs::copy(test.path("backups").join(base), test.path(copy).join(base)).unwrap();
        for file in list(&chain) {
            fs::copy(&file, target.join(file_name(&file))).unwrap();
        }
        let error = test.read(copy, Selection::default()).unwrap_err().to_string();
        assert!(error.contains("is misplaced"), "{error}");
    }

    for _ in 0..3 {
        test.cluster.encrypt("second").await;
    }
    let third = test.create_key("third").await;
    assert_eq!(third.increments, second.increments + 1, "uses and progress start no increment");

    // The writer is still pausing after its last increment.
    test.cluster.create_key("last").await;
    test.cluster.leader().stop.send_replace(true);
    let is_stored = |_: &TestCluster| test.stored_keys("backups").len() == 4;
    test.cluster.wait_until("a stopping node stores its last change", is_stored).await;
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_chain_continues_across_leader_changes() {
    let mut test = BackupCluster::start(&["shared"; 3]).await;
    test.check_shared().await.unwrap();
    let base_index = test.create_key("a").await.base_index;

    let [_, next, _] = test.cluster.leader_first();
    test.cluster
        .leader()
        .replica()
        .transfer_leader(next, Instant::now() + TEST_TIMEOUT)
        .await
        .unwrap();
    let is_writer = |_: &TestCluster| {
        test.progress().and_then(|progress| progress.head).is_some_and(|head| head.writer == next)
    };
    test.cluster.wait_until("the new leader writes", is_writer).await;
    test.create_key("b").await;

    // Only nodes that have lost their journal are left to take over.
    let [leader, second, third] = test.cluster.leader_first();
    for follower in [second, third] {
        test.restart(follower).await;
        test.settle().await;
    }
    test.cluster.stop_node(leader).await;
    assert_eq!(test.create_key("c").await.base_index, base_index);
    assert_eq!(test.stored_keys("shared"), ["a", "b", "c"]);
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_separate_folder_holds_complete_chains() {
    let mut test = BackupCluster::start(&["of-1", "of-2", "of-3"]).await;
    let error = test.check_shared().await.unwrap_err().to_string();
    assert!(error.contains("its destination lacks the newest backup"), "{error}");
    let writer = test.create_key("a").await.writer;
    let other = test.cluster.leader_first().into_iter().rfind(|node| *node != writer).unwrap();
    test.cluster
        .leader()
        .replica()
        .transfer_leader(other, Instant::now() + TEST_TIMEOUT)
        .await
        .unwrap();
    assert_eq!(test.create_key("b").await.writer, writer);

    test.cluster.stop_node(writer).await;
    let next = test.create_key("c").await.writer;
    assert_eq!(test.stored_keys(&format!("of-{writer}")), ["a", "b"]);
    assert_eq!(test.stored_keys(&format!("of-{next}")), ["a", "b", "c"]);
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_resumes_the_chain_and_a_loss_replaces_it() {
    let mut test = BackupCluster::start(&["backups"]).await;
    let first = test.settle().await;
    fs::rename(test.path("backups"), test.path("unmounted")).unwrap();
    test.cluster.create_key("a").await;
    let backups = test.cluster.leader().backups.clone();
    let has_failed = async {
        while backups.view().await.unwrap().continuous.unwrap().failure.is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, has_failed).await.unwrap();
    assert!(backups.view().await.unwrap().continuous.unwrap().lag > Span(0));
    drop(backups);
    assert!(!test.path("backups").exists(), "a missing folder must not be created");
    fs::rename(test.path("unmounted"), test.path("backups")).unwrap();
    assert_eq!(test.settle().await.base_index, first.base_index);
    assert_eq!(test.stored_keys("backups"), ["a"]);

    let lost = test.chains("backups").remove(0);
    let base = ChainName::parse(file_name(&lost)).unwrap().base;
    fs::remove_file(test.path("backups").join(base.to_string())).unwrap();
    assert!(test.create_key("b").await.base_index > first.base_index);
    test.cluster.wait_until("the orphans are deleted", |_| !lost.exists()).await;
    assert_eq!(test.stored_keys("backups"), ["a", "b"]);

    test.identities = Identities::generate();
    test.configure(NodeId(1), "backups");
    test.restart(NodeId(1)).await;
    test.create_key("c").await;
    assert_eq!(test.stored_keys("backups"), ["a", "b", "c"], "for the new recipient");
    let is_done = |cluster: &TestCluster| !cluster.leader().backups.status().running;
    test.cluster.wait_until("the retention has run", is_done).await;
    assert_eq!(test.chains("backups").len(), 2, "an extra backup deletes no recent one");
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_before_use_notices_a_wrong_folder_and_a_dropped_kit() {
    let mut test = BackupCluster::start(&["shared"; 3]).await;
    let kit = KitPrivateKey::generate().unwrap();
    test.cluster.pin(&kit, "old").await.unwrap();
    test.cluster.until_escrowed(&kit, 3).await;
    let base_index = test.settle().await.base_index;
    let patch = ClusterSettingsPatch { backup_before_use: Some(true), ..Default::default() };
    let mut context = test.cluster.request_context(Action::UpdateSettings);
    test.cluster.leader().settings.patch(&mut context, patch).await.unwrap();

    let [.., stray] = test.cluster.leader_first();
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([test.path("shared"), test.path("copy")])
        .status();
    assert!(copied.unwrap().success());
    let other = Identities::generate().recipients().remove(0);
    let own = test.identities.recipients().remove(0);
    for (folder, recipient) in [("copy", &own), ("shared", &other), ("unmounted", &own)] {
        test.configure_for(stray, folder, recipient);
        test.restart(stray).await;
        test.settle().await;
        let backups = &test.cluster.nodes[&stray.0].backups;
        backups.begin(BackupReason::Schedule).unwrap();
        test.cluster.wait_until("the backup ends", |_| !backups.status().running).await;
        let (_, failure) = backups.status().failed.expect(folder);
        assert!(failure.contains("needs a shared destination"), "{folder}: {failure}");
    }
    let head = test.create_key("a").await;
    assert_eq!((head.base_index, head.is_recoverable), (base_index, true));
    assert_eq!(test.stored_keys("shared"), ["a"]);

    // With the third voter down, the stray node must not keep the leader from starting a chain.
    let [leader, followers @ ..] = test.cluster.leader_first();
    let absent = followers.into_iter().find(|node| *node != stray).unwrap();
    let stopped = test.cluster.stop_node(absent).await;
    let backups = &test.cluster.nodes[&leader.0].backups;
    backups.begin(BackupReason::Schedule).unwrap();
    test.cluster.wait_until("the backup ends", |_| !backups.status().running).await;
    assert!(test.settle().await.base_index > base_index, "{:?}", backups.status());
    test.cluster.restart_node(&stopped, "127.0.0.1:0").await;
    test.settle().await;

    fs::rename(test.path("shared"), test.path("away")).unwrap();
    let new_kit = KitPrivateKey::generate().unwrap();
    test.cluster.pin(&new_kit, "new").await.unwrap();
    test.cluster.until_escrowed(&new_kit, 3).await;
    let drop_kit = UncheckedChange(model::DropKit { id: model_types::KitId(kit.id()) });
    test.cluster
        .leader()
        .handles
        .system
        .commit(drop_kit, Instant::now() + TEST_TIMEOUT)
        .await
        .unwrap();
    assert!(!test.progress().unwrap().head.unwrap().is_recoverable, "only the old kit opens it");
    fs::rename(test.path("away"), test.path("shared")).unwrap();
    assert!(test.settle().await.is_recoverable);
    test.cluster.stop().await;
}
