//! Tests snapshot uploads that are interrupted, corrupt, superseded or complete.

use std::fs;
use std::io;

use futures_util::stream::{self, StreamExt};
use transport::{Bytes, CallError, PeerRejection, Peers};

use super::commands::{create_key, has_key};
use super::test_cluster::{
    TestCluster, files_with_suffix, test_deadline, wait_until, with_timeout,
};
use crate::consensus::messages::SnapshotHeader;
use crate::consensus::network::SNAPSHOT_TIMEOUTS;
use crate::snapshots::SnapshotReader;
use crate::storage::codec::encode;
use crate::types::Vote;

const CHUNK_BYTES: usize = 1 << 10;

/// Uploads a snapshot to a follower, using the leader's identity.
struct SnapshotSender {
    peers: Peers,
    address: String,
    header: Bytes,
    bytes: Vec<u8>,
}

impl SnapshotSender {
    async fn send(
        &self,
        body: impl stream::Stream<Item = io::Result<Bytes>> + Send,
    ) -> Result<Bytes, CallError> {
        self.peers.send(2, &self.address, self.header.clone(), body, SNAPSHOT_TIMEOUTS).await
    }

    fn pieces(&self) -> Vec<io::Result<Bytes>> {
        let piece = |piece: &[u8]| Ok(Bytes::copy_from_slice(piece));
        self.bytes.chunks(CHUNK_BYTES).map(piece).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_intact_snapshot_is_installed() {
    let mut cluster = TestCluster::new(2);
    let leader = cluster.create(1).await;
    leader.initialise().await.expect("the cluster bootstraps");
    leader
        .propose(super::commands::initialise(), test_deadline())
        .await
        .expect("the proposal commits");
    for number in 1..=100 {
        leader.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    leader.snapshot(test_deadline()).await.expect("the snapshot is built");
    let built = files_with_suffix(&cluster.dir(1).join("snapshots"), ".snapshot")
        .pop()
        .expect("a snapshot exists");
    let bytes = fs::read(&built).expect("read succeeds");
    let meta = SnapshotReader::new(&mut &bytes[..]).expect("the value is valid").meta;
    let vote = Vote::new_committed(leader.status().term, 1);

    let receiver = cluster.create(2).await;
    let dir = cluster.dir(2).join("snapshots");
    let header = Bytes::from(encode(&SnapshotHeader { vote, meta }));
    let peers = cluster.peers(1);
    let address = cluster.address(2);
    let mut sender = SnapshotSender { peers, address, header, bytes };
    let half_count = sender.pieces().len() / 2;

    let cut = sender.pieces().into_iter().take(half_count);
    let cut = cut.chain([Err(io::Error::other("injected read error"))]);
    sender.send(stream::iter(cut)).await.expect_err("the upload is interrupted");
    wait_until("the temporary file is deleted", || files_with_suffix(&dir, ".tmp").is_empty())
        .await;

    sender.bytes[5 * CHUNK_BYTES] ^= 4;
    let rejected = sender.send(stream::iter(sender.pieces())).await;
    assert!(
        matches!(rejected, Err(CallError::Rejected(PeerRejection::Invalid(_)))),
        "{rejected:?}"
    );
    sender.bytes[5 * CHUNK_BYTES] ^= 4;
    wait_until("the temporary file is deleted", || files_with_suffix(&dir, ".tmp").is_empty())
        .await;
    assert!(files_with_suffix(&dir, ".snapshot").is_empty());

    // A new snapshot upload cancels a stalled one, so the follower never has two partial snapshot
    // files on disk.
    let stalled =
        stream::iter(sender.pieces().into_iter().take(half_count)).chain(stream::pending());
    let intact = async {
        wait_until("the first upload starts", || files_with_suffix(&dir, ".tmp").len() == 1).await;
        let sent = sender.send(stream::iter(sender.pieces())).await;
        sent.expect("the snapshot is installed")
    };
    let both = Box::pin(async { tokio::join!(sender.send(stalled), intact) });
    let (stalled, _) = with_timeout(20, both).await;
    assert!(
        matches!(stalled, Err(CallError::Rejected(PeerRejection::Unavailable(_)))),
        "{stalled:?}"
    );
    assert!(files_with_suffix(&dir, ".tmp").is_empty());
    assert_eq!(files_with_suffix(&dir, ".snapshot").len(), 1);
    assert!(receiver.read(|view| has_key(view, 100)));
    assert_eq!(receiver.status().state_digest, leader.status().state_digest);
    assert_eq!(receiver.status().recovery.path, crate::RecoveryPath::Created);
}
