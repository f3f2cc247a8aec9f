//! Sends randomly mutated messages over HTTP and every peer channel. No node may panic or exit, and
//! their states must stay identical.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::random::Random;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use transport::{Bytes, CallError, Channel, UploadTimeouts};
use wire::CreateKey;

use crate::e2e::support::faulty_member::{FaultyMember, forwarded, introduction, message};
use crate::e2e::support::flood::connector;
use crate::e2e::support::{figure, metric, size, until_status};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_mutation_harms_a_node() {
    let seed = Random::seed();
    let mut cluster =
        DevCluster::start(&ClusterOptions { hsm: Hsm::Embedded, ..ClusterOptions::three_nodes() })
            .await;
    let faulty = FaultyMember::impersonate(&cluster, 2).await;
    let create = |name: &str| CreateKey { name: name.into(), ..CreateKey::default() };
    cluster.client().create_key(&create("a")).await.unwrap();
    let each = Duration::from_secs(size("CHAOS_MUTATE_S", 10) as u64) / 5;
    let tls = connector(&cluster.ca, b"http/1.1");
    for channel in [
        None,
        Some(Channel::Forward),
        Some(Channel::Join),
        Some(Channel::Snapshot),
        Some(Channel::Raft),
    ] {
        let samples = samples(&cluster, &faulty, channel);
        let mut random = Random::new(seed);
        let end = Instant::now() + each;
        let mut sent = 0;
        let mut accepted = 0;
        while Instant::now() < end || sent < 100 {
            let bytes = mutated(&samples[sent % samples.len()], &mut random);
            let node = random.index(2);
            accepted += usize::from(match channel {
                None => over_http(&tls, &cluster.nodes[node].address, &bytes).await,
                Some(channel) if must_skip(channel, &bytes) => continue,
                Some(channel) => over_channel(&faulty, node, channel, bytes).await,
            });
            sent += 1;
        }
        let name = channel.map_or_else(|| "HTTP".into(), |channel| format!("lane {channel:?}"));
        figure(
            &format!("mutations, {name}"),
            format!("{sent}, of which {accepted} were well-formed"),
        );
        assert!(accepted > 0, "{name}: no sample was accepted as well-formed");
    }
    cluster
        .client()
        .with_deadline(WAIT_TIMEOUT)
        .create_key(&create("after"))
        .await
        .expect("the cluster serves");
    for node in 0..3 {
        assert!(cluster.is_running(node));
        assert_eq!(metric(&cluster, node, "strongroom_panics_total").await, Some(0));
    }
    until_status(&cluster, "all have one state", WAIT_TIMEOUT, |status| {
        status.nodes.iter().all(|node| node.state_digest == status.nodes[0].state_digest)
    })
    .await;
}

