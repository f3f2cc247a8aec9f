//! Tests that wrong results of the members' tokens lose no key.

use backup_store::Selection;
use crypto::kit::KitPrivateKey;
use hsm::testing::{Corruption, WrongResults, wrong_results};
use key_service::ImportItem;
use model::{KekEpoch, Records};
use model_types::{KeyId, KitId, LongWait, Origin, Protection, Scheme, Version};
use wrapping::KeyBinding;

use super::backups::BackupCluster;
use super::node::use_long_election_timeouts;
use super::*;

const IMPORTED: [u8; 32] = [7; 32];

/// The material of every key version, including the cluster's own.
type Material = BTreeMap<(KeyId, Version), Vec<u8>>;

fn wrapped_versions(records: &dyn Records) -> Vec<(KeyBinding, model::WrappedMaterial)> {
    let lineage = view::cluster(records).unwrap().unwrap().lineage;
    let mut all = Vec::new();
    for key in view::all_keys(records, None, 1_000).unwrap() {
        for version in view::versions(records, key.id, None, 1_000).unwrap() {
            let binding = KeyBinding::for_version(lineage, &key, version.version);
            all.extend(version.wrapped.map(|wrapped| (binding, wrapped)));
        }
    }
    all
}

async fn unwrap_all(slot: &Slot, versions: Vec<(KeyBinding, model::WrappedMaterial)>) -> Material {
    let mut material = Material::new();
    for (binding, wrapped) in versions {
        let key = wrapping::unwrap(slot, &binding, &wrapped).await.expect("the key unwraps");
        material.insert((binding.key, binding.version), key.expose(<[u8]>::to_vec));
    }
    material
}

impl TestCluster {
    fn wrong_results(&self, node: NodeId) -> WrongResults {
        wrong_results(&self.token(node))
    }

    async fn material_on(&self, node: NodeId) -> Material {
        let node = &self.nodes[&node.0];
        unwrap_all(&node.slot, node.replica().read(|view| wrapped_versions(view))).await
    }

    fn active_epoch(&self) -> KekEpoch {
        self.leader().replica().read(|view| pipeline::active_epoch(view)).unwrap()
    }

    fn is_retired(&self, old: &KekEpoch) -> bool {
        self.nodes.values().all(|node| {
            let epoch = node.replica().read(|view| view::epoch(view, old.epoch));
            epoch.unwrap().is_some_and(|epoch| epoch.state == EpochState::Retired)
        })
    }

    async fn start_rotation(&self) {
        self.leader().kek.rotate(&mut self.request_context(Action::RotateKek)).await.unwrap();
    }

    async fn until_rotated(&self, from: &KekEpoch) {
        let is_done = |cluster: &Self| {
            let has_left = |node: &TestNode| {
                // A node that has just joined has no epoch yet.
                let active = node.replica().read(|view| pipeline::active_epoch(view));
                active.is_ok_and(|active| active.epoch > from.epoch)
            };
            cluster.nodes.values().all(has_left) && cluster.is_steady(cluster.nodes.len())
        };
        self.wait_until("the rotation has finished", is_done).await;
    }

    pub(super) fn warnings_of(&self, node: NodeId) -> String {
        self.nodes[&node.0].condition.warnings().lines().join("\n")
    }

    async fn until_warned(&self, node: NodeId, text: &str) {
        self.wait_until(text, |cluster| cluster.warnings_of(node).contains(text)).await;
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    Import,
    Use,
    Join,
    RotateKek,
    CreateKit,
    BackUpAndRestore,
}

/// A cluster with a continuous backup, and everything that it has acknowledged.
struct History {
    test: BackupCluster,
    /// The first kit is registered.
    kits: [KitPrivateKey; 2],
    material: Material,
    ciphertexts: Vec<(String, Vec<u8>)>,
    names: u32,
}

impl History {
    async fn start() -> Self {
        let cluster = TestCluster::single_node().await;
        // The steps call the leader directly, so they cannot continue during an election.
        use_long_election_timeouts(cluster.dir.path());
        let test = BackupCluster::from_single_node(cluster, &["backups"; 3]).await;
        let kits = [(); 2].map(|()| KitPrivateKey::generate().unwrap());
        test.cluster.pin(&kits[0], "first").await.unwrap();
        test.cluster.until_escrowed(&kits[0], 3).await;
        let mut history =
            Self { test, kits, material: Material::new(), ciphertexts: Vec::new(), names: 0 };
        history.perform(Step::Create).await;
        history.verify().await;
        history
    }

