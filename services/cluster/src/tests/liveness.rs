//! Tests that a connected majority always elects a leader, under any combination of cut links and
//! failed HSMs.

use super::*;

/// The default time within which the cluster must manage to disable a key despite the injected
/// faults. It is generous enough for a busy machine; set `LIVENESS_BOUND_MS` for a stricter limit.
const BOUND_MS: u64 = 12_000;

/// The faults to inject: cut network links and unplugged HSMs.
#[derive(Clone, Debug, Default)]
struct FaultSet {
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Whether calls over a cut link hang instead of failing immediately.
    is_silent: bool,
    unplugged: BTreeSet<NodeId>,
}

/// A `SplitMix64` random number generator, so that a seed gives the same sequence on every
/// platform.
struct SeededRng(u64);

impl SeededRng {
    /// Returns `true` with a probability of 1 in `of`.
    fn one_in(&mut self, of: u64) -> bool {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)).is_multiple_of(of)
    }
}

impl FaultSet {
    fn draw(nodes: &[NodeId], rng: &mut SeededRng) -> Self {
        let pairs = nodes.iter().flat_map(|one| nodes.iter().map(move |other| (*one, *other)));
        let cut = pairs.filter(|(one, other)| one < other && rng.one_in(3)).collect();
        let unplugged = nodes.iter().copied().filter(|_| rng.one_in(2)).collect();
        Self { cut, is_silent: rng.one_in(2), unplugged }
    }

    /// Returns whether some majority of the nodes is still fully connected.
    fn leaves_a_majority(&self, nodes: &[NodeId]) -> bool {
        (0..1_u32 << nodes.len()).any(|set| {
            let set: Vec<_> = (0..nodes.len()).filter(|at| set & (1 << at) != 0).collect();
            let is_connected =
                |one: usize, other: usize| !self.cut.contains(&(nodes[one], nodes[other]));
            set.len() > nodes.len() / 2
                && set
                    .iter()
                    .all(|one| set.iter().all(|other| one >= other || is_connected(*one, *other)))
        })
    }
}

impl TestCluster {
    fn apply_faults(&self, faults: &FaultSet, before: &FaultSet) {
        for (id, node) in &self.nodes {
            let other_end = |(one, other): &(NodeId, NodeId)| match NodeId(*id) {
                it if it == *one => Some(*other),
                it if it == *other => Some(*one),
                _ => None,
            };
            let cut_peers: Vec<NodeId> = faults.cut.iter().filter_map(other_end).collect();
            let keys = cut_peers.iter().map(|node| self.keys_of(*node));
            node.cut_links.set(keys, faults.is_silent);
            for other in &cut_peers {
                node.peers.disconnect(other.0);
            }
        }
        for node in faults.unplugged.difference(&before.unplugged) {
            self.unplug_hsm(*node);
        }
        for node in before.unplugged.difference(&faults.unplugged) {
            self.replug_hsm(*node);
        }
    }

    /// Returns the public keys that a node may authenticate with: its identity key in the HSM, and
    /// its in-memory fallback key.
    fn keys_of(&self, node: NodeId) -> (NodeId, Vec<Vec<u8>>) {
        let roster = &self.nodes[&node.0].roster;
        let identity = roster.peer(node).unwrap().statement.identity;
        let delegate = roster.delegates().signed().map(|signed| signed.delegation.key);
        (node, delegate.into_iter().chain([identity]).collect())
    }

