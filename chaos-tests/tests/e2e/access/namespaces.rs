//! Tests namespace isolation, and quotas as the API presents them. The access service's own tests
//! fill each quota.

use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::{
    CLUSTER, TestCaller, field_values, one_node, request, scope_path, statement, text,
};

const TENANT: [&str; 4] = ["officer", "user", "auditor", "admin"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn namespaces_are_isolated() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    let mut tenants = Vec::new();
    for name in ["default", "a", "b"] {
        root.namespace(name).await;
        let tenant = root.token(name, &TENANT).await;
        tenant.key(name, json!({"name": format!("only-{name}")})).await;
        let public = json!({"name": "s", "algorithm": "ed25519", "labels": {"jwks": "true"}});
        tenant.key(name, public).await;
        tenant.machine(name, "robot").await;
        tenant
            .put_policy(name, "rule", &statement("forbid", &tenant.principal, "mac", ""))
            .await
            .ok();
        tenants.push((name, tenant));
    }
    for (name, tenant) in &tenants {
        tenant_sees_only_its_own_resources(&root, name, tenant).await;
        for (other, neighbour) in tenants.iter().filter(|(other, _)| other != name) {
            nothing_crosses_namespaces(&root, (name, tenant), (other, neighbour)).await;
        }
    }
    let listed = tenants[1].1.call("GET /v1/namespaces").await.ok();
    assert_eq!(field_values(&listed["namespaces"], "name"), ["a"]);
    let listed = root.call("GET /v1/namespaces").await.ok();
    assert_eq!(field_values(&listed["namespaces"], "name"), ["a", "b", "default"]);
    assert_ne!(root.call("GET /v1/namespaces/_system/keys").await.code(), "ok");

    let plain = json!({"name": "t", "roles": ["officer", "user"]});
    let plain = root.with_token_from(&root.send("POST /v1/tokens", plain).await.ok());
    plain.encrypt("default", "k").await.ok();
    plain.encrypt("a", "k").await.assert_code("forbidden");

    // Idempotency keys are scoped to a namespace, so the same request creates a key in each.
    let once = root.with_header("idempotency-key", "once");
    let first = json!({"name": "twice"});
    let second = json!({"name": "twice"});
    assert_ne!(once.key("a", first).await["id"], once.key("b", second).await["id"]);
}

async fn tenant_sees_only_its_own_resources(root: &TestCaller, name: &str, tenant: &TestCaller) {
    let get =
        async |path: &str| tenant.call(&format!("GET {}/{path}", scope_path(name))).await.ok();
    assert_eq!(
        field_values(&get("keys").await["keys"], "name"),
        ["k", &format!("only-{name}"), "s"]
    );
    // `dev` creates two more machines with five roles in `default`, for KMIP and AWS clients.
    let extra = usize::from(name == "default");
    let machines = vec![name; 1 + 2 * extra];
    assert_eq!(field_values(&get("machines").await["machines"], "namespace"), machines);
    let scope = format!("namespace:{name}");
    assert_eq!(field_values(&get("policies").await["policies"], "scope"), [&scope]);
    let bindings = vec![scope.as_str(); TENANT.len() + 5 * extra];
    assert_eq!(field_values(&get("bindings").await["bindings"], "scope"), bindings);
    let tokens = get("tokens").await;
    let mut tokens = field_values(&tokens["tokens"], "id");
    tokens.retain(|id| name != "default" || *id != root.id());
    assert_eq!(tokens, [tenant.id()]);
    let published = get("jwks").await;
    let own = get("keys/s/public-key").await;
    assert_eq!(field_values(&published["keys"], "x"), [text(&own["jwk"]["x"])]);

    let used = tenant.encrypt(name, "k").await.assert_code("ok").leaf();
    let page = get("audit/entries?page_size=1000").await;
    assert!(page["entries"].as_array().unwrap().iter().any(|entry| entry["leaf"] == used));
    assert!(field_values(&page["entries"], "namespace").iter().all(|it| *it == name), "{page}");
    // Cluster-wide audit records are not visible in any namespace, not even `default`.
    let hidden = root
        .bind(CLUSTER, &root.machine(name, "wide").await, "auditor")
        .await
        .assert_code("ok")
        .leaf();
    tenant
        .call(&format!("GET {}/audit/entries/{hidden}", scope_path(name)))
        .await
        .assert_code("not_found");
}

