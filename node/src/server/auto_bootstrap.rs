//! Bootstraps or joins a cluster automatically, as configured in `[bootstrap]`.

use std::sync::Arc;
use std::time::Duration;

use cluster_service::{Candidate, Installation, Step, Volume};
use model_types::{LongWait, Minting};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::bootstrap_files;
use super::failure::Failure;
use super::joining::join;
use super::listeners::second_handle;
use super::node::{Begin, Node};
use crate::admin::{Join, REPLACEABLE};

/// How often to poll the other expected members.
const LOOK: Duration = Duration::from_millis(500);
/// The delay after a failed bootstrap. It is long because each attempt creates keys in the HSM.
const AGAIN: LongWait = LongWait::from_secs(10);
/// How long to try joining one cluster before polling the expected members again.
const JOIN: Duration = Duration::from_secs(30);

/// Bootstraps or joins a cluster automatically. Never completes without a `[bootstrap]` section.
pub(super) async fn by_itself(node: &Node, peers_listener: &TcpListener) -> Begin {
    loop {
        let begun = match node.installation() {
            Ok(Some(installation)) => look_around(node, installation, peers_listener).await,
            Ok(None) => std::future::pending().await,
            Err(why) => Err(why.into()),
        };
        match begun {
            Ok(begin) => return begin,
            // Keep retrying: a Kubernetes Secret may be created after the pod starts.
            Err(why) => waits(node, why.to_string(), false),
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Polls the expected members until this node bootstraps a cluster or is admitted, and responds to
/// their polls meanwhile.
async fn look_around(
    node: &Node,
    installation: Arc<Installation>,
    peers_listener: &TcpListener,
) -> Result<Begin, Failure> {
    let returning = is_returning(node);
    let spki = node.keys.identity_spki.clone();
    let peers = cluster_service::stranger(&node.slot, &node.keys, node.budget.peers())?;
    let name = node.config.name.clone();
    let candidate = Candidate::new(name, Arc::clone(&installation), spki.clone(), returning);
    let listener = second_handle(peers_listener)?;
    let stop = CancellationToken::new();
    // Stop the peer listener when this future completes or is dropped.
    let _stops = stop.clone().drop_guard();
    let serving = tokio::spawn({
        let (peers, stop) = (peers.clone(), stop.clone());
        async move { peers.serve(listener, Arc::new(candidate), stop).await }
    });
    let volume = if returning { Volume::Returning } else { Volume::Empty };
    let begin = loop {
        if !node.installation()?.is_some_and(|fresh| fresh.is_as(&installation)) {
            return Err(Failure::OtherInstallation);
        }
        let name = &node.config.name;
        match cluster_service::next(&peers, &spki, &installation, name, volume).await {
            Step::Found => match found(node, &installation).await {
                Ok(begin) => break begin,
                Err(why) => {
                    waits(node, why.to_string(), false);
                    tokio::time::sleep(AGAIN.duration()).await;
                }
            },
            Step::Join { token, addresses } => {
                node.show("joining", None);
                node.dir.begin()?;
                let wanted = Join { token: token.to_string(), addresses, replace: true };
                if let Some(begin) = join(node, &wanted, Instant::now() + JOIN).await {
                    break begin;
                }
            }
            Step::Wait { why, elsewhere } => waits(node, why, elsewhere),
        }
        tokio::time::sleep(LOOK).await;
    };
    stop.cancel();
    let _ = serving.await;
    Ok(begin)
}

async fn found(node: &Node, installation: &Installation) -> Result<Begin, Failure> {
    let file = node.config.bootstrap.as_ref().and_then(|it| it.token_file.as_ref());
    // Check that the token file is writable first, because every retry would create more keys in
    // the HSM.
    if let Some(file) = file {
        bootstrap_files::hand_out("", file)?;
    }
    let founded =
        cluster_service::found_unattended(&node.slot, &node.newcomer(false), installation).await?;
    node.dir.begin()?;
    if let Some(file) = file {
        bootstrap_files::hand_out(&founded.token, file)?;
    }
    info!(cluster = %founded.cluster, "every expected member is empty: this node founds the cluster");
    let minting = node.config.bootstrap.as_ref().map_or(Minting::Within, |it| it.minting);
    Ok(Begin::Found { founded: Box::new(founded), minting, answer: None })
}

/// Returns whether this node's volume has ever belonged to a cluster.
fn is_returning(node: &Node) -> bool {
    node.lost.is_some() || node.dir.belonged()
}

fn waits(node: &Node, why: String, elsewhere: bool) {
    let told = node.stage.borrow().note.as_ref() != Some(&why);
    if told {
        if elsewhere { warn!(why, "this node waits") } else { info!(why, "this node waits") }
    }
    let phase = if node.lost.is_some() { REPLACEABLE } else { "uninitialised" };
    node.stage.send_modify(|stage| {
        // A former member must hold up a rolling deployment until it has rejoined.
        let settled = !elsewhere && !is_returning(node);
        (stage.phase, stage.note, stage.settled) = (phase, Some(why), settled);
    });
}