/// Returns valid messages to mutate for a peer channel, or for HTTP if the channel is `None`.
fn samples(cluster: &DevCluster, faulty: &FaultyMember, channel: Option<Channel>) -> Vec<Vec<u8>> {
    let token = &cluster.token;
    let at = Some((1_u64, 3_u64));
    // The sample `AppendEntries` messages name a leader other than their sender. If the sender
    // named itself, Raft would accept its corrupted entries, and a malicious leader is outside the
    // threat model.
    let own = (1_u64, Some(faulty.id), false);
    let leader = (1_u64, Some(1_u64 << 40), true);
    match channel {
        None => [
            ("POST /v1/keys/a/encrypt", r#"{"batch":[{"plaintext":"aGk=","aad":""}]}"#),
            ("POST /v1/keys?dry_run=true", r#"{"name":"b","labels":{"x":"y"},"rotation":{"period":"9d"}}"#),
            ("PATCH /v1/cluster/settings", r#"{"certificate_names":["a.test"],"statement":"AQ==","signatures":"AQ=="}"#),
            ("GET /v1/keys/a/versions?page_size=2", ""),
        ]
        .map(|(line, body)| {
            let length = body.len();
            format!(
                "{line} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {token}\r\nx-request-id: mutation\r\n\
                 content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
            )
            .into_bytes()
        })
        .into(),
        Some(Channel::Forward) => {
            let bearer = json!({"Bearer": token.as_bytes()});
            let items = json!({"name": "a", "items": [{"plaintext": [1, 2], "aad": []}]});
            vec![
                forwarded("show_key", &bearer, &json!({"name": "a"})),
                forwarded("encrypt", &bearer, &items),
                [vec![2], message(0, &())].concat(),
                [vec![2], message(4, &(&faulty.spki, &["a.test"][..]))].concat(),
                [vec![2], message(6, &(&faulty.spki, faulty.join_request("sj.x")))].concat(),
                [vec![3], message(3, &0_u8)].concat(),
            ]
        }
        Some(Channel::Join) => vec![message(0, &()), introduction(cluster, 2, 2), faulty.join_request("sj.x")],
        // The first argument of `message` is normally an enum tag. A snapshot header has no tag and
        // starts with the Raft term, so here `1` is the term.
        Some(Channel::Snapshot) => vec![message(1, &(Some(faulty.id), true, at, at, &[&[1_u8][..]][..], &[1_u8][..], ""))],
        Some(Channel::Raft) => vec![
            message(0, &(leader, at, &[((1_u64, 4_u64), 0_u8)][..], at)),
            faulty.vote(1),
            message(2, &(own, at, false)),
            message(3, &((1_u64, Some(faulty.id), true), faulty.id, at)),
            message(5, &()),
            message(8, &(at, 0_u64)),
        ],
    }
}

/// Whether random mutation produced one of two peer messages that this test must not send. One
/// tells a node that it has lost data, which can take an operator to undo and is tested separately.
/// The other changes a member's network address, which would make the node connect to a random
/// address.
fn must_skip(channel: Channel, bytes: &[u8]) -> bool {
    let variant = |from: usize| Some(postcard::take_from_bytes::<u32>(bytes.get(from..)?).ok()?.0);
    match channel {
        Channel::Raft => variant(1) == Some(6),
        Channel::Forward => {
            matches!((bytes.first(), variant(2)), (Some(2), Some(5)) | (Some(3), Some(4)))
        }
        Channel::Snapshot | Channel::Join => false,
    }
}

fn mutated(sample: &[u8], random: &mut Random) -> Vec<u8> {
    /// `u64::MAX` in postcard.
    const LARGEST: [u8; 10] = [255, 255, 255, 255, 255, 255, 255, 255, 255, 1];
    let mut bytes = sample.to_vec();
    for _ in 0..random.within(0..4) {
        let at = random.index(bytes.len());
        match random.within(0..6) {
            0 | 1 => bytes[at] ^= 1 << random.within(0..8),
            2 => bytes[at] = random.bytes(1)[0],
            3 => bytes.truncate(at + 1),
            4 => drop(bytes.splice(at..=at, LARGEST)),
            _ => drop(bytes.splice(at..at, sample[random.index(sample.len())..].to_vec())),
        }
    }
    bytes
}

async fn over_channel(
    faulty: &FaultyMember,
    node: usize,
    channel: Channel,
    bytes: Vec<u8>,
) -> bool {
    let encoded = hex::encode(&bytes);
    let response = if channel == Channel::Snapshot {
        let ((id, address), timeouts) =
            (&faulty.nodes[node], UploadTimeouts { chunk: WAIT_TIMEOUT, response: WAIT_TIMEOUT });
        let body =
            futures_util::stream::iter([Ok(Bytes::from([b"SRSNAP01", &bytes[..]].concat()))]);
        faulty.peers.send(*id, address, bytes.into(), body, timeouts).await
    } else {
        faulty.send(node, channel, bytes).await
    };
    match response {
        Ok(_) => true,
        // An error about the snapshot file's contents means that the message header was accepted.
        Err(CallError::Rejected(reason)) => {
            channel == Channel::Snapshot
                && ["block", "fill whole buffer", "checksum"]
                    .iter()
                    .any(|word| reason.to_string().contains(word))
        }
        Err(error) => panic!("{channel:?} {encoded}: {error}"),
    }
}

async fn over_http(tls: &TlsConnector, address: &str, bytes: &[u8]) -> bool {
    let stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let mut stream = tls.connect("localhost".try_into().unwrap(), stream).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let mut line = [0; 12];
    // Use a short timeout, because the server waits for the rest of a truncated request.
    let _ = timeout(Duration::from_millis(30), stream.read_exact(&mut line)).await;
    assert_ne!(&line[9..], b"500", "{}", bytes.escape_ascii());
    line[9] == b'2'
}
