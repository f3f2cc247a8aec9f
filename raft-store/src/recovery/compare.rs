//! At startup, asks the peers which votes and log acknowledgements they have received from this
//! node, to detect a disk that was rolled back.
//!
//! One peer can be wrong, so if only one reports a loss, the node starts fenced: it neither votes
//! nor acknowledges entries. If two do, it fails to start.
//!
//! Unreachable peers are skipped, because a node must be able to start alone. A loss that only they
//! know of goes undetected.

use std::time::Duration;

use model_types::NodeId;
use tokio::task::JoinSet;

use crate::consensus::messages::RaftMessage;
use crate::error::OpenError;
use crate::fencing::fence::FenceState;
use crate::fencing::promises::PeerPromises;
use crate::recovery::peer_client::RecoveryClient;

/// How long to wait for the peers, which are queried in parallel. A running peer responds within
/// one round trip.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks this node's disk against each reachable peer's record of its votes and acknowledgements.
/// Returns the peers that responded.
pub(crate) async fn compare(
    fence_state: &FenceState,
    client: &RecoveryClient,
) -> Result<Vec<NodeId>, OpenError> {
    let mut requests = JoinSet::new();
    for peer in client.known_peers() {
        let client = client.clone();
        requests.spawn(async move {
            let promised =
                client.query::<PeerPromises>(&peer, &RaftMessage::Promised, RESPONSE_TIMEOUT).await;
            (peer.node, promised)
        });
    }
    let mut responders = Vec::new();
    while let Some(response) = requests.join_next().await {
        match response {
            Ok((node, Ok(promised))) => {
                fence_state.check_report(node, &promised)?;
                responders.push(node);
            }
            Ok((node, Err(why))) => {
                tracing::debug!(%node, %why, "a member did not respond to the check for lost votes and entries");
            }
            Err(error) => tracing::warn!(%error, "failed to query a member"),
        }
    }
    responders.sort_unstable();
    Ok(responders)
}
