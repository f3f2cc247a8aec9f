//! Tests peer authentication, and that a removed member loses access immediately.

use std::sync::Arc;

use futures_util::stream;
use rustls::{HandshakeKind, ServerConfig};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::fixture::{
    CLIENT, MismatchedIdentity, SERVER, SharedIdentity, TEST_TIMEOUT, TestServer, UPLOAD_TIMEOUTS,
    pair, promptly, stalled_server,
};
use crate::frame::FrameKind;
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::tls::TlsTransport;
use crate::transport::ExpectedKey;
use crate::{
    CallError, Channel, Identity, NotSent, Options, PeerCaller, PeerRejection, Peers, ResponseLost,
    Roster, SignError,
};

#[tokio::test(flavor = "multi_thread")]
async fn peers_authenticate_each_other() {
    let pair = pair(Options::default()).await;
    for channel in [Channel::Raft, Channel::Forward, Channel::Join] {
        assert_eq!(pair.call(channel, "who").await.unwrap(), "Member(1)", "{channel:?}");
    }
    let rejected = pair.call(Channel::Raft, "refuse").await;
    assert!(
        matches!(&rejected, Err(CallError::Rejected(PeerRejection::Denied(reason))) if reason == "scripted failure"),
        "{rejected:?}"
    );
    let channel = pair.call(Channel::Snapshot, "who").await;
    assert!(matches!(channel, Err(CallError::NotSent(NotSent::WrongChannel))), "{channel:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_another_key_gets_no_request() {
    let mut pair = pair(Options::default()).await;
    let impostor = SoftwareIdentity::generate();
    let forger =
        MismatchedIdentity { presented: pair.identities[1].clone(), signer: impostor.clone() };
    for identity in [&impostor as &dyn SharedIdentity, &forger] {
        pair.server = TestServer::start(identity, &pair.roster, Options::default()).await;
        let rejected = pair.call(Channel::Raft, "who").await;
        match rejected {
            Err(CallError::NotSent(NotSent::WrongKey(_) | NotSent::Handshake { .. })) => {}
            _ => panic!("{rejected:?}"),
        }
        assert_eq!(pair.server.calls(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_with_wrong_key_is_rejected() {
    let mut pair = pair(Options::default()).await;
    let non_member = SoftwareIdentity::generate();
    let roster = Arc::new(FixedRoster::new([(SERVER, &pair.identities[1])]));
    pair.client = Peers::new(non_member.shared(), roster.clone(), Options::default()).unwrap();
    for channel in [Channel::Raft, Channel::Forward] {
        let rejected = pair.call(channel, "who").await;
        assert!(
            matches!(rejected, Err(CallError::NotSent(NotSent::NotAdmitted(_)))),
            "{channel:?}: {rejected:?}"
        );
    }
    let upload = stream::empty();
    let upload =
        pair.client.send(SERVER, &pair.server.address, "".into(), upload, UPLOAD_TIMEOUTS).await;
    assert!(matches!(upload, Err(CallError::NotSent(NotSent::NotAdmitted(_)))), "{upload:?}");

    let forger = MismatchedIdentity { presented: pair.identities[0].clone(), signer: non_member };
    pair.client = Peers::new(forger.shared(), roster, Options::default()).unwrap();
    for channel in [Channel::Raft, Channel::Join] {
        let rejected = pair.call(channel, "who").await;
        assert!(
            matches!(rejected, Err(CallError::NotSent(NotSent::Handshake { .. }))),
            "{channel:?}: {rejected:?}"
        );
    }
    assert_eq!(pair.server.calls(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn non_member_may_only_join() {
    let pair = pair(Options { non_members_max: 1, ..Options::default() }).await;
    let non_member = SoftwareIdentity::generate();
    let empty_roster = Arc::new(FixedRoster::default());
    let client = Peers::new(non_member.shared(), empty_roster, Options::default()).unwrap();
    let deadline = Instant::now() + TEST_TIMEOUT;
    let connection = client.connect_for_join(&pair.server.address, deadline).await.unwrap();
    assert_eq!(connection.server_spki, pair.identities[1].spki());
    let caller = connection.call("who".into(), deadline).await.unwrap();
    assert_eq!(caller, format!("{:?}", PeerCaller::NonMember { spki: non_member.spki().to_vec() }));

    let large = connection.call(vec![0; 2 << 20].into(), deadline).await;
    assert!(matches!(large, Err(CallError::NotSent(NotSent::TooLarge { .. }))), "{large:?}");
    let first = connection;
    let connection = client.connect_for_join(&pair.server.address, deadline).await.unwrap();
    assert!(
        first.call("who".into(), deadline).await.is_err(),
        "the older non-member connection must be evicted"
    );

    // Once the peer becomes a member, its existing connection is treated as a member's.
    pair.roster.admit(9, non_member.spki());
    assert_eq!(connection.call("who".into(), deadline).await.unwrap(), "Member(9)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_never_resumed() {
    let pair = pair(Options::default()).await;
    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = TlsTransport::new(pair.identities[0].shared(), &roster).unwrap();
    // Enable session resumption on the client, to check that the server does not allow it.
    let mut config = tls.client(Channel::Raft, ExpectedKey::AnyKey).unwrap();
    config.resumption = rustls::client::Resumption::in_memory_sessions(8);
    let config = Arc::new(config);
    for _ in 0..3 {
        let tcp = TcpStream::connect(&pair.server.address).await.unwrap();
        let name = ServerName::try_from("peer.invalid").unwrap();
        let tls = TlsConnector::from(Arc::clone(&config)).connect(name, tcp).await.unwrap();
        let mut welcome = crate::frame::FrameReader::new(tls, 100, TEST_TIMEOUT);
        assert_eq!(welcome.next().await.unwrap().unwrap().kind, FrameKind::Welcome);
        let kind = welcome.stream().get_ref().1.handshake_kind();
        assert_eq!(kind, Some(HandshakeKind::Full));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_member_loses_access_immediately() {
    let pair = pair(Options::default()).await;
    pair.call(Channel::Raft, "hello").await.unwrap();
    let running = pair.start(Channel::Raft, "wait");
    pair.server.wait_for_calls(2).await;
    pair.roster.remove(CLIENT);

    // The removed member's next request is rejected, although its connection was already open.
    let rejected = pair.call(Channel::Raft, "hello").await;
    assert!(
        matches!(rejected, Err(CallError::NotSent(NotSent::NotAdmitted(_)))),
        "rejected on the old connection, then in the handshake: {rejected:?}"
    );
    // A call that was running when the member was removed gets no response.
    pair.server.service.gate.add_permits(1);
    let running = promptly(running).await.unwrap();
    assert!(matches!(running, Err(CallError::Unknown(ResponseLost::Connection(_)))), "{running:?}");
    assert_eq!(pair.server.calls(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn disconnect_closes_inbound_and_outbound() {
    let pair = pair(Options::default()).await;
    for endpoint in [&pair.client, &pair.server.peers] {
        let calls = pair.server.calls();
        let running = pair.start(Channel::Forward, "hang");
        pair.server.wait_for_calls(calls + 1).await;
        endpoint.disconnect(CLIENT);
        endpoint.disconnect(SERVER);
        let running = promptly(running).await.unwrap();
        assert!(matches!(running, Err(CallError::Unknown(_))), "{running:?}");
    }
    let unknown =
        pair.client.call(7, "", Channel::Raft, "".into(), Instant::now() + TEST_TIMEOUT).await;
    assert!(matches!(unknown, Err(CallError::NotSent(NotSent::NoSuchNode(7)))), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn version_mismatch_is_reported() {
    let mut pair = pair(Options::default()).await;
    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = TlsTransport::new(pair.identities[1].shared(), &roster).unwrap();
    for offered in [vec![], vec![b"strongroom-peers/2/raft".to_vec()]] {
        let mut config = ServerConfig::clone(&tls.server(Channel::Raft));
        config.alpn_protocols = offered;
        let (address, _task) = stalled_server(config.into(), true).await;
        pair.server.address = address;
        let outcome = pair.call(Channel::Raft, "hello").await;
        assert!(matches!(outcome, Err(CallError::NotSent(NotSent::Version { .. }))), "{outcome:?}");
    }
    // The server also rejects a client that offers only a newer protocol version.
    let server = TestServer::start(&pair.identities[1], &pair.roster, Options::default()).await;
    let tls = TlsTransport::new(pair.identities[0].shared(), &roster).unwrap();
    let mut config = tls.client(Channel::Raft, ExpectedKey::AnyKey).unwrap();
    config.alpn_protocols = vec![b"strongroom-peers/2/raft".to_vec()];
    let tcp = TcpStream::connect(&server.address).await.unwrap();
    let name = ServerName::try_from("peer.invalid").unwrap();
    let rejected = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.unwrap_err();
    assert!(rejected.to_string().contains("NoApplicationProtocol"), "{rejected}");
}

#[tokio::test]
async fn identity_must_be_a_p256_key() {
    struct InvalidIdentity(Vec<u8>);
    impl Identity for InvalidIdentity {
        fn spki(&self) -> &[u8] {
            &self.0
        }
        fn sign(&self, _: &[u8]) -> Result<Vec<u8>, SignError> {
            Err(SignError("no".into()))
        }
    }
    let good = SoftwareIdentity::generate().spki().to_vec();
    let mut curve = good.clone();
    curve[22] ^= 1;
    for spki in [vec![], good[1..].to_vec(), [&good[..], &[0]].concat(), curve] {
        let roster = Arc::new(FixedRoster::default());
        assert!(Peers::new(Arc::new(InvalidIdentity(spki)), roster, Options::default()).is_err());
    }
}
