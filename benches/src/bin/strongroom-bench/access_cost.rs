//! Measures the cost of Cedar policies on encrypt, against a cluster that uses only built-in roles.
//! Also checks that the latency of a 401 does not reveal whether a token exists.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_PRINCIPALS` (two
//! policies each), `BENCH_BINDINGS` and `BENCH_REFUSALS`. With 50 or more principals, a missed
//! threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::access::{admin, issuer, post, run_concurrently, string_field};
use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, Request, Workload};
use benches::report::{ResultRow, Spread, ThresholdResult, rate, report_thresholds, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::random::Random;
use client::{Client, Place};
use serde_json::{Value, json};
use wire::{Bytes64, PutPolicy};

const PRINCIPALS_FULL: usize = 50;
/// The number of simulated teams. Each has one key, labelled with the team's name.
const TEAMS: usize = 5;
const LOOPBACK: &str = "127.0.0.0/8";

/// One of the two clusters being compared, with its test keys and tokens.
struct BenchCluster {
    cluster: DevCluster,
    admin: Client,
    ids: Vec<String>,
    tokens: Vec<String>,
}

/// What the benchmark's Cedar `permit` policies require of a request's AAD. They always check the
/// client's IP address and the key's label as well.
#[derive(Clone, Copy, PartialEq)]
enum AadCondition {
    Any,
    TeamPrefix,
}

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let principals = env_or("BENCH_PRINCIPALS", TEAMS);
    let (by_label, _) =
        measure_policy_cost("source and label, one node", 1, principals, AadCondition::Any).await;
    let (by_aad, roles_only) =
        measure_policy_cost("aad, three nodes", 3, principals, AadCondition::TeamPrefix).await;
    let thresholds: [ThresholdResult; 3] = [
        ("policies on source and label: 0.95 by CPU second", by_label >= 0.95),
        ("policies on aad: 0.8 by CPU second", by_aad >= 0.8),
        (
            "the medians of two kinds of 401 are within 5 %",
            auth_timing_difference(roles_only).await <= 0.05,
        ),
    ];
    report_thresholds(&thresholds, principals >= PRINCIPALS_FULL)
}

/// Benchmarks encryption on two clusters, one authorized by Cedar policies and one by built-in
/// roles. Returns the first's requests per CPU second divided by the second's, and the second
/// cluster for further measurements.
async fn measure_policy_cost(
    name: &str,
    nodes: usize,
    principals: usize,
    aad: AadCondition,
) -> (f64, BenchCluster) {
    let (with, without) = tokio::join!(
        BenchCluster::start(nodes, principals, &[]),
        BenchCluster::start(nodes, principals, &["user"])
    );
    with.grant_permissions(aad).await;
    with.assert_policies_enforced(aad).await;

    let sides = [&with, &without].map(|side| (target(&side.cluster), side.load(aad)));
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    let mut measured = [Vec::new(), Vec::new()];
    for round in 0..env_or("BENCH_ROUNDS", 1_usize) {
        for side in [round % 2, 1 - round % 2] {
            let (target, load) = &sides[side];
            measured[side].push(target.drive(load, Pacing::Closed, 64, duration).await);
        }
    }
    for (side, rounds) in ["policies", "roles alone"].into_iter().zip(&measured) {
        let ResultRow { rate, server_cpu_us, p50_us, .. } = ResultRow::new(side, rounds);
        println!(
            "FIGURE {name}, {side}: requests/s, CPU us/request, p50 us = {:.0}, {:.1}, {p50_us}",
            rate.median, server_cpu_us.median
        );
    }
    let [policies, roles] = &measured;
    let by_cpu = Spread::from_ratios(roles, policies, server_cpu_us);
    println!(
        "FIGURE {name}: ratio by rate = {}",
        Spread::from_ratios(policies, roles, rate).format(3)
    );
    println!("FIGURE {name}: ratio by CPU second = {}", by_cpu.format(3));
    (by_cpu.median, without)
}

