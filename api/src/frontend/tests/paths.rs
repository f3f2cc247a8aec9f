//! Tests how the namespace and the authorization scope are derived from the URL path.

use super::*;

async fn echo_scope(_: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    let namespace = &call.request.namespace;
    let scope = call.scope()?;
    let policy = call.segment("policy");
    Reply::json(&format!("{} {namespace} {scope:?} {policy}", call.has_namespace()))
}

#[tokio::test]
async fn the_namespace_of_the_path_reaches_the_leader() {
    let nodes = nodes(2);
    for node in [1, 2] {
        for (call, namespace) in
            [("POST /v1/namespaces/shop/keys/a/rotate", "shop"), (CHANGE, "default")]
        {
            assert_eq!(nodes.call(node, call).await.status, 200);
            assert_eq!(nodes.cluster.last_context().unwrap().namespace, namespace);
        }
    }
}

#[tokio::test]
async fn the_path_determines_the_policy_scope() {
    let cluster = MockCluster::new(Some(1));
    let router = RouteTable::default()
        .on(get("/v1/policies/{policy}", Action::ShowPolicy, "X"), echo_scope)
        .on(post("/v1/policies/test", Action::TestPolicy, "X"), echo_scope)
        .on(get("/v1/cluster/policies/{policy}", Action::ShowPolicy, "X"), echo_scope)
        .on(get("/v1/keys/{name}/policies/{policy}", Action::ShowPolicy, "X"), echo_scope)
        .router(RestFrontend::new(cluster.gateway(1)));
    let nodes = TestNodes { cluster, routers: [(1, router)].into() };
    for (call, expected) in [
        ("GET /v1/policies/p", "false default Namespace p"),
        ("GET /v1/policies/test", "false default Namespace test"),
        ("POST /v1/namespaces/shop/policies/test", "true shop Namespace "),
        ("GET /v1/namespaces/cluster/policies/test", "true cluster Namespace test"),
        ("GET /v1/cluster/policies/p", "false default Cluster p"),
        ("GET /v1/namespaces/shop/keys/k/policies/p", "true shop Key(\"k\") p"),
    ] {
        assert_eq!(nodes.call(1, call).await.body, expected, "{call}");
    }
    assert!(nodes.call(1, "GET /v1/namespaces/shop/cluster/policies/p").await.is(404, "not_found"));
}
