//! Simulates a compromised member, which uses a copy of a node's HSM token to send arbitrary peer
//! messages.
//!
//! The messages are encoded here, independently of the server's types.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use chaos_tests::dev_cluster::DevCluster;
use hsm::{Slot, TokenConfig};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;
use transport::testing::FixedRoster;
use transport::{Bytes, CallError, Channel, Identity, Options, Peers, SignError};

pub(crate) struct FaultyMember {
    pub(crate) id: u64,
    pub(crate) peers: Peers,
    pub(crate) spki: Vec<u8>,
    /// The id and the peer address of each node.
    pub(crate) nodes: Vec<(u64, String)>,
}

struct CopiedIdentity {
    slot: Slot,
    spki: Vec<u8>,
}

impl Identity for CopiedIdentity {
    fn spki(&self) -> &[u8] {
        &self.spki
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.slot.sign_blocking(message).map_err(|error| SignError(error.to_string()))
    }
}

pub(crate) fn call_deadline() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

impl FaultyMember {
    /// Impersonates `node` by copying its embedded HSM token. All nodes must be running.
    pub(crate) async fn impersonate(cluster: &DevCluster, node: usize) -> Self {
        let own = &cluster.nodes[node];
        let path = cluster.folder().join(format!("{}.stolen", own.name));
        fs::copy(own.config.with_file_name("token"), &path).unwrap();
        let pin = fs::read_to_string(own.config.with_file_name("pin")).unwrap().trim().into();
        let slot =
            Slot::open(TokenConfig::Embedded { path, pin }, hsm::PoolOptions::default()).unwrap();
        let spki = slot.node_keys(&own.name).await.unwrap().identity_spki;
        let identity = CopiedIdentity { slot, spki: spki.clone() };
        let roster = FixedRoster::default();
        let peers =
            Peers::new(Arc::new(identity), Arc::new(roster.clone()), Options::default()).unwrap();
        let nodes: Vec<_> =
            cluster.nodes.iter().map(|it| (it.id, it.peer_address.clone())).collect();
        for (id, address) in &nodes {
            roster.admit(
                *id,
                &peers.connect_for_join(address, call_deadline()).await.unwrap().server_spki,
            );
        }
        Self { id: own.id, peers, spki, nodes }
    }

    pub(crate) async fn send(
        &self,
        to: usize,
        channel: Channel,
        bytes: Vec<u8>,
    ) -> Result<Bytes, CallError> {
        let (id, address) = &self.nodes[to];
        self.peers.call(*id, address, channel, bytes.into(), call_deadline()).await
    }

    /// Sends a peer message and returns the response or error as text.
    pub(crate) async fn send_for_text(
        &self,
        to: usize,
        channel: Channel,
        bytes: Vec<u8>,
    ) -> String {
        let result = self.send(to, channel, bytes).await;
        result.map_or_else(
            |error| error.to_string(),
            |response| String::from_utf8_lossy(&response).into(),
        )
    }

    /// Encodes a Raft vote request that claims a leadership transfer and a longer log than any
    /// other node's.
    pub(crate) fn vote(&self, term: u64) -> Vec<u8> {
        message(1, &((term, Some(self.id), false), Some((term, u64::MAX >> 1)), true))
    }

    /// Encodes a peer message that claims that the recipient voted for this member in `term`. A
    /// recipient with no record of that term suspects that its own disk has lost data.
    pub(crate) fn claim_past_vote(&self, term: u64) -> Vec<u8> {
        message(6, &(Some((term, Some(self.id), false)), None::<()>, None::<()>))
    }

    /// Encodes a request to join the cluster as node `n9`.
    pub(crate) fn join_request(&self, token: &str) -> Vec<u8> {
        let address = "127.0.0.1:1";
        message(4, &(token, "n9", &self.spki, &self.spki, address, address, None::<()>, false))
    }
}

/// Encodes a peer message: a format byte, the variant number and the fields in postcard.
pub(crate) fn message(variant: u8, fields: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(&(1_u8, variant, fields)).unwrap()
}

/// Encodes a client request in the form in which a node forwards it to the leader.
pub(crate) fn forwarded(action: &str, credential: &Value, request: &Value) -> Vec<u8> {
    let head = json!({
        "action": action, "credential": credential, "id": "faulty", "operation": vec![7; 16],
        "namespace": "default", "remaining_ms": 5000,
    });
    [vec![4], rmp_serde::to_vec(&head).unwrap(), rmp_serde::to_vec(request).unwrap()].concat()
}

/// Encodes the message with which a node proves its membership to a peer, with the node's signed
/// membership record repeated `copies` times.
pub(crate) fn introduction(cluster: &DevCluster, node: usize, copies: usize) -> Vec<u8> {
    let file = fs::read(cluster.nodes[node].data_dir.join("node.json")).unwrap();
    let seeds = serde_json::from_slice::<Value>(&file).unwrap()["seeds"].take();
    let seeds: Vec<wire::Bytes64> = serde_json::from_value(seeds).unwrap();
    let own = seeds.iter().find(|seed| u64::from(seed.0[1]) == cluster.nodes[node].id).unwrap();
    [message(2, &copies), own.0[1..].repeat(copies)].concat()
}