async fn nothing_crosses_namespaces(
    root: &TestCaller,
    (name, tenant): (&str, &TestCaller),
    (other, neighbour): (&str, &TestCaller),
) {
    let prefix = scope_path(name);
    let path = format!("GET {prefix}/audit/tail");
    let mut tail = tenant.client.download(request(&path, &Value::Null)).await.unwrap();
    let theirs = neighbour.encrypt(other, "k").await;
    let own = tenant.encrypt(name, "k").await;
    let mut followed = String::new();
    while !followed.ends_with('\n') || !followed.contains(own.header("x-request-id")) {
        followed += std::str::from_utf8(&tail.next().await.unwrap().expect("the stream continues"))
            .unwrap();
    }
    for line in followed.lines().filter(|line| !line.is_empty()) {
        assert_eq!(serde_json::from_str::<Value>(line).unwrap()["namespace"], name, "{line}");
    }
    tenant
        .call(&format!("GET {prefix}/audit/entries/{}", theirs.leaf()))
        .await
        .assert_code("not_found");

    // Ciphertexts, keys and tokens do not cross namespaces, even for a caller with access to both.
    let foreign = json!({"ciphertext": theirs.ok()["ciphertext"]});
    for caller in [tenant, root] {
        for path in ["keys/k/decrypt", "decrypt", "keys/k/reencrypt"] {
            caller
                .send(&format!("POST {prefix}/{path}"), foreign.clone())
                .await
                .assert_code("cryptographic_failure");
        }
        let moved =
            json!({"ciphertext": own.ok()["ciphertext"], "to_key": format!("only-{other}")});
        caller
            .send(&format!("POST {prefix}/keys/k/reencrypt"), moved)
            .await
            .assert_code("not_found");
        caller
            .call(&format!("DELETE {prefix}/tokens/{}", neighbour.id()))
            .await
            .assert_code("not_found");
    }
    let bindings = neighbour.call(&format!("GET {}/bindings", scope_path(other))).await.ok();
    let binding = field_values(&bindings["bindings"], "id")[0];
    tenant.call(&format!("DELETE {prefix}/bindings/{binding}")).await.assert_code("not_found");

    // A policy that refers to another namespace could never apply, so it is rejected.
    let reach = format!(
        r#"forbid(principal, action == Action::"encrypt", resource in Namespace::"{other}");"#
    );
    tenant.put_policy(name, "reach", &reach).await.assert_code("invalid_policy");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_are_set_enforced_and_lifted() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    let quotas = json!({"keys": 1, "versions_per_key": 2, "tokens": 3, "machines": 4, "policies": 5, "bindings": 6});
    root.send("POST /v1/namespaces", json!({"name": "a", "quotas": quotas})).await.ok();
    root.key("a", json!({"name": "k"})).await;
    let second_key = || root.send("POST /v1/namespaces/a/keys", json!({"name": "second"}));
    assert!(second_key().await.assert_code("quota_exceeded").detail().contains("keys"));
    let namespace = root.call("GET /v1/namespaces/a").await.ok();
    let counts = json!({"keys": 1, "tokens": 0, "machines": 0, "policies": 0, "bindings": 0});
    assert_eq!((&namespace["counts"], &namespace["quotas"]), (&counts, &quotas));
    root.send("PATCH /v1/namespaces/a", json!({"quotas": {"keys": null, "tokens": null}}))
        .await
        .ok();
    second_key().await.ok();

    let rates = json!({"quotas": {"uses_per_second": 2, "changes_per_second": 2}});
    root.send("PATCH /v1/namespaces/a", rates).await.ok();
    for is_crypto in [true, false] {
        let send = |_| if is_crypto { root.encrypt("a", "k") } else { root.mint("a", &[]) };
        let started = std::time::Instant::now();
        let responses = join_all((0..40).map(send)).await;
        let (served, limited): (Vec<_>, Vec<_>) =
            responses.iter().partition(|response| response.code() == "ok");
        let capacity = 2 * (2 + usize::try_from(started.elapsed().as_secs()).unwrap());
        assert!((1..=capacity).contains(&served.len()), "{} of 40", served.len());
        for response in limited {
            let seconds = response.assert_code("rate_limited").header("retry-after");
            assert!(seconds.parse::<u32>().unwrap() >= 1);
        }
    }
    eventually("the rate limit resets", async || root.encrypt("a", "k").await.code() == "ok").await;
}
