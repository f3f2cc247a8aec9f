//! Tests peer authentication, and that a removed member loses access immediately.

use std::sync::Arc;

use futures_util::stream;
use rustls::{HandshakeKind, ServerConfig};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::fixture::{
    CLIENT, Cloneable, Liar, PACE, PATIENCE, SERVER, Server, at_once, pair, puppet,
};
use crate::frame::Kind;
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::tls::Tls;
use crate::transport::Expect;
use crate::{
    CallError, Caller, Identity, Lane, Lost, NotSent, Options, Peers, Refusal, Roster, SignError,
};

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_know_whom_they_talk_to() {
    let pair = pair(Options::default()).await;
    for lane in [Lane::Raft, Lane::Forward, Lane::Join] {
        assert_eq!(pair.call(lane, "who").await.unwrap(), "Member(1)", "{lane:?}");
    }
    let refused = pair.call(Lane::Raft, "refuse").await;
    assert!(
        matches!(&refused, Err(CallError::Refused(Refusal::Denied(why))) if why == "told to"),
        "{refused:?}"
    );
    let lane = pair.call(Lane::Snapshot, "who").await;
    assert!(matches!(lane, Err(CallError::NotSent(NotSent::WrongLane))), "{lane:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_another_key_gets_no_request() {
    let mut pair = pair(Options::default()).await;
    let impostor = SoftwareIdentity::generate();
    let liar = Liar { claims: pair.identities[1].clone(), has: impostor.clone() };
    for identity in [&impostor as &dyn Cloneable, &liar] {
        pair.server = Server::start(identity, &pair.roster, Options::default()).await;
        let refused = pair.call(Lane::Raft, "who").await;
        match refused {
            Err(CallError::NotSent(NotSent::WrongKey(_) | NotSent::Handshake { .. })) => {}
            _ => panic!("{refused:?}"),
        }
        assert_eq!(pair.server.calls(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_another_key_is_not_heard() {
    let mut pair = pair(Options::default()).await;
    let stranger = SoftwareIdentity::generate();
    let roster = Arc::new(FixedRoster::new([(SERVER, &pair.identities[1])]));
    pair.client = Peers::new(stranger.shared(), roster.clone(), Options::default()).unwrap();
    for lane in [Lane::Raft, Lane::Forward] {
        let refused = pair.call(lane, "who").await;
        assert!(
            matches!(refused, Err(CallError::NotSent(NotSent::NotAdmitted(_)))),
            "{lane:?}: {refused:?}"
        );
    }
    let upload = stream::empty();
    let upload = pair.client.send(SERVER, &pair.server.address, "".into(), upload, PACE).await;
    assert!(matches!(upload, Err(CallError::NotSent(NotSent::NotAdmitted(_)))), "{upload:?}");

    let liar = Liar { claims: pair.identities[0].clone(), has: stranger };
    pair.client = Peers::new(liar.shared(), roster, Options::default()).unwrap();
    for lane in [Lane::Raft, Lane::Join] {
        let refused = pair.call(lane, "who").await;
        assert!(
            matches!(refused, Err(CallError::NotSent(NotSent::Handshake { .. }))),
            "{lane:?}: {refused:?}"
        );
    }
    assert_eq!(pair.server.calls(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_may_only_join() {
    let pair = pair(Options { strangers_max: 1, ..Options::default() }).await;
    let stranger = SoftwareIdentity::generate();
    let nobody = Arc::new(FixedRoster::default());
    let client = Peers::new(stranger.shared(), nobody, Options::default()).unwrap();
    let deadline = Instant::now() + PATIENCE;
    let introduction = client.introduce(&pair.server.address, deadline).await.unwrap();
    assert_eq!(introduction.server_spki, pair.identities[1].spki());
    let caller = introduction.call("who".into(), deadline).await.unwrap();
    assert_eq!(caller, format!("{:?}", Caller::Stranger { spki: stranger.spki().to_vec() }));

    let large = introduction.call(vec![0; 2 << 20].into(), deadline).await;
    assert!(matches!(large, Err(CallError::NotSent(NotSent::TooLarge { .. }))), "{large:?}");
    let (first, introduction) =
        (introduction, client.introduce(&pair.server.address, deadline).await.unwrap());
    assert!(
        first.call("who".into(), deadline).await.is_err(),
        "one at a time, and the older one goes"
    );

    // Once the peer becomes a member, its existing connection is treated as a member's.
    pair.roster.admit(9, stranger.spki());
    assert_eq!(introduction.call("who".into(), deadline).await.unwrap(), "Member(9)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_never_resumed() {
    let pair = pair(Options::default()).await;
    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = Tls::new(pair.identities[0].shared(), &roster).unwrap();
    // Enable session resumption on the client, to check that the server does not allow it.
    let mut config = tls.client(Lane::Raft, Expect::AnyKey).unwrap();
    config.resumption = rustls::client::Resumption::in_memory_sessions(8);
    let config = Arc::new(config);
    for _ in 0..3 {
        let tcp = TcpStream::connect(&pair.server.address).await.unwrap();
        let name = ServerName::try_from("peer.invalid").unwrap();
        let tls = TlsConnector::from(Arc::clone(&config)).connect(name, tcp).await.unwrap();
        let mut welcome = crate::frame::FrameReader::new(tls, 100, PATIENCE);
        assert_eq!(welcome.next().await.unwrap().unwrap().kind, Kind::Welcome);
        let kind = welcome.stream().get_ref().1.handshake_kind();
        assert_eq!(kind, Some(HandshakeKind::Full));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_stops_at_once() {
    let pair = pair(Options::default()).await;
    pair.call(Lane::Raft, "hello").await.unwrap();
    let running = pair.start(Lane::Raft, "wait");
    pair.server.called(2).await;
    pair.roster.remove(CLIENT);

    // The removed member's next request is rejected, although its connection was already open.
    let refused = pair.call(Lane::Raft, "hello").await;
    assert!(
        matches!(refused, Err(CallError::NotSent(NotSent::NotAdmitted(_)))),
        "rejected on the old connection, then in the handshake: {refused:?}"
    );
    // A call that was running when the member was removed gets no response.
    pair.server.service.gate.add_permits(1);
    let running = at_once(running).await.unwrap();
    assert!(matches!(running, Err(CallError::Unknown(Lost::Connection(_)))), "{running:?}");
    assert_eq!(pair.server.calls(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn forgetting_closes_both_ways() {
    let pair = pair(Options::default()).await;
    for forgetting in [&pair.client, &pair.server.peers] {
        let calls = pair.server.calls();
        let running = pair.start(Lane::Forward, "hang");
        pair.server.called(calls + 1).await;
        forgetting.forget(CLIENT);
        forgetting.forget(SERVER);
        let running = at_once(running).await.unwrap();
        assert!(matches!(running, Err(CallError::Unknown(_))), "{running:?}");
    }
    let unknown = pair.client.call(7, "", Lane::Raft, "".into(), Instant::now() + PATIENCE).await;
    assert!(matches!(unknown, Err(CallError::NotSent(NotSent::NoSuchNode(7)))), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_version_is_named_as_such() {
    let mut pair = pair(Options::default()).await;
    let roster: Arc<dyn Roster> = Arc::new(pair.roster.clone());
    let tls = Tls::new(pair.identities[1].shared(), &roster).unwrap();
    for offered in [vec![], vec![b"strongroom-peers/2/raft".to_vec()]] {
        let mut config = ServerConfig::clone(&tls.server(Lane::Raft));
        config.alpn_protocols = offered;
        let (address, _task) = puppet(config.into(), true).await;
        pair.server.address = address;
        let outcome = pair.call(Lane::Raft, "hello").await;
        assert!(matches!(outcome, Err(CallError::NotSent(NotSent::Version { .. }))), "{outcome:?}");
    }
    // The server also rejects a client that offers only a newer protocol version.
    let server = Server::start(&pair.identities[1], &pair.roster, Options::default()).await;
    let tls = Tls::new(pair.identities[0].shared(), &roster).unwrap();
    let mut config = tls.client(Lane::Raft, Expect::AnyKey).unwrap();
    config.alpn_protocols = vec![b"strongroom-peers/2/raft".to_vec()];
    let tcp = TcpStream::connect(&server.address).await.unwrap();
    let name = ServerName::try_from("peer.invalid").unwrap();
    let refused = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.unwrap_err();
    assert!(refused.to_string().contains("NoApplicationProtocol"), "{refused}");
}

#[tokio::test]
async fn what_is_no_p256_key_is_no_identity() {
    struct Odd(Vec<u8>);
    impl Identity for Odd {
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
        assert!(Peers::new(Arc::new(Odd(spki)), roster, Options::default()).is_err());
    }
}
