//! Injects HSM faults, measures their effect on clients, and checks that nodes recover
//! automatically.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::quirks::Quirks;
use client::{Client, Error};
use cryptoki::types::AuthPin;
use tokio::time::{Instant, sleep};
use wire::{Code, CreateKey, Encrypt, HsmState, Role};

use crate::e2e::security::kek_extraction::{log_in, run_with_token};
use crate::e2e::support::audit::eventually;
use crate::e2e::support::{figure, metric, size, test_path};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The documented limit for another node to take over after the leader's HSM fails.
const FAILOVER_LIMIT: Duration = Duration::from_secs(5);
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);
/// The timeout for steps that have no documented time limit.
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slots_fail_and_heal() {
    let mut scenario = HsmScenario::begin().await;
    for round in 0..size("CHAOS_ROUNDS", 1) {
        println!("round {round}");
        scenario.the_leaders_token_goes_away().await;
        scenario.all_tokens_go_away().await;
        scenario.the_device_is_slow().await;
        scenario.hsm_calls_hang().await;
        scenario.sessions_are_closed_and_run_out().await;
        scenario.the_pin_is_rotated().await;
    }
    for (description, mut times) in std::mem::take(&mut scenario.times) {
        times.sort_unstable();
        let median = times[times.len() / 2];
        let max = times[times.len() - 1];
        figure(description, format!("median {median} ms, most {max} ms, of {}", times.len()));
    }
    figure("keys made and used in the slots meanwhile", scenario.keys);
}

struct HsmScenario {
    cluster: DevCluster,
    client: Client,
    quirks: Vec<Quirks>,
    keys: usize,
    closed: usize,
    times: std::collections::BTreeMap<&'static str, Vec<u128>>,
}