    fn next_name(&mut self) -> String {
        self.names += 1;
        format!("name-{}", self.names)
    }

    /// Makes each result of the step wrong in turn on these tokens, and returns their number.
    async fn sweep(&mut self, step: Step, tokens: Tokens) -> usize {
        let mut correct = 0;
        loop {
            let nodes = self.test.cluster.leader_first();
            let names = nodes.map(|node| format!("n{node}"));
            let names = match tokens {
                Tokens::Leader => names[..1].to_vec(),
                Tokens::Followers => names[1..].to_vec(),
                Tokens::Named(name) => vec![name.to_owned()],
            };
            println!("{step:?}: result {correct} of {names:?} is wrong");
            let folder = self.test.cluster.dir.path();
            let controls: Vec<_> =
                names.iter().map(|name| wrong_results(&token_path(folder, name))).collect();
            for control in &controls {
                control.set(Corruption::OnceAfter(correct));
            }
            self.perform(step).await;
            let is_finished =
                controls.iter().filter_map(WrongResults::clear).count() == controls.len();
            self.verify().await;
            self.clean_up(step).await;
            // After an election, these tokens had another part in the step, so it is repeated.
            if self.test.cluster.leader_first()[0] == nodes[0] {
                if is_finished {
                    return correct;
                }
                correct += 1;
            }
        }
    }

    async fn perform(&mut self, step: Step) {
        let name = self.next_name();
        let cluster = &mut self.test.cluster;
        let before = cluster.active_epoch();
        match step {
            Step::Create | Step::Import => {
                // The key is never cached, so every use unwraps it.
                let mut new = default_key(&name);
                new.traits.protection = Protection::Hsm;
                if let Step::Import = step {
                    new.traits.origin = Origin::External;
                }
                let context = cluster.key_context(Action::CreateKey, &name);
                let create = async |it: &mut _| cluster.keys().create_key(it, &new).await;
                cluster.leader().with_retries(context, create).await.unwrap();
                if let Step::Import = step {
                    self.material.insert(import(cluster, &name).await, IMPORTED.to_vec());
                }
                self.ciphertexts.push((name.clone(), cluster.encrypt(&name).await));
            }
            Step::Use => {
                let (name, ciphertext) = self.ciphertexts[0].clone();
                cluster.decrypts(&name, &ciphertext).await.unwrap();
                self.ciphertexts.push((name.clone(), cluster.encrypt(&name).await));
            }
            Step::Join => {
                cluster.admit("n4").await;
                cluster.until_rotated(&before).await;
            }
            Step::RotateKek => {
                cluster.start_rotation().await;
                cluster.until_rotated(&before).await;
            }
            Step::CreateKit => {
                self.kits.reverse();
                cluster.pin(&self.kits[0], &name).await.unwrap();
                cluster.until_rotated(&before).await;
            }
            Step::BackUpAndRestore => assert_eq!(self.restore("restored").await, self.material),
        }
    }

    async fn clean_up(&mut self, step: Step) {
        let cluster = &mut self.test.cluster;
        let before = cluster.active_epoch();
        match step {
            Step::Join => {
                let node = NodeId(*cluster.nodes.keys().last().unwrap());
                let context = &mut cluster.request_context(Action::RemoveNode);
                cluster.leader().members.remove(context, node, true).await.unwrap();
                cluster.stop_node(node).await;
                std::fs::remove_dir_all(cluster.dir.path().join("n4")).unwrap();
                std::fs::remove_file(token_path(cluster.dir.path(), "n4")).unwrap();
            }
            Step::CreateKit => {
                let context = &mut cluster.request_context(Action::DropRecoveryKit);
                cluster.leader().kits.unpin(context, KitId(self.kits[1].id())).await.unwrap();
            }
            Step::Create | Step::Import | Step::Use | Step::RotateKek | Step::BackUpAndRestore => {
                return;
            }
        }
        cluster.until_rotated(&before).await;
    }