impl BenchCluster {
    async fn start(nodes: usize, principals: usize, roles: &[&str]) -> Self {
        let cluster =
            DevCluster::start(&ClusterOptions { nodes, ..ClusterOptions::default() }).await;
        let admin = admin(&cluster).await;
        for team in 0..TEAMS {
            let labels = json!({"team": format!("t{team}"), "stage": "live"});
            post(&admin, "/v1/keys", &json!({"name": format!("k{team}"), "labels": labels})).await;
        }
        let retired = json!({"name": "retired", "labels": {"team": "t0", "stage": "retired"}});
        post(&admin, "/v1/keys", &retired).await;
        let responses = run_concurrently(principals, async |number| {
            post(&admin, "/v1/tokens", &json!({"name": format!("p{number}"), "roles": roles})).await
        })
        .await;
        let [ids, tokens] =
            ["id", "token"].map(|it| responses.iter().map(|one| string_field(one, it)).collect());
        Self { cluster, admin, ids, tokens }
    }

    /// Gives each API token a Cedar `permit` policy and a `forbid` policy. Then creates
    /// `BENCH_BINDINGS` role bindings: first for the tokens, with a role that does not allow
    /// encryption, and the rest for unrelated users and groups.
    async fn grant_permissions(&self, aad: AadCondition) {
        for (number, id) in self.ids.iter().enumerate() {
            self.put_permit(number, LOOPBACK, aad).await;
            let forbid = format!(
                r#"forbid (principal == Token::"{id}", action in Action::"use_keys", resource is Key)
                when {{ resource.hasTag("stage") && resource.getTag("stage") == "retired" }};"#
            );
            self.put_policy(&format!("forbid-{number}"), forbid).await;
        }
        let _provider = issuer(&self.admin, "corp").await;
        run_concurrently(env_or("BENCH_BINDINGS", 20), async |number| {
            let (subject, role) = match self.ids.get(number) {
                Some(id) => (format!("token:{id}"), "auditor"),
                None if number % 4 == 0 => (format!("group:corp/g{number}"), "user"),
                None => (format!("user:corp/u{number}"), "user"),
            };
            post(&self.admin, "/v1/bindings", &json!({"subject": subject, "role": role})).await
        })
        .await;
    }