    /// Retries until a leader has disabled or re-enabled the test key, and returns how long that
    /// took.
    async fn revoke(&self, disable: bool, bound: Duration) -> Result<Duration, Error> {
        let (action, step) = if disable {
            (Action::DisableKey, model::LifecycleStep::Disable)
        } else {
            (Action::EnableKey, model::LifecycleStep::Enable)
        };
        let started_at = Instant::now();
        loop {
            let mut last = Error::NotLeader { leader: None };
            for node in self.nodes.values().filter(|node| node.is_leader()) {
                let mut context = RequestContext {
                    deadline: Instant::now() + bound / 4,
                    ..self.key_context(action, "k")
                };
                let done = node
                    .keys
                    .transition_key(&mut context, &key_name("k"), step.clone())
                    .await
                    .map(drop);
                match done {
                    Ok(()) => return Ok(started_at.elapsed()),
                    Err(error) => last = error,
                }
            }
            if started_at.elapsed() > bound {
                return Err(last);
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// The number of cases with a connected majority, and the slowest key revocation among them.
#[derive(Default)]
struct LivenessStats {
    revocations: u64,
    longest: Duration,
}

impl LivenessStats {
    async fn run_cases(
        &mut self,
        cluster: &TestCluster,
        cases: u64,
        rng: &mut SeededRng,
        bound: Duration,
    ) {
        let nodes: Vec<_> = cluster.nodes.keys().copied().map(NodeId).collect();
        let mut before = FaultSet::default();
        for case in 0..cases {
            let faults = FaultSet::draw(&nodes, rng);
            cluster.apply_faults(&faults, &before);
            if faults.leaves_a_majority(&nodes) {
                let disable = self.revocations.is_multiple_of(2);
                let took = cluster.revoke(disable, bound).await.unwrap_or_else(|error| {
                    for node in cluster.nodes.values() {
                        eprintln!("{:?}", node.condition.health());
                    }
                    panic!("{nodes:?}, case {case}: {before:?}, then {faults:?}: {error}")
                });
                self.longest = self.longest.max(took);
                self.revocations += 1;
            }
            before = faults;
        }
        cluster.apply_faults(&FaultSet::default(), &before);
        cluster
            .wait_until("the cluster has recovered", |cluster| cluster.is_steady(nodes.len()))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connected_majority_can_revoke_a_key() {
    let size = |name: &str, default: u64| {
        std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
    };
    let cases = size("LIVENESS_CASES", 12);
    let seed = size("LIVENESS_SEED", 1);
    let bound = Duration::from_millis(size("LIVENESS_BOUND_MS", BOUND_MS));
    let mut stats = LivenessStats::default();
    for voters in 3..=5 {
        let mut cluster = TestCluster::three_nodes().await;
        for number in 4..=voters {
            cluster.admit(&format!("n{number}")).await;
        }
        cluster.wait_until("all vote", |cluster| cluster.is_steady(voters)).await;
        cluster.create_key("k").await;
        let mut rng = SeededRng(seed * 1_000 + voters as u64);
        stats.run_cases(&cluster, cases / 6, &mut rng, bound).await;
        Box::pin(cluster.move_into_memory()).await;
        cluster.wait_until("all are back", |cluster| cluster.is_steady(voters)).await;
        stats.run_cases(&cluster, cases / 6, &mut rng, bound).await;
        cluster.stop().await;
    }
    let LivenessStats { revocations, longest } = stats;
    assert!(
        revocations * 2 > cases,
        "a majority was connected in only {revocations} of {cases} cases"
    );
    println!("FIGURE revocations with cut links and sick slots = {revocations}");
    println!("FIGURE longest until a revocation = {} ms", longest.as_millis());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_node_stops_serving() {
    let cluster = TestCluster::three_nodes().await;
    let serve = |cluster: &TestCluster| {
        let serving = cluster.nodes.values().filter(|node| node.condition.can_serve());
        serving.map(TestNode::node_id).collect::<BTreeSet<_>>()
    };
    let all: BTreeSet<_> = cluster.nodes.keys().copied().map(NodeId).collect();
    cluster.wait_until("all serve", |cluster| serve(cluster) == all).await;
    for leads in [false, true] {
        let isolated = cluster.nodes.values().find(|node| node.is_leader() == leads);
        let isolated = isolated.expect("one leads, two follow").node_id();
        let others: BTreeSet<_> = all.iter().copied().filter(|node| *node != isolated).collect();
        let cut = others.iter().map(|other| (isolated, *other)).collect();
        let faults = FaultSet { cut, is_silent: true, unplugged: BTreeSet::new() };
        cluster.apply_faults(&faults, &FaultSet::default());
        cluster.wait_until("the others serve alone", |cluster| serve(cluster) == others).await;
        assert_eq!(cluster.health(isolated.0).leader, None);
        cluster.apply_faults(&FaultSet::default(), &faults);
        cluster.wait_until("all serve again", |cluster| serve(cluster) == all).await;
    }
    cluster.stop().await;
}
