//! Sends requests to a follower that has not yet seen that a key lost its name.

use std::time::Duration;

use chaos_tests::aws::AwsCaller;
use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::kmip::{Identity, requests};
use client::Client;
use serde_json::{Value, json};
use ttlv::enums::operation;

use crate::e2e::support::callers::{REQUEST_TIMEOUT, TestCaller, TestResponse, request, text, uid};
use crate::e2e::support::keys::HELLO;
use crate::e2e::support::start_with_follower;

/// A follower may apply the changes before it reads the request, so each case is repeated.
const ROUNDS: usize = 3;

struct Fixture {
    cluster: DevCluster,
    follower: usize,
    at_leader: TestCaller,
    at_follower: TestCaller,
}

impl Fixture {
    async fn start() -> Self {
        let (cluster, follower) = start_with_follower().await;
        let leader = cluster.leader().await;
        let root = TestCaller::root(&cluster);
        Self { cluster, follower, at_leader: root.at(leader), at_follower: root.at(follower) }
    }

    /// Creates a key, waits until the follower has it, and returns its id.
    async fn create(&self, name: &str) -> String {
        let key = self.at_leader.key("default", json!({"name": name})).await;
        let id = text(&key["id"]).to_owned();
        self.at_follower.call(&format!("GET /v1/keys/id:{id}")).await.ok();
        id
    }

    async fn delete(&self, name: &str) {
        for step in ["schedule-destruction", "release-name"] {
            self.at_leader.call(&format!("POST /v1/keys/{name}/{step}")).await.ok();
        }
    }

    async fn replace(&self, name: &str, algorithm: &str) {
        self.delete(name).await;
        self.at_leader.key("default", json!({"name": name, "algorithm": algorithm})).await;
    }

    /// Pauses the follower during `change`, and resumes it when `send` has written its request.
    async fn after_missing<T>(&self, change: impl Future, send: impl Future<Output = T>) -> T {
        self.cluster.pause(self.follower);
        change.await;
        let resume = async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            self.cluster.resume(self.follower);
        };
        tokio::join!(send, resume).0
    }
}

async fn send_once(client: &Client, call: &str, body: Value) -> TestResponse {
    TestResponse::new(call.to_owned(), client.send(request(call, &body)).await.unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_by_id_never_reaches_the_key_that_took_the_name() {
    let fixture = Fixture::start().await;
    let node = &fixture.cluster.nodes[fixture.follower];
    let endpoint = node.aws_endpoint.as_ref().unwrap();
    let aws = AwsCaller::new(endpoint, &fixture.cluster.ca, REQUEST_TIMEOUT).unwrap();
    let registration = json!({"name": "db", "roles": ["officer", "user"]});
    let registered =
        fixture.at_leader.send("POST /v1/client-certificates", registration).await.ok();
    let permit =
        format!("permit(principal == {}, action, resource);", uid(text(&registered["principal"])));
    fixture.at_leader.put_policy("default", "db", &permit).await.ok();
    let [ca, certificate, key] =
        ["ca", "certificate", "private_key"].map(|field| text(&registered[field]));
    let identity = Identity::from_pem(ca, certificate, key).unwrap();
    let mut kmip = identity.connect(node.kmip_address.as_ref().unwrap()).await.unwrap();

    let mut faults = Vec::new();
    for round in 0..ROUNDS {
        let name = format!("native-{round}");
        let encrypt = format!("POST /v1/keys/id:{}/encrypt", fixture.create(&name).await);
        let send = fixture.at_follower.send(&encrypt, json!({"plaintext": HELLO}));
        let sent = fixture.after_missing(fixture.replace(&name, "aes-256-gcm"), send).await;
        if sent.code() != "wrong_state" {
            faults.push(format!("{name}: {}", sent.body));
        }

        let name = format!("aws-{round}");
        fixture.create(&name).await;
        let body = json!({"KeyId": format!("alias/{name}"), "Plaintext": HELLO});
        let encrypted = TestResponse::new(name.clone(), aws.send("Encrypt", &body).await.unwrap());
        let body = json!({"KeyId": text(&encrypted.body["KeyId"]), "Plaintext": HELLO});
        let send = aws.send("Encrypt", &body);
        let sent = fixture.after_missing(fixture.replace(&name, "aes-256-gcm"), send).await;
        if sent.unwrap().status.is_success() {
            faults.push(format!("{name}: the deleted key's id encrypts"));
        }

        let name = format!("kmip-{round}");
        let id = fixture.create(&name).await;
        let read_attributes = requests::on(operation::GET_ATTRIBUTES, Some(&id), []);
        kmip.call(read_attributes).await.unwrap().unwrap();
        let send = kmip.call(requests::revoke(Some(&id)));
        let sent = fixture.after_missing(fixture.replace(&name, "aes-256-gcm"), send).await;
        let new_key = fixture.at_leader.call(&format!("GET /v1/keys/{name}")).await.ok();
        if new_key["updated_at"] != new_key["created_at"] {
            faults.push(format!("{name}: {sent:?} changed the new key: {new_key}"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vault_requests_use_the_key_that_has_the_name_now() {
    let fixture = Fixture::start().await;
    let vault = fixture.cluster.vault(fixture.follower);
    send_once(&vault, "PUT /v1/transit/keys/connect", json!({})).await;

    let mut faults = Vec::new();
    for round in 0..ROUNDS {
        // The encryption creates a derived key in the place of the deleted one.
        let name = format!("created-{round}");
        fixture.create(&name).await;
        let encrypt = format!("PUT /v1/transit/encrypt/{name}");
        let send = send_once(&vault, &encrypt, json!({"plaintext": HELLO, "context": HELLO}));
        let sent = fixture.after_missing(fixture.delete(&name), send).await;
        if !sent.response.status.is_success() {
            faults.push(format!("{name}: {}", sent.body));
        }

        // The signature's encoding is an option that the deleted key's type did not have.
        let name = format!("replaced-{round}");
        fixture.create(&name).await;
        let sign = format!("PUT /v1/transit/sign/{name}");
        let body = json!({"input": HELLO, "marshaling_algorithm": "jws"});
        let send = send_once(&vault, &sign, body);
        let sent = fixture.after_missing(fixture.replace(&name, "ecdsa-p256"), send).await;
        let signature = &sent.body["data"]["signature"];
        let body = json!({"input": HELLO, "marshaling_algorithm": "jws", "signature": signature});
        let verified = send_once(&vault, &format!("PUT /v1/transit/verify/{name}"), body).await;
        if verified.body["data"]["valid"] != true {
            faults.push(format!("{name}: {} gives {}", sent.body, verified.body));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
