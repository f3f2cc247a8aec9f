//! Waits until the node bootstraps or joins a cluster, either on an admin command or automatically.

use std::time::Duration;

use cluster_service::{Founded, Prepared};
use model_types::Minting;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::admin_requests;
use super::auto_bootstrap::by_itself;
use super::failure::Failure;
use super::joining::join;
use super::node::{Begin, Node, another_slot};
use super::waiting::Waiting;
use crate::admin::base64::{encoded, operators, signatures};
use crate::admin::{Ask, Found, Leave, Refused, Unsigned};
use crate::config::Config;
use crate::slot;

/// How long a joining node keeps asking to be admitted.
const JOIN: Duration = Duration::from_hours(24);
/// The first state format with the `minting` setting. A cluster bootstrapped at an older one has
/// `minting = open`.
const MINTING_FORMAT: u16 = 4;
pub(super) const MAY_GO: Leave = Leave { may_go: true, why: None };

/// Serves health checks until the node belongs to a cluster. Returns `None` on shutdown.
pub(super) async fn belong(
    node: &Node,
    (api, peers): (&TcpListener, &TcpListener),
    asked: &mut mpsc::Receiver<Ask>,
    stop: &CancellationToken,
) -> Result<Option<Begin>, Failure> {
    let (kind, stage) = (slot::kind(&node.config), node.stage.subscribe());
    let waiting =
        Waiting { kind, slot: Some(node.slot.clone()), stage, connections_max: node.budget.api };
    let answering = waiting.serve(api, &node.certificate, &node.config.api_proxies)?;
    let begin = begin(node, peers, asked, stop).await;
    answering.end().await;
    Ok(begin)
}

/// Waits for an `init` or `join` command, or for an automatic bootstrap. Returns `None` on
/// shutdown.
async fn begin(
    node: &Node,
    peers: &TcpListener,
    asked: &mut mpsc::Receiver<Ask>,
    stop: &CancellationToken,
) -> Option<Begin> {
    let Config { file, api, peers: own, bootstrap, .. } = &node.config;
    if bootstrap.is_none() && node.lost.is_none() {
        info!(
            api = %api.listen, peers = %own.listen,
            "this node belongs to no cluster yet: `strongroom init --operator-key FILE --config \
             {0}` creates one, `strongroom join --config {0}` joins one", file.display()
        );
    }
    let (mut prepared, mut next) = (None, None);
    let by_itself = by_itself(node, peers);
    tokio::pin!(by_itself);
    loop {
        let ask = match next.take() {
            Some(ask) => ask,
            None => tokio::select! {
                ask = asked.recv() => ask?,
                begin = &mut by_itself => return Some(begin),
                () = stop.cancelled() => return None,
            },
        };
        if let Some(lost) = &node.lost
            && !ask.replaces()
            && !matches!(ask, Ask::Leave(_) | Ask::RetryPin(_))
        {
            ask.refuse(another_slot(lost));
            continue;
        }
        match ask {
            ask @ (Ask::Prepare(_) | Ask::Found(..)) if node.config.bootstrap.is_some() => {
                ask.refuse(
                    "[bootstrap] is configured: this node creates or joins a cluster \
                     automatically",
                );
            }
            Ask::Prepare(answer) => {
                let made =
                    cluster_service::prepare(&node.seams, &node.slot, &node.newcomer(false)).await;
                let made = made.map(|made| prepared.insert(made));
                let _ = answer.send(made.map(|made| unsigned(node, made)).map_err(Refused::from));
            }
            Ask::Found(found, answer) => match founded(node, prepared.as_ref(), &found).await {
                Ok(founded) => {
                    let (founded, answer) = (Box::new(founded), Some(answer));
                    let minting = found.minting.unwrap_or(Minting::Within);
                    return Some(Begin::Found { founded, minting, answer });
                }
                Err(why) => drop(answer.send(Err(why))),
            },
            ask @ (Ask::Claim(..)
            | Ask::EndDoubt(_)
            | Ask::NextRecovery(_)
            | Ask::RecoverAccess(..)) => {
                ask.refuse("this node belongs to no cluster yet");
            }
            Ask::RetryPin(answer) => admin_requests::retry_pin(&node.slot, answer),
            // A node that is not a member can always stop safely.
            Ask::Leave(answer) => drop(answer.send(Ok(MAY_GO))),
            Ask::Join(wanted, answer) => {
                node.show("joining", None);
                let _ = answer.send(Ok(()));
                let joining = join(node, &wanted, Instant::now() + JOIN);
                tokio::pin!(joining);
                while next.is_none() {
                    tokio::select! {
                        begin = &mut joining => match begin {
                            None => break,
                            begin => return begin,
                        },
                        () = stop.cancelled() => return None,
                        // A new join request replaces the current one, because it may have a
                        // corrected address or token.
                        ask = asked.recv() => match ask? {
                            ask @ Ask::Join(..) => next = Some(ask),
                            Ask::Leave(answer) => drop(answer.send(Ok(MAY_GO))),
                            Ask::RetryPin(answer) => admin_requests::retry_pin(&node.slot, answer),
                            ask @ (Ask::Prepare(_)
                            | Ask::Found(..)
                            | Ask::Claim(..)
                            | Ask::EndDoubt(_)
                            | Ask::NextRecovery(_)
                            | Ask::RecoverAccess(..)) => {
                                ask.refuse("this node is joining a cluster");
                            }
                        },
                    }
                }
            }
        }
    }
}

fn unsigned(node: &Node, prepared: &Prepared) -> Unsigned {
    let statement = &prepared.statement;
    Unsigned {
        statement: encoded(statement.to_bytes()),
        fingerprint: statement.fingerprint(),
        takes_minting: node.config.format_max >= MINTING_FORMAT,
    }
}

async fn founded(
    node: &Node,
    prepared: Option<&Prepared>,
    found: &Found,
) -> Result<Founded, Refused> {
    let prepared = prepared.ok_or_else(|| Refused::new("nothing was prepared to be signed"))?;
    let operators = operators(&found.operators, found.threshold)?;
    let (signatures, newcomer) = (signatures(&found.signatures)?, node.newcomer(false));
    let founded = cluster_service::found(
        &node.seams,
        &node.slot,
        &newcomer,
        prepared,
        operators,
        &signatures,
    );
    Ok(founded.await?)
}
