//! Tests that a member whose identity key cannot sign can still authenticate with its fallback
//! (delegate) key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use tokio::time::Instant;

use super::fixture::{CLIENT, SERVER, TEST_TIMEOUT, TestServer};
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::{
    CallError, Channel, Identity, MemoryKey, NodeId, NotSent, Options, Peers, Roster, SignError,
};

/// An identity whose key can be made unavailable, to simulate an HSM outage.
#[derive(Clone)]
struct RemovableIdentity {
    key: SoftwareIdentity,
    delegate: MemoryKey,
    is_unavailable: Arc<AtomicBool>,
}

impl RemovableIdentity {
    fn new() -> Self {
        let delegate = MemoryKey::generate().unwrap();
        Self { key: SoftwareIdentity::generate(), delegate, is_unavailable: Arc::default() }
    }
}

impl Identity for RemovableIdentity {
    fn spki(&self) -> &[u8] {
        self.key.spki()
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        if self.is_unavailable.load(SeqCst) {
            return Err(SignError("the HSM is unavailable".into()));
        }
        self.key.sign(message)
    }

    fn delegate(&self) -> Option<Arc<dyn Identity>> {
        self.is_unavailable
            .load(SeqCst)
            .then(|| Arc::new(self.delegate.clone()) as Arc<dyn Identity>)
    }
}

/// A member list that also knows some members' fallback keys.
#[derive(Clone)]
struct DelegateRoster(FixedRoster, Vec<(NodeId, Vec<u8>)>);

impl Roster for DelegateRoster {
    fn node(&self, spki: &[u8]) -> Option<NodeId> {
        let delegate = || self.1.iter().find(|(_, key)| key == spki).map(|(node, _)| *node);
        self.0.node(spki).or_else(delegate)
    }

    fn spki(&self, node: NodeId) -> Option<Vec<u8>> {
        self.0.spki(node)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delegate_key_is_accepted_only_if_known() {
    let client = RemovableIdentity::new();
    let server = RemovableIdentity::new();
    let members = || FixedRoster::new([(CLIENT, &client.key), (SERVER, &server.key)]);
    let delegates = || {
        vec![(CLIENT, client.delegate.spki().to_vec()), (SERVER, server.delegate.spki().to_vec())]
    };
    for is_known in [true, false] {
        for (client_hsm_down, server_hsm_down) in [(true, false), (false, true), (true, true)] {
            client.is_unavailable.store(client_hsm_down, SeqCst);
            server.is_unavailable.store(server_hsm_down, SeqCst);
            let roster =
                || DelegateRoster(members(), if is_known { delegates() } else { Vec::new() });
            let serving = TestServer::start(&server, &roster(), Options::default()).await;
            let calling =
                Peers::new(Arc::new(client.clone()), Arc::new(roster()), Options::default());
            let deadline = Instant::now() + TEST_TIMEOUT;
            let who = "who".into();
            let calling = calling.unwrap();
            let response =
                calling.call(SERVER, &serving.address, Channel::Raft, who, deadline).await;
            match response {
                Ok(response) if is_known => assert_eq!(response, "Member(1)"),
                Err(CallError::NotSent(NotSent::WrongKey(_) | NotSent::NotAdmitted(_)))
                    if !is_known => {}
                response => panic!("{is_known} {client_hsm_down} {server_hsm_down}: {response:?}"),
            }
        }
    }
}