impl HsmScenario {
    /// Starts a cluster with a fault-injecting PKCS#11 shim in front of each node's HSM.
    async fn begin() -> Self {
        let options = ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::three_nodes() };
        let mut cluster = DevCluster::start(&options).await;
        let quirks = cluster.nodes.iter().map(|node| Quirks::install(&node.config)).collect();
        for node in 0..cluster.nodes.len() {
            cluster.kill(node);
            cluster.restart(node).await;
        }
        let client = cluster.client().with_deadline(Duration::from_secs(8));
        let mut scenario = Self { cluster, client, quirks, keys: 0, closed: 0, times: [].into() };
        scenario.await_keys_usable().await;
        scenario
    }

    /// Opens the connections between all nodes, as in a busy cluster. A node whose HSM has failed
    /// cannot open new ones, because its TLS key is in the HSM.
    async fn open_peer_connections(&self) {
        for node in self.cluster.alive() {
            let status = self.cluster.direct(node).cluster().await.expect("the node responds");
            assert!(status.nodes.iter().all(|node| node.role.is_some()), "{status:?}");
        }
    }

    async fn the_leaders_token_goes_away(&mut self) {
        self.open_peer_connections().await;
        let leader = self.cluster.leader().await;
        let start = Instant::now();
        self.remove_token(leader);
        self.await_failover(leader).await;
        let elapsed = self.record_time("token away on the leader, until another serves", start);
        assert!(elapsed <= FAILOVER_LIMIT, "{elapsed:?}");
        let status = self.cluster.status().await;
        let seen = status.nodes.iter().find(|node| node.id == self.cluster.nodes[leader].id);
        let hsm = seen.and_then(|node| node.hsm.as_ref()).expect("the HSM status is reported");
        assert!(hsm.state == HsmState::Unhealthy && hsm.reason.is_some(), "{hsm:?}");

        let start = Instant::now();
        self.restore_token(leader);
        self.await_healthy(leader).await;
        let elapsed = self.record_time("token put back, until its slot is healthy", start);
        assert!(elapsed <= RECOVERY_LIMIT, "{elapsed:?}");
        self.cluster.make_leader(leader).await;
        self.await_keys_usable().await;
    }

    async fn all_tokens_go_away(&mut self) {
        self.open_peer_connections().await;
        let enabled_key = self.create_key().await.expect("created");
        let spare = self.create_key().await;
        let spare = spare.expect("created");
        let start = Instant::now();
        for node in self.cluster.alive() {
            self.remove_token(node);
        }
        self.await_role(Role::Caretaker).await;
        self.record_time("all tokens away, until a caretaker leads", start);

        self.client.key(&enabled_key).await.expect("a caretaker answers reads");
        self.client.disable_key(&spare).await.expect("a caretaker revokes");
        let disabled = self.client.key(&spare).await.expect("it reads what it wrote");
        assert_eq!(disabled.name, spare);
        let rejected = self.use_key(&enabled_key).await.expect_err("no HSM is available");
        assert_eq!(rejected.code(), Some(Code::HsmUnavailable), "{rejected}");
        // The first caretaker may hand over to a node that has not yet noticed its own failure, and
        // a periodic task updates the gauge. So find the caretaker again on each poll.
        eventually("the gauge shows the caretaker", async || {
            let caretaker = self.await_role(Role::Caretaker).await;
            metric(&self.cluster, caretaker, "strongroom_caretaker").await == Some(1)
        })
        .await;

        let start = Instant::now();
        for node in self.cluster.alive() {
            self.restore_token(node);
        }
        self.await_keys_usable().await;
        self.record_time("all tokens put back, until keys can be used", start);
        self.use_key(&enabled_key).await.expect("it was not disabled");
        let rejected = self.use_key(&spare).await.expect_err("it was disabled");
        assert_eq!(rejected.code(), Some(Code::WrongState), "{rejected}");
        for node in self.cluster.alive() {
            self.await_healthy(node).await;
        }
    }

    async fn the_device_is_slow(&mut self) {
        let leader = self.cluster.leader().await;
        self.quirks[leader].set("slow=200");
        for _ in 0..3 {
            let start = Instant::now();
            self.create_and_encrypt().await.expect("a slow HSM still works");
            self.record_time("a key made and used, at 200 ms a call", start);
        }
        assert_eq!(self.cluster.leader().await, leader, "a slow HSM must not cause a failover");
        self.quirks[leader].set("");
    }

    async fn hsm_calls_hang(&mut self) {
        let leader = self.cluster.leader().await;
        self.quirks[leader].set("hang=1");
        let mut failed = 0;
        for _ in 0..20 {
            failed += usize::from(self.create_and_encrypt().await.is_err());
        }
        assert!(failed <= 1, "one call hangs, and {failed} callers saw it");
        assert_eq!(self.cluster.leader().await, leader, "one worker is lost, and replaced");

        let start = Instant::now();
        self.quirks[leader].set("hang=1000000");
        self.await_failover(leader).await;
        self.record_time("every call of the leader's device hangs, until another serves", start);
        let start = Instant::now();
        self.quirks[leader].set("");
        self.await_healthy(leader).await;
        let elapsed = self.record_time("the calls come back, until the slot is healthy", start);
        assert!(elapsed <= RECOVERY_LIMIT, "{elapsed:?}");
    }

    async fn sessions_are_closed_and_run_out(&mut self) {
        let leader = self.cluster.leader().await;
        for quirks in ["", "", "", "sessions=3"] {
            self.closed += 1;
            self.quirks[leader].set(&format!("close={} {quirks}", self.closed));
            for _ in 0..4 {
                self.create_and_encrypt().await.expect("other sessions are opened");
            }
        }
        assert_eq!(self.cluster.leader().await, leader);
        self.quirks[leader].set("");
    }

    async fn the_pin_is_rotated(&mut self) {
        let leader = self.cluster.leader().await;
        let hsm = self.cluster.nodes[leader].hsm.clone().expect("the node uses SoftHSM");
        let fresh = hsm.pin_file.with_extension("new");
        let number = getrandom::u64().expect("randomness");
        fs::write(&fresh, format!("{number:016x}")).expect("written");
        run_with_token(&hsm, &test_path(module_path!(), "change_the_pin"), &[("NEW_PIN", &fresh)]);
        fs::rename(fresh, &hsm.pin_file).expect("the operator changes the file as well");
        let before = self.quirks[leader].logins().len();

        // Inject an HSM error to end the session opened with the old PIN, forcing a new login.
        let start = Instant::now();
        self.quirks[leader].set("fail=48");
        self.await_hsm_state(leader, HsmState::Unhealthy).await;
        self.quirks[leader].set("");
        self.await_healthy(leader).await;
        self.record_time("a fault after the PIN was rotated, until the slot is healthy", start);
        let logins = self.quirks[leader].logins().split_off(before);
        let rejected = logins.iter().filter(|login| **login != "login 0").count();
        assert!(rejected <= 1, "the old PIN is tried once at most: {logins:?}");
        self.await_keys_usable().await;
    }

    fn record_time(&mut self, description: &'static str, since: Instant) -> Duration {
        let elapsed = since.elapsed();
        println!("{description}: {elapsed:?}");
        self.times.entry(description).or_default().push(elapsed.as_millis());
        elapsed
    }

    fn tokens(&self, node: usize) -> PathBuf {
        self.cluster.nodes[node].hsm.as_ref().expect("the node uses SoftHSM").tokens_dir.clone()
    }

    fn remove_token(&self, node: usize) {
        let tokens = self.tokens(node);
        fs::rename(&tokens, moved_path(&tokens)).expect("the file exists");
    }

    fn restore_token(&self, node: usize) {
        let tokens = self.tokens(node);
        fs::rename(moved_path(&tokens), &tokens).expect("the token was moved");
    }

    async fn create_key(&mut self) -> Result<String, Error> {
        self.keys += 1;
        let name = format!("key-{}", self.keys);
        self.client.create_key(&CreateKey { name: name.clone(), ..CreateKey::default() }).await?;
        Ok(name)
    }

    async fn use_key(&self, name: &str) -> Result<(), Error> {
        let item = Encrypt {
            plaintext: b"value".to_vec().into(),
            aad: Vec::new().into(),
            ..Encrypt::default()
        };
        self.client.encrypt(name, &item).await.map(drop)
    }

    /// Creates a key and encrypts with it. A new key is not cached, so the HSM must both wrap and
    /// unwrap it.
    async fn create_and_encrypt(&mut self) -> Result<(), Error> {
        let name = self.create_key().await?;
        self.use_key(&name).await
    }

    async fn await_keys_usable(&mut self) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while let Err(error) = self.create_and_encrypt().await {
            assert!(Instant::now() < deadline, "no key can be used: {error}");
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn await_failover(&mut self, leader: usize) {
        self.await_keys_usable().await;
        while self.cluster.leader().await == leader {
            self.await_keys_usable().await;
        }
    }

    async fn await_healthy(&self, node: usize) {
        self.await_hsm_state(node, HsmState::Healthy).await;
    }

    async fn await_hsm_state(&self, node: usize, state: HsmState) {
        let client = self.cluster.direct(node).with_deadline(Duration::from_secs(1));
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while client.health().await.is_ok_and(|health| health.hsm.state != state) {
            let name = &self.cluster.nodes[node].name;
            assert!(Instant::now() < deadline, "the slot of {name} is not {state:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn await_role(&self, role: Role) -> usize {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            for node in self.cluster.alive() {
                let client = self.cluster.direct(node).with_deadline(Duration::from_secs(1));
                if client.health().await.is_ok_and(|health| health.role == Some(role)) {
                    return node;
                }
            }
            assert!(Instant::now() < deadline, "no node has the role {role:?}");
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn moved_path(tokens: &Path) -> PathBuf {
    tokens.with_extension("away")
}

#[test]
#[ignore = "started by the test above as a child process"]
fn change_the_pin() {
    let file = std::env::var("NEW_PIN").expect("the file of the new PIN");
    let pin = |text: String| AuthPin::new(text.trim().into());
    let old = pin(std::env::var("TOKEN_PIN").expect("set"));
    let new = pin(fs::read_to_string(file).expect("a file"));
    let (_library, session) = log_in();
    session.set_pin(&old, &new).expect("changed");
}
