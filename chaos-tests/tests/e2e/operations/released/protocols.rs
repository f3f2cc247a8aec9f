//! Checks that the Vault, AWS, XKS and KMIP APIs return what an earlier release returned for its
//! data.

use chaos_tests::aws::{AwsCaller, Credentials, xks_request};
use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::kmip::{self, Connection, Identity, requests};
use serde::Deserialize;
use serde_json::Value;
use ttlv::tag;

use crate::e2e::support::callers::{REQUEST_TIMEOUT, TestCaller, TestResponse};

/// Requests and their recorded results. Releases before 0.3 have none.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ProtocolProbes {
    /// Each is a path, a request body, a field of the response's `data`, and its value.
    vault: Vec<(String, Value, String, Value)>,
    /// Each is an operation, a request body, a field of the response, and its value.
    aws: Vec<(String, Value, String, Value)>,
    /// The id and the secret that sign the requests in `aws`.
    access_key: (String, String),
    /// The identifier of a KMIP object, and its key material in hexadecimal.
    kmip: Option<(String, String)>,
    /// An access key, the name of a key, a response to Encrypt, and its plaintext.
    xks: Option<([String; 2], String, Value, String)>,
}

impl ProtocolProbes {
    pub(super) async fn assert_hold(&self, cluster: &DevCluster, node: usize) {
        for (path, body, field, expected) in &self.vault {
            let call = format!("PUT /v1/{path}");
            let response = vault_caller(cluster, node).send(&call, body.clone()).await.ok();
            assert_eq!(response["data"][field], *expected, "{call}: {response}");
        }
        for (operation, body, field, expected) in &self.aws {
            let mut caller = aws_caller(cluster, node);
            (caller.credentials.id, caller.credentials.secret) = self.access_key.clone();
            let response = send_aws(&caller, operation, body).await;
            assert_eq!(response[field], *expected, "{operation}: {response}");
        }
        if let Some((id, expected)) = &self.kmip {
            let response = kmip_connection(cluster, node).await.call(requests::get(Some(id))).await;
            let object = response.expect("the node responds").expect("the object exists");
            let material = kmip::bytes(&object, tag::KEY_MATERIAL).expect("a key");
            assert_eq!(hex::encode(material), *expected, "KMIP object {id}");
        }
        if let Some(([id, secret], key, encrypted, plaintext)) = self.xks.clone() {
            let credentials = Credentials { id, secret, region: "eu-west-1".into() };
            let request = xks_request(&key, "decrypt", encrypted);
            let response = send_xks(&aws_caller(cluster, node), &credentials, request).await;
            assert_eq!(response["plaintext"], plaintext, "XKS key {key}");
        }
    }
}

/// Returns a caller of a node's Vault listener, with the cluster's first token.
pub(crate) fn vault_caller(cluster: &DevCluster, node: usize) -> TestCaller {
    TestCaller { client: cluster.vault(node), principal: String::new() }
}

/// Returns a caller of a node's AWS listener, with the access key that `strongroom dev` wrote.
pub(crate) fn aws_caller(cluster: &DevCluster, node: usize) -> AwsCaller {
    let endpoint = cluster.nodes[node].aws_endpoint.as_ref().expect("the node serves AWS clients");
    AwsCaller::new(endpoint, &cluster.ca, REQUEST_TIMEOUT).expect("there is an access key")
}

/// Returns the body of the response, which has a `__type` if it is an error.
pub(crate) async fn send_aws(caller: &AwsCaller, operation: &str, body: &Value) -> Value {
    let response = caller.send(operation, body).await.expect("the node responds");
    TestResponse::new(operation.to_owned(), response).body
}

/// Sends a request from [`xks_request`], which must succeed, and returns the body of the response.
pub(crate) async fn send_xks(
    caller: &AwsCaller,
    credentials: &Credentials,
    request: (String, Value),
) -> Value {
    let path = request.0.clone();
    let response = caller.send_xks(credentials, request).await.expect("the node responds");
    let TestResponse { call, response, body } = TestResponse::new(path, response);
    assert!(response.status.is_success(), "{call}: {body}");
    body
}

/// Connects to a node's KMIP listener, with the certificate that `strongroom dev` wrote.
pub(crate) async fn kmip_connection(cluster: &DevCluster, node: usize) -> Connection {
    let address = cluster.nodes[node].kmip_address.as_ref().expect("the node serves KMIP");
    let identity = Identity::of_dev_cluster(&cluster.ca).expect("there is a client certificate");
    identity.connect(address).await.expect("the node accepts the connection")
}