    /// Checks that the ciphertexts decrypt, and that every node and the backup have the same keys as
    /// before.
    async fn verify(&mut self) {
        let cluster = &self.test.cluster;
        for (name, ciphertext) in &self.ciphertexts {
            cluster.decrypts(name, ciphertext).await.unwrap();
        }
        let restored = self.restore("verifier").await;
        assert!(self.material.iter().all(|(version, key)| restored.get(version) == Some(key)));
        for node in cluster.nodes.keys() {
            assert_eq!(cluster.material_on(NodeId(*node)).await, restored, "node {node}");
            assert!(!cluster.warnings_of(NodeId(*node)).contains("kek.rewrap"));
        }
        self.material = restored;
    }

    /// Unwraps the backup's keys in a token that gets the KEK from the kit.
    async fn restore(&self, token: &str) -> Material {
        let index = self.test.cluster.leader().replica().applied_index();
        for node in self.test.cluster.nodes.values() {
            node.replica().wait_applied(index, Instant::now() + TEST_TIMEOUT).await.unwrap();
        }
        let is_stored = |cluster: &TestCluster| {
            let progress = cluster.leader().replica().read(|view| view::backup_progress(view));
            progress.unwrap().is_some_and(|progress| progress.behind_since.is_none())
        };
        self.test.cluster.wait_until("the backup is complete", is_stored).await;
        let records = self.test.read("backups", Selection::default()).unwrap().records;
        let epoch = pipeline::active_epoch(&records).unwrap();
        let kit = &self.kits[0];
        let copies = view::escrow_copies(&records, epoch.epoch, KitId(kit.id())).unwrap();
        let intact = kit.intact_copies(copies, &epoch.kek.0, &epoch.canary).unwrap();
        let slot = open_slot(self.test.cluster.dir.path(), token);
        let enrolment_key = slot.node_keys(token).await.unwrap().enrolment_spki;
        let share = kit.rewrap(&intact[0], &enrolment_key).unwrap();
        let kek = hsm::KekId(epoch.kek.0);
        slot.import_kek(kek, share, epoch.canary).await.unwrap();
        let material = unwrap_all(&slot, wrapped_versions(&records)).await;
        slot.destroy_kek(kek).await.unwrap();
        slot.close().await;
        material
    }
}

async fn import(cluster: &TestCluster, name: &str) -> (KeyId, Version) {
    let keys = cluster.keys();
    let key = key_name(name);
    let context = &mut cluster.key_context(Action::MakeImportParameters, name);
    let parameters = keys.import_parameters(context, &key, Scheme::HpkeX25519, None).await;
    let parameters = parameters.unwrap().value;
    let item = ImportItem {
        id: parameters.id,
        sealed: crypto::seal::seal(&parameters.public_key, &parameters.info, &IMPORTED).unwrap(),
        expires_at: None,
        is_new_version: false,
        reports_wrong_material: false,
    };
    let context = &mut cluster.key_context(Action::ImportKey, name);
    let imported = keys.import(context, &key, &item).await.unwrap().value.key;
    (imported.id, imported.primary)
}

/// The tokens that return a wrong result.
#[derive(Clone, Copy, Debug)]
enum Tokens {
    Leader,
    /// Either follower may be the one that checks a rewrap.
    Followers,
    Named(&'static str),
}

/// Sweeps each step of one history. The number is the least count of results that the step has.
async fn sweep_history(steps: &[(Step, Tokens, usize)]) {
    let mut history = History::start().await;
    for &(step, tokens, results_min) in steps {
        let results = history.sweep(step, tokens).await;
        println!("FIGURE wrong results of {tokens:?} in {step:?} = {results}");
        assert!(results >= results_min, "{step:?} on {tokens:?} has only {results} results");
    }
    history.test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_wrong_result_in_a_rotation_or_for_a_new_kit_loses_a_key() {
    sweep_history(&[
        (Step::RotateKek, Tokens::Leader, 18),
        (Step::RotateKek, Tokens::Followers, 5),
        (Step::CreateKit, Tokens::Leader, 18),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_wrong_result_in_a_join_loses_a_key() {
    sweep_history(&[(Step::Join, Tokens::Leader, 25), (Step::Join, Tokens::Named("n4"), 4)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_wrong_result_in_using_or_restoring_a_key_loses_it() {
    sweep_history(&[
        (Step::BackUpAndRestore, Tokens::Named("restored"), 5),
        (Step::Use, Tokens::Leader, 4),
        (Step::Create, Tokens::Leader, 4),
        (Step::Import, Tokens::Leader, 4),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_copy_of_a_kek_for_a_member_or_a_kit_is_harmless() {
    let mut history = History::start().await;
    let [leader, follower, _] = history.test.cluster.leader_first();
    // The members come first, in the order of their ids, and then the kit's two copies.
    for position in [usize::try_from(follower.0).unwrap() - 1, 3, 4] {
        let wrong = history.test.cluster.wrong_results(leader);
        wrong.set(Corruption::Share { position, keks: 1 });
        history.perform(Step::RotateKek).await;
        assert_eq!(wrong.clear(), Some(Corruption::Share { position, keks: 0 }));
        history.verify().await;
    }
    let finding = history.test.cluster.finding("hsm_mismatch").await.unwrap().message;
    assert!(finding.starts_with(&format!("Node n{follower} reports that its token rejected")));
    history.test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_kek_waits_for_a_leader_that_imports_it_slowly() {
    let cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let leader = cluster.leader().node_id();
    // This is longer than the leader lets one acknowledgement wait, so the followers must retry.
    cluster.wrong_results(leader).set(Corruption::ImportDelay(Duration::from_secs(3)));
    let old = cluster.active_epoch();
    cluster.start_rotation().await;
    cluster
        .wait_until("the KEK is active", |cluster| cluster.active_epoch().epoch > old.epoch)
        .await;
    assert!(cluster.active_epoch().acknowledged.contains(&leader));
    cluster.create_key("under-the-new-kek").await;
    cluster.encrypt("k").await;
    cluster.until_rotated(&old).await;
    cluster.stop().await;
}

/// The fault affects only keys under the old KEK, so the token passes its own checks.
async fn one_of_three_is_outvoted(corruption: fn(hsm::KekId) -> Corruption, is_leader: bool) {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let [leader, follower, third] = cluster.leader_first();
    let material = cluster.material_on(leader).await;
    let old = cluster.active_epoch();
    let faulty = if is_leader { leader } else { follower };
    cluster.wrong_results(faulty).set(corruption(hsm::KekId(old.kek.0)));
    // Without the third member, the follower must check, and nothing decides the dispute.
    let stopped = cluster.stop_node(third).await;
    cluster.start_rotation().await;
    cluster.until_warned(leader, "disagree about a rewrapped key").await;
    cluster.restart_node(&stopped, "127.0.0.1:0").await;

    cluster.until_warned(faulty, "two other tokens disagree with it").await;
    let is_retired = |cluster: &TestCluster| cluster.is_retired(&old);
    cluster.wait_until("the old KEK is retired", is_retired).await;
    cluster.wait_until("the token is unhealthy", |it| !it.health(faulty.0).hsm_healthy).await;
    assert_eq!(cluster.material_on(third).await, material);
    let mut others = [leader, follower, third].into_iter().filter(|node| *node != faulty);
    assert!(others.all(|node| {
        let warnings = cluster.warnings_of(node);
        !warnings.contains("hsm.mismatch") && !warnings.contains("kek.dispute")
    }));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_changes_every_key_is_outvoted() {
    one_of_three_is_outvoted(Corruption::EveryKeyUnder, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_finds_every_key_damaged_is_outvoted() {
    one_of_three_is_outvoted(Corruption::RejectKeysUnder, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_changes_every_key_is_outvoted() {
    one_of_three_is_outvoted(Corruption::EveryKeyUnder, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dispute_is_still_reported_after_a_retry_succeeds() {
    let mut cluster = TestCluster::single_node().await;
    let second = cluster.admit("n2").await;
    cluster.wait_until("two hold one KEK", |cluster| cluster.is_steady(2)).await;
    let old = cluster.active_epoch();
    cluster.wrong_results(second).set(Corruption::EveryKeyUnder(hsm::KekId(old.kek.0)));
    cluster.start_rotation().await;
    cluster.until_warned(NodeId(1), "disagree about a rewrapped key").await;
    cluster.wrong_results(second).clear();
    cluster.wait_until("the old KEK is retired", |it| it.is_retired(&old)).await;
    assert!(cluster.finding("rewrap_blocked").await.is_none());
    let finding = cluster.finding("hsm_mismatch").await.unwrap().message;
    assert!(finding.contains("tokens of n1") && finding.contains("and n2"), "{finding}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_tokens_that_disagree_keep_both_keks_even_after_a_restart() {
    let mut cluster = TestCluster::single_node().await;
    let second = cluster.admit("n2").await;
    cluster.wait_until("two hold one KEK", |cluster| cluster.is_steady(2)).await;
    let first = NodeId(1);
    let material = cluster.material_on(first).await;
    let old = cluster.active_epoch();
    cluster.wrong_results(first).set(Corruption::EveryKeyUnder(hsm::KekId(old.kek.0)));
    cluster.start_rotation().await;
    cluster.until_warned(first, "disagree about a rewrapped key").await;
    let finding = cluster.finding("rewrap_blocked").await.unwrap().message;
    assert!(finding.contains("tokens of n1") && finding.contains("and n2"), "{finding}");

    // Now no other member could check, but the leader must still not rely on itself.
    let context = &mut cluster.request_context(Action::RemoveNode);
    cluster.leader().members.remove(context, second, true).await.unwrap();
    let is_alone = |it: &TestCluster| it.leader().replica().status().voters == [[first].into()];
    cluster.wait_until("one voter is left", is_alone).await;
    cluster.stop_node(second).await;
    let stopped = cluster.stop_node(first).await;
    cluster.restart_node(&stopped, "127.0.0.1:0").await;
    cluster.until_warned(first, "DISPUTED-KEKS").await;
    cluster.wrong_results(first).clear();
    assert_eq!(cluster.material_on(first).await, material);

    std::fs::remove_file(cluster.dir.path().join("n1/DISPUTED-KEKS")).unwrap();
    cluster.wait_until("the old KEK is retired", |it| it.is_retired(&old)).await;
    assert_eq!(cluster.material_on(first).await, material);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_waits_for_a_silent_member_and_then_relies_on_itself() {
    LongWait::set_divisor(60.try_into().unwrap());
    let mut cluster = TestCluster::single_node().await;
    let first_epoch = cluster.active_epoch();
    let standby = cluster.admit_with("n2", MemberRole::Learner, |_| ()).await;
    let has_kek = |it: &TestCluster| {
        it.active_epoch().acknowledged.contains(&standby) && it.is_retired(&first_epoch)
    };
    cluster.wait_until("the standby holds the KEK", has_kek).await;
    cluster.stop_node(standby).await;
    let old = cluster.active_epoch();
    let started_at = Instant::now();
    cluster.start_rotation().await;
    cluster.wait_until("the old KEK is retired", |it| it.is_retired(&old)).await;
    assert!(started_at.elapsed() >= Duration::from_secs(1), "the leader did not wait");

    // After a wrong result of its own, it waits for good.
    let old = cluster.active_epoch();
    cluster.wrong_results(NodeId(1)).set(Corruption::OnceAfter(0));
    cluster.create_key("k").await;
    cluster.start_rotation().await;
    cluster.until_warned(NodeId(1), "no other member checks the rewrap").await;
    assert!(!cluster.is_retired(&old));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_member_is_not_taken_for_a_silent_one() {
    let mut cluster = TestCluster::single_node().await;
    let second = cluster.admit("n2").await;
    cluster.wait_until("two hold one KEK", |cluster| cluster.is_steady(2)).await;
    for number in 0..32 {
        cluster.create_key(&format!("k{number}")).await;
    }
    let old = cluster.active_epoch();
    // The member needs more than the timeout of one request for these keys.
    cluster.wrong_results(second).set(Corruption::Delay(Duration::from_millis(170)));
    cluster.start_rotation().await;
    cluster.wait_until("the old KEK is retired", |it| it.is_retired(&old)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_with_a_stuck_bit_changes_no_key() {
    let cluster = TestCluster::single_node().await;
    let node = NodeId(1);
    for number in 0..24 {
        cluster.create_key(&format!("k{number}")).await;
    }
    cluster.wait_until("the node is steady", |cluster| cluster.is_steady(1)).await;
    let material = cluster.material_on(node).await;
    let old = cluster.active_epoch();
    cluster.wrong_results(node).set(Corruption::StuckBit);
    cluster.start_rotation().await;
    cluster.until_warned(node, "hsm.mismatch").await;
    cluster.wrong_results(node).clear();
    cluster.wait_until("the old KEK is retired", |it| it.is_retired(&old)).await;
    assert_eq!(cluster.material_on(node).await, material);
    cluster.stop().await;
}
