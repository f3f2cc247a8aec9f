//! Checks the ACME, XKS, STS and `pki` routes. A node cannot list them, so each released route is
//! tried.

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::surface::{self, SurfaceList};
use client::{Client, Request};
use serde_json::json;

use super::{list, protocols};
use crate::e2e::operations::released::protocols::vault_caller;
use crate::e2e::support::callers::{TestCaller, text};

/// Describes each released route or field that the first node does not serve.
pub(super) async fn breaking_changes(cluster: &DevCluster) -> Vec<String> {
    [acme(cluster).await, xks(cluster).await, sts(cluster).await, pki(cluster).await].concat()
}

async fn acme(cluster: &DevCluster) -> Vec<String> {
    let caller = TestCaller::anonymous(cluster);
    let id = "01".repeat(16);
    let is_served = async |route: &str| {
        let call = route.replace("{binding}", &id).replace("{order}", &id).replace("{index}", "0");
        let status = caller.call(&call.replace("{certificate}", "x")).await.response.status;
        // These errors prove that the route exists, because a node matches the path first: 415 for a
        // POST without ACME's media type, and 400 for the malformed certificate identifier.
        status.is_success() || status == 415 || (status == 400 && route.contains("{certificate}"))
    };
    missing("acme.txt", "POST /acme/{binding}/no-such-route", is_served).await
}

async fn xks(cluster: &DevCluster) -> Vec<String> {
    let caller = TestCaller::new(aws_listener(cluster), "");
    let is_served = async |route: &str| {
        let call = route.replace("{namespace}", "default").replace("{key}", "k");
        let reply = caller.call(&call).await;
        // A node checks the path before the signature.
        reply.response.status.is_success()
            || reply.body["errorName"] == "AuthenticationFailedException"
    };
    missing("xks.txt", "POST /{namespace}/kms/xks/v1/keys/{key}/no-such-route", is_served).await
}

async fn sts(cluster: &DevCluster) -> Vec<String> {
    let certificate = cluster.ca.with_file_name("kmip-cert.pem");
    let key = cluster.ca.with_file_name("kmip-key.pem");
    let builder = aws_listener(cluster).certificate_files(&certificate, &key);
    let authenticated = TestCaller::new(builder.expect("there is a client certificate"), "");
    let anonymous = TestCaller::new(aws_listener(cluster), "");
    // An action either succeeds with a credential, or validates its members without one.
    let is_served = async |action: &str| {
        send_sts(&authenticated, action).await.contains(&format!("<{action}Result>"))
            || send_sts(&anonymous, action).await.contains("<Code>ValidationError</Code>")
    };
    missing("sts.txt", "NoSuchAction", is_served).await
}

async fn send_sts(caller: &TestCaller, action: &str) -> String {
    let form = format!("Action={action}&Version=2011-06-15");
    let request = Request::usage("/").raw("application/x-www-form-urlencoded", form);
    let response = caller.client.send(request).await.expect("the node responds");
    String::from_utf8_lossy(&response.body).into_owned()
}

/// A CA's mount has no help of its own, but each of its paths has.
async fn pki(cluster: &DevCluster) -> Vec<String> {
    let ca = json!({"name": "pki", "subject": "CN=Surface"});
    TestCaller::root(cluster).send("POST /v1/cas", ca).await.ok();
    let caller = vault_caller(cluster, 0);
    let released = list("pki.txt");
    assert!(!released.is_empty(), "pki.txt is empty");
    let mut current = SurfaceList::new();
    for route in released.keys() {
        let (_, path) = route.split_once(' ').expect("a verb and a path");
        let reply = caller.call(&format!("GET /v1/{}?help=1", path.replace("<name>", "a"))).await;
        if reply.response.status.is_success() {
            current.extend(protocols::parse_vault_help(text(&reply.body["help"])));
        }
    }
    surface::breaking_changes(&released, &current)
}

/// Reports the routes of the list `name` that are not served. The route `absent` never existed, and
/// shows that `is_served` can fail.
async fn missing(name: &str, absent: &str, is_served: impl AsyncFn(&str) -> bool) -> Vec<String> {
    assert!(!is_served(absent).await, "{absent} must not count as served");
    let released = list(name);
    assert!(!released.is_empty(), "{name} is empty");
    let mut gone = Vec::new();
    for route in released.keys() {
        if !is_served(route.as_str()).await {
            gone.push(format!("{name}: {route} is gone"));
        }
    }
    gone
}

fn aws_listener(cluster: &DevCluster) -> client::Builder {
    let endpoint = cluster.nodes[0].aws_endpoint.as_deref().expect("the node serves AWS clients");
    Client::builder([endpoint]).ca_file(&cluster.ca).expect("the CA file is readable")
}
