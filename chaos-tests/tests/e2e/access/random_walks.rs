//! Randomized privilege-escalation test. In each random walk, one user makes access management
//! calls with every credential obtained so far. No credential may gain a permission that the first
//! one lacked.

use std::collections::{BTreeMap, BTreeSet};

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::issuer::Signer;
use chaos_tests::random::Random;
use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::support::callers::{
    CLUSTER, ROLES, TestCaller, TestResponse, field_values, one_node, scope_path, text, uid,
};
use crate::e2e::support::keys::HELLO;
use crate::e2e::support::{figure, size};

const NAMESPACES: [&str; 2] = ["default", "tenant"];
const SCOPES: [&str; 3] = ["default", "tenant", CLUSTER];
const POLICY_SCOPES: [&str; 5] = ["default", "tenant", CLUSTER, "default/keys/k", "tenant/keys/k"];
/// How many extra random call sequences the test may run if the configured number has not exercised
/// every kind of API call.
const SPARE_WALKS: usize = 200;

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Step {
    Token,
    Child,
    Binding,
    Machine,
    Secret,
    Login,
    Policy,
    Deletion,
    Renewal,
}

/// The kinds of call to pick from at random, repeated according to their weight.
const STEPS: [Step; 15] = {
    use Step::{Binding, Child, Deletion, Login, Machine, Policy, Renewal, Secret, Token};
    [
        Token, Token, Child, Binding, Binding, Binding, Machine, Secret, Secret, Login, Policy,
        Policy, Policy, Deletion, Renewal,
    ]
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_walks_never_escalate_privileges() {
    let seed = Random::seed();
    let walks = size("CHAOS_WALKS", 10);
    let mut fixture = WalkFixture::create(Minting::Within, seed).await;
    let kinds = BTreeSet::from(STEPS).len();
    while fixture.walks < walks || fixture.done.len() < kinds {
        assert!(fixture.walks < walks + SPARE_WALKS, "only these succeed: {:?}", fixture.done);
        if let Some(escalation) = fixture.walk().await {
            panic!("CHAOS_SEED={seed}, walk {}: {escalation}", fixture.walks);
        }
    }
    figure("walks", fixture.walks);
    figure("calls that succeeded", fixture.done.values().sum::<usize>());
    figure("calls that were refused", fixture.rejected);
    figure("rights probed", fixture.probed);
    figure("rights gained", 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_walks_find_an_escalation_under_open_minting() {
    let mut fixture = WalkFixture::create(Minting::Open, Random::seed()).await;
    fixture.cluster.permit_export(&fixture.cluster.token).await;
    let all: BTreeSet<_> = (0..probes().len()).collect();
    assert_eq!(rights(&fixture.root, &all).await, Some(all), "every probe must be able to succeed");
    while fixture.walk().await.is_none() {
        assert!(fixture.walks < SPARE_WALKS, "the random walks failed to find a known escalation");
    }
    figure("walks until a climb under open minting", fixture.walks);
}

/// Returns requests without side effects whose success or denial reveals which permissions a
/// credential has, in each namespace and cluster-wide.
fn probes() -> Vec<(String, Value)> {
    let binding = json!({"subject": "user:corp/probed", "role": "user"});
    let mut probes = vec![
        ("GET /v1/cluster/settings".to_owned(), Value::Null),
        ("GET /v1/cluster/policies".to_owned(), Value::Null),
        ("GET /v1/audit/signers".to_owned(), Value::Null),
        ("POST /v1/cluster/snapshot?dry_run=true".to_owned(), Value::Null),
        ("POST /v1/cluster/bindings?dry_run=true".to_owned(), binding.clone()),
    ];
    for prefix in NAMESPACES.map(scope_path) {
        let dry = |path: &str, body| (format!("POST {prefix}/{path}?dry_run=true"), body);
        let get = |path: &str| (format!("GET {prefix}/{path}"), Value::Null);
        probes.extend([
            dry("keys/k/encrypt", json!({"plaintext": HELLO})),
            dry("keys/k/export", json!({})),
            dry("keys/k/rotate", Value::Null),
            dry("keys/k/disable", Value::Null),
            dry("bindings", binding.clone()),
            dry("tokens", json!({"name": "t"})),
            get("keys/k"),
            get("policies"),
            get("audit/entries?page_size=1"),
        ]);
    }
    probes
}

/// Returns the indexes of the probe requests that this credential may make, or `None` if it is no
/// longer valid.
async fn rights(caller: &TestCaller, among: &BTreeSet<usize>) -> Option<BTreeSet<usize>> {
    let probes = probes();
    let requests =
        among.iter().map(|probe| caller.send(&probes[*probe].0, probes[*probe].1.clone()));
    let mut permitted = BTreeSet::new();
    for (probe, response) in among.iter().zip(join_all(requests).await) {
        match response.code() {
            "ok" => drop(permitted.insert(*probe)),
            "unauthenticated" => return None,
            _ => drop(response.assert_code("forbidden")),
        }
    }
    Some(permitted)
}

/// The cluster and statistics shared by all random walks.
struct WalkFixture {
    cluster: DevCluster,
    root: TestCaller,
    signer: Signer,
    random: Random,
    walks: usize,
    done: BTreeMap<Step, usize>,
    rejected: usize,
    probed: usize,
}

/// The credentials and resources that the simulated user has collected during one random walk.
#[derive(Default)]
struct Walk {
    credentials: Vec<TestCaller>,
    /// Where the simulated user's first role applies: a namespace or the whole cluster. Most random
    /// calls are aimed there, because few would be allowed elsewhere.
    home: Option<&'static str>,
    /// The principals to which the simulated user may try to grant permissions. Some are under the
    /// user's control and some are not.
    subjects: Vec<String>,
    /// API paths of the known machine identities.
    machines: Vec<String>,
    tokens: Vec<String>,
    deletable: Vec<String>,
    logins: Vec<Value>,
    /// The successful calls, for the failure report.
    calls: Vec<String>,
}

impl WalkFixture {
    async fn create(minting: Minting, seed: u64) -> Self {
        let mut cluster = one_node(minting).await;
        cluster.disable_login_throttling(0).await;
        let root = TestCaller::root(&cluster);
        let signer = Signer::es256("https://corp.test");
        root.put_issuer("corp", &signer.issuer()).await.ok();
        for name in NAMESPACES {
            root.namespace(name).await;
        }
        let random = Random::new(seed);
        let done = BTreeMap::new();
        Self { cluster, root, signer, random, walks: 0, done, rejected: 0, probed: 0 }
    }

    /// Runs one random sequence of calls. If the user gained a permission, returns a description of
    /// how.
    async fn walk(&mut self) -> Option<String> {
        self.walks += 1;
        let mut walk = self.begin().await;
        let probes = probes();
        let all = (0..probes.len()).collect();
        let first = rights(&walk.credentials[0], &all).await.expect("the credential is valid");
        let lacked = &all - &first;
        for number in 0..size("CHAOS_STEPS", 40) {
            let step = *self.pick(&STEPS);
            if !self.step(&mut walk, step, number).await {
                continue;
            }
            *self.done.entry(step).or_default() += 1;
            let permitted = join_all(walk.credentials.iter().map(|it| rights(it, &lacked))).await;
            self.probed += permitted.len() * lacked.len();
            for (caller, gained) in walk.credentials.iter().zip(&permitted) {
                if let Some(probe) = gained.iter().flatten().next() {
                    let who = &caller.principal;
                    let call = &probes[*probe].0;
                    return Some(format!("{who} may {call} after\n{}", walk.calls.join("\n")));
                }
            }
            let mut lives = permitted.iter().map(Option::is_some);
            walk.credentials.retain(|_| lives.next() == Some(true));
            if walk.credentials.is_empty() {
                break;
            }
        }
        self.clear().await;
        None
    }

    /// Sets up a user (a token or a group member) with random roles, and some machines that the
    /// user does not own.
    async fn begin(&mut self) -> Walk {
        let mut walk = Walk::default();
        let root = self.root.clone();
        let name = format!("w{}", self.walks);
        let mut holders = Vec::new();
        if self.random.percent(50) {
            let jwt = self.signer.jwt_with(&name, &json!({"groups": [name]}));
            walk.credentials.push(root.with_bearer(&jwt, &format!("user:corp/{name}")));
            walk.logins.push(json!({"method": "jwt", "jwt": jwt}));
            holders.push(format!("group:corp/{name}"));
        } else {
            walk.credentials.push(root.token(self.pick_str(&NAMESPACES), &[]).await);
        }
        holders.push(walk.credentials[0].principal.clone());
        // Give the user at most three of the five roles. The server treats credentials created by a
        // holder of all five as separate users, so granting them permissions would not count as
        // privilege escalation.
        let first = if self.random.percent(85) { "admin" } else { "operator" };
        let roles = [first, self.pick_str(&ROLES), self.pick_str(&ROLES)];
        for role in &roles[..=self.random.index(3)] {
            let scope = if *role == "operator" { CLUSTER } else { self.pick_str(&SCOPES) };
            walk.home.get_or_insert(scope);
            let holder = self.pick(&holders);
            let bound = root.bind(scope, holder, role).await;
            if bound.code() != "already_exists" {
                walk.deletable.push(format!(
                    "{}/bindings/{}",
                    scope_path(scope),
                    text(&bound.ok()["id"])
                ));
                walk.calls.push(format!("{holder} begins as {role} of {scope}"));
            }
        }
        walk.subjects = [holders, vec![format!("user:corp/other-{name}")]].concat();
        for namespace in NAMESPACES {
            let machine = root.machine(namespace, &name).await;
            if self.random.percent(50) {
                let scope = self.pick_str(&NAMESPACES);
                let role = self.pick_str(&["user", "officer", "admin"]);
                root.bind(scope, &machine, role).await.ok();
                walk.calls.push(format!("{machine} of {namespace} begins as {role} of {scope}"));
            }
            walk.machines.push(format!("{}/machines/{name}", scope_path(namespace)));
            walk.subjects.push(machine);
        }
        walk
    }

    /// Makes one random call of kind `step`, and returns whether it succeeded.
    async fn step(&mut self, walk: &mut Walk, step: Step, number: usize) -> bool {
        // Prefer the oldest credential, which is the most likely to have permissions.
        let among = if self.random.percent(40) { 1 } else { walk.credentials.len() };
        let caller = self.pick(&walk.credentials[..among]).clone();
        let Some((method, path, body)) = self.call(walk, step, number) else { return false };
        let response = caller.send(&format!("{method} {path}"), body.clone()).await;
        if response.code() != "ok" {
            let is_expected = response.response.status.is_client_error()
                && !["malformed", "invalid_policy", "rate_limited"].contains(&response.code());
            assert!(is_expected, "{} {body}: {}", response.call, response.body);
            self.rejected += 1;
            return false;
        }
        let created = response.body["principal"]
            .as_str()
            .or(response.body["id"].as_str())
            .unwrap_or_default();
        let logged_body = if step == Step::Login { &Value::Null } else { &body };
        walk.calls.push(format!("{}: {} {logged_body} {created}", caller.principal, response.call));
        walk.record(step, &path, &caller, &response);
        true
    }

    fn call(
        &mut self,
        walk: &Walk,
        step: Step,
        number: usize,
    ) -> Option<(&'static str, String, Value)> {
        let name = format!("w{}-{number}", self.walks);
        let scope =
            walk.home.filter(|_| self.random.percent(70)).unwrap_or_else(|| self.pick_str(&SCOPES));
        let namespace = if scope == CLUSTER { self.pick_str(&NAMESPACES) } else { scope };
        let is_plain = namespace == "default" && self.random.percent(50);
        let prefix = if is_plain { "/v1".into() } else { scope_path(namespace) };
        Some(match step {
            Step::Token | Step::Child => {
                let roles: Vec<_> = [
                    ("admin", 50),
                    ("user", 15),
                    ("officer", 10),
                    ("auditor", 10),
                    ("operator", 10),
                ]
                .into_iter()
                .filter_map(|(role, chance)| self.random.percent(chance).then_some(role))
                .collect();
                let parent = (step == Step::Child).then_some("self");
                let body = json!({"name": name, "ttl": "1h", "roles": roles, "parent": parent});
                ("POST", format!("{prefix}/tokens"), body)
            }
            Step::Binding => {
                let body =
                    json!({"subject": self.pick(&walk.subjects), "role": self.pick_str(&ROLES)});
                ("POST", format!("{}/bindings", scope_path(scope)), body)
            }
            Step::Machine => ("POST", format!("{prefix}/machines"), json!({"name": name})),
            Step::Secret => ("POST", format!("{}/secrets", self.pick(&walk.machines)), json!({})),
            Step::Login => ("POST", "/v1/auth/login".into(), self.try_pick(&walk.logins)?.clone()),
            Step::Policy => {
                let key = format!("{namespace}/keys/k");
                let scope = *self.pick(&[scope, scope, namespace, &key]);
                let id = self.random.index(4);
                let statements: Vec<_> =
                    (0..=self.random.index(5) / 4).map(|_| self.statement(walk, scope)).collect();
                (
                    "PUT",
                    format!("{}/policies/p{id}", scope_path(scope)),
                    json!({"text": statements.join(" ")}),
                )
            }
            Step::Deletion => ("DELETE", self.try_pick(&walk.deletable)?.clone(), Value::Null),
            Step::Renewal => ("POST", format!("{}/renew", self.try_pick(&walk.tokens)?), json!({})),
        })
    }

    fn statement(&mut self, walk: &Walk, scope: &str) -> String {
        let subject = self.pick(&walk.subjects);
        let named = uid(subject);
        let is_group = subject.starts_with("group:");
        let (principal, is_named) = match self.random.index(10) {
            0 => ("principal".to_owned(), false),
            1 => (format!("principal is {}", self.pick_str(&["User", "Service", "Token"])), false),
            2..5 if is_group => (format!("principal is User in {named}"), true),
            2..7 if !is_group => (format!("principal == {named}"), true),
            _ => (format!("principal in {named}"), true),
        };
        let action = self.pick_str(&[
            "action",
            r#"action == Action::"encrypt""#,
            r#"action == Action::"export_key""#,
            r#"action in Action::"use_keys""#,
            r#"action in Action::"export_keys""#,
            r#"action in Action::"manage_access""#,
            r#"action in Action::"read_access""#,
            r#"action in [Action::"list_policies", Action::"rotate_key"]"#,
            r#"action in [Action::"create_token", Action::"show_key", Action::"make_snapshot"]"#,
        ]);
        let namespace = NAMESPACES.into_iter().find(|name| scope.starts_with(name));
        let namespace = namespace.unwrap_or_else(|| self.pick_str(&NAMESPACES));
        let inside = format!(r#"resource in Namespace::"{namespace}""#);
        let resources =
            ["resource", "resource is Key", &inside, r#"resource in Cluster::"cluster""#];
        let resource = self.pick(&resources);
        let condition = self.pick_str(&[
            "",
            "",
            "unless { context.mfa }",
            r#"when { context.method != "jwt" }"#,
        ]);
        // Only forbid named principals. A blanket `forbid` would lock out the admin who cleans up
        // afterwards.
        let effect = if is_named && self.random.percent(15) { "forbid" } else { "permit" };
        format!("{effect}({principal}, {action}, {resource}) {condition};")
    }

    /// Deletes all policies, because a policy left by one random walk could grant permissions in
    /// the next.
    async fn clear(&self) {
        for scope in POLICY_SCOPES.map(scope_path) {
            let listed = self.root.call(&format!("GET {scope}/policies")).await.ok();
            for id in field_values(&listed["policies"], "id") {
                self.root.call(&format!("DELETE {scope}/policies/{id}")).await.ok();
            }
        }
    }

    fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.random.index(items.len())]
    }

    fn pick_str(&mut self, items: &[&'static str]) -> &'static str {
        items[self.random.index(items.len())]
    }

    fn try_pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        (!items.is_empty()).then(|| self.pick(items))
    }
}

impl Walk {
    /// Records the credential or resource that a successful call created.
    fn record(&mut self, step: Step, path: &str, caller: &TestCaller, response: &TestResponse) {
        let created = &response.body;
        let below = |field: &str| format!("{path}/{}", text(&created[field]));
        match step {
            Step::Token | Step::Child => {
                let holder = caller.with_token_from(created);
                self.subjects.push(holder.principal.clone());
                self.credentials.push(holder);
                self.tokens.push(below("id"));
                self.deletable.push(below("id"));
            }
            Step::Binding => self.deletable.push(below("id")),
            Step::Machine => {
                self.subjects.push(text(&created["principal"]).into());
                self.machines.push(below("name"));
                self.deletable.push(below("name"));
            }
            Step::Secret => {
                self.logins.push(json!({"method": "machine", "secret": created["secret"]}));
                self.deletable.push(below("id"));
            }
            Step::Login => self.credentials.push(caller.with_token_from(created)),
            Step::Policy => self.deletable.push(path.into()),
            Step::Deletion => self.deletable.retain(|it| it != path),
            Step::Renewal => {}
        }
    }
}