    async fn put_permit(&self, number: usize, network: &str, aad: AadCondition) {
        let id = &self.ids[number];
        let team = number % TEAMS;
        let on_aad = match aad {
            AadCondition::Any => String::new(),
            AadCondition::TeamPrefix => {
                format!(r#"&& context has aad && context.aad like "t{team}/*""#)
            }
        };
        let permit = format!(
            r#"permit (principal == Token::"{id}", action == Action::"encrypt", resource is Key)
            when {{ context.source.isInRange(ip("{network}"))
                && resource.hasTag("team") && resource.getTag("team") == "t{team}" {on_aad} }};"#
        );
        self.put_policy(&format!("permit-{number}"), permit).await;
    }

    async fn put_policy(&self, id: &str, text: String) {
        let policy = PutPolicy { text, ..PutPolicy::default() };
        self.admin.put_policy(&Place::Namespace, id, &policy).await.expect("the policy is valid");
    }

    /// Asserts that each policy condition can deny a request, and that the audit record names the
    /// permitting policy.
    async fn assert_policies_enforced(&self, aad: AadCondition) {
        let first = self.admin.with_token(&self.tokens[0]).expect("the token is well formed");
        let encrypt = async |key: &str, aad: &str| {
            let request =
                client::Request::usage(path(key)).json(&body(aad)).expect("the body serializes");
            first.send(request).await.expect("the node responds")
        };
        assert_eq!(encrypt("k1", "t0/1").await.status, 403, "the key of another team");
        assert_eq!(encrypt("retired", "t0/1").await.status, 403, "a retired key");
        assert_eq!(
            encrypt("k0", "t1/1").await.status == 403,
            aad == AadCondition::TeamPrefix,
            "another aad"
        );
        self.put_permit(0, "127.9.0.0/16", aad).await;
        assert_eq!(encrypt("k0", "t0/1").await.status, 403, "another source");
        self.put_permit(0, LOOPBACK, aad).await;
        let leaf =
            encrypt("k0", "t0/1").await.head().leaf.expect("the encryption has an audit leaf");
        let entry = self.admin.audit_entry(leaf).await.expect("the audit record exists");
        assert_eq!(entry.policies, ["permit-0"]);
    }

    /// Builds the encrypt workload, with one principal per connection. If the policy checks the
    /// AAD, every request has a different one.
    fn load(&self, aad: AadCondition) -> Workload {
        let tokens = self.tokens.clone();
        let count = self.tokens.len();
        let request = move |connection: usize, name: &str| {
            let token = &tokens[connection % count];
            let team = connection % count % TEAMS;
            Request::json(token, &path(&format!("k{team}")), &body(&format!("t{team}/{name}")))
        };
        match aad {
            AadCondition::Any => {
                Workload::Each((0..count).map(|number| request(number, "")).collect())
            }
            AadCondition::TeamPrefix => Workload::new(move |name| {
                let connection = name.split('-').next().and_then(|index| index.parse().ok());
                request(connection.expect("a name begins with its connection"), &name)
            }),
        }
    }
}

fn path(key: &str) -> String {
    format!("/v1/keys/{key}/encrypt")
}

fn body(aad: &str) -> Value {
    json!({"plaintext": Bytes64(vec![7; 64]), "aad": Bytes64(aad.into())})
}

/// Measures whether the latency of a 401 reveals that an API token exists. Compares the median for
/// an unknown token with that for a known token with a wrong secret, on the leader and on a
/// follower. Returns the larger relative difference.
async fn auth_timing_difference(mut side: BenchCluster) -> f64 {
    // Disable throttling of failed logins, which would return 429 after the first twenty.
    for node in 0..side.cluster.nodes.len() {
        side.cluster.reconfigure(node, |config| config + "\n[access]\nfailures_max = 0\n").await;
    }
    side.cluster.await_caught_up().await;
    let leader = side.cluster.leader().await;
    let unauthenticated = target(&side.cluster).unauthenticated();
    let at_leader =
        timing_difference_on("leader", &unauthenticated.only(leader), &side.tokens[0]).await;
    let follower = unauthenticated.only((leader + 1) % side.cluster.nodes.len());
    at_leader.max(timing_difference_on("follower", &follower, &side.tokens[0]).await)
}

async fn timing_difference_on(name: &str, node: &LoadTarget, token: &str) -> f64 {
    let [prefix, id, secret] = token.split('.').collect::<Vec<_>>()[..] else {
        panic!("a token has three parts");
    };
    let mut random = Random::new(Random::seed());
    let mixed: Vec<_> = (0..env_or("BENCH_REFUSALS", 100))
        .map(|_| {
            let is_known = random.percent(50);
            let id = if is_known { id.to_owned() } else { shuffled(id, &mut random) };
            let token = format!("{prefix}.{id}.{}", shuffled(secret, &mut random));
            (is_known, Request::json(&token, &path("k0"), &body("")))
        })
        .collect();
    let times = node.time_each(mixed.iter().map(|(_, request)| request)).await;
    let [unknown, wrong] = [false, true].map(|kind| {
        let of_kind = mixed.iter().zip(&times).filter(|((is_known, _), _)| *is_known == kind);
        Spread::of(of_kind.map(|(_, time)| 1e6 * time.as_secs_f64())).median
    });
    let difference = (unknown - wrong).abs() / unknown.min(wrong);
    println!(
        "FIGURE 401 at the {name}: median us of an unknown token, of a wrong secret = \
         {unknown:.1}, {wrong:.1} ({:.1} % apart)",
        100.0 * difference
    );
    difference
}

/// Shuffles the characters of an API token's ID or secret, to get a wrong value that still parses.
/// The first and last characters stay in place, because they may contain padding bits.
fn shuffled(text: &str, random: &mut Random) -> String {
    let mut characters: Vec<_> = text.chars().collect();
    for at in 2..characters.len() - 1 {
        characters.swap(at, 1 + random.index(at));
    }
    characters.into_iter().collect()
}
