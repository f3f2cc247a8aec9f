//! The operator's side of bootstrapping and joining, shared by the local commands. Signing happens
//! here, so that servers never see an operator key.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cli::kit::{self, CreatedKit, NewKit};
use client::Client;
use crypto::sign::OperatorKey;
use model_types::Minting;
use tokio::time::Instant;
use trust::MemberStatement;
use wire::{Approve, Bytes64, CreateJoinToken, MemberRole, Span};

use crate::admin::{AdminClient, BootstrapRequest, BootstrapResponse};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time limit for the first node to start serving, and for each call that registers a recovery
/// kit.
const KIT_TIMEOUT: Duration = Duration::from_mins(1);

/// Bootstraps a cluster on the local node, with `keys` as its operator keys. Admitting a member
/// later will require signatures from `threshold` of them.
pub(crate) async fn initialise(
    admin: &AdminClient,
    keys: &[OperatorKey],
    threshold: u16,
    minting: Option<Minting>,
) -> Result<BootstrapResponse, String> {
    let unsigned = admin.prepare().await?;
    let statement = STANDARD.decode(&unsigned.statement).map_err(|error| error.to_string())?;
    let sign = |key: &OperatorKey| STANDARD.encode(key.sign(crypto::sign::MEMBER, &statement));
    let request = BootstrapRequest {
        operators: keys.iter().map(|key| STANDARD.encode(key.public().0)).collect(),
        threshold,
        signatures: keys.iter().map(sign).collect(),
        minting,
    };
    Ok(admin.bootstrap(&request).await?)
}

/// Creates a recovery kit for a newly bootstrapped cluster, as soon as its first node responds.
pub(crate) async fn recovery_kit(
    address: &str,
    bootstrapped: &BootstrapResponse,
    operators: &[OperatorKey],
    new: &NewKit,
) -> Result<CreatedKit, String> {
    kit::create_kit(&bootstrap_client(address, bootstrapped).await?, operators, new)
        .await
        .map_err(|error| error.to_string())
}

/// Returns a client with the bootstrap token, once the node's API responds.
pub(crate) async fn bootstrap_client(
    address: &str,
    bootstrapped: &BootstrapResponse,
) -> Result<Client, String> {
    let client = Client::builder([address])
        .ca_pem(bootstrapped.ca.clone())
        .token(bootstrapped.token.clone())
        .deadline(KIT_TIMEOUT)
        .build()
        .map_err(|error| error.to_string())?;
    // Retry, because the node gets its certificate from the new CA shortly after it starts serving.
    let deadline = Instant::now() + KIT_TIMEOUT;
    while let Err(error) = client.cluster().await {
        if Instant::now() >= deadline {
            return Err(format!("the node's API does not respond: {error}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(client)
}

/// Creates a single-use join token for the named node.
pub(crate) async fn join_token(
    client: &Client,
    name: &str,
    role: MemberRole,
) -> Result<String, String> {
    let request = CreateJoinToken {
        name: Some(name.into()),
        name_pattern: None,
        zone: None,
        role: Some(role),
        uses: Some(1),
        ttl: Span::from_millis(15 * 60 * 1000),
        auto_approve: None,
    };
    let token = client.create_join_token(&request).await.map_err(|error| error.to_string())?;
    Ok(token.token)
}

/// Waits for the named node's join request, and approves it with the operator key.
pub(crate) async fn approve(
    client: &Client,
    name: &str,
    operator_key: &Path,
    limit: Duration,
) -> Result<(), String> {
    let key = kit::operator_key(operator_key).map_err(|error| error.to_string())?;
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline {
        let joins = client.joins().await.map_err(|error| error.to_string())?;
        if let Some(join) = joins.into_iter().find(|join| join.name == name) {
            let bytes = join.statement.as_ref();
            let statement: MemberStatement =
                trust::decode(bytes).map_err(|error| error.to_string())?;
            if statement.name != name || statement.fingerprint() != join.fingerprint {
                return Err(format!("the statement about {name} is about another node"));
            }
            let signature = key.sign(statement.signature_domain(), bytes).to_vec();
            let approval =
                Approve { statement: join.statement, signature: Bytes64::from(signature) };
            return client.approve(&join.id, &approval).await.map_err(|error| error.to_string());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(format!("{name} did not ask to join in {limit:?}"))
}

/// Waits until `count` nodes are serving with healthy HSMs and the cluster has its full fault
/// tolerance.
pub(crate) async fn wait_for_voters(
    client: &Client,
    count: usize,
    limit: Duration,
) -> Result<(), String> {
    let deadline = Instant::now() + limit;
    let mut last = String::new();
    while Instant::now() < deadline {
        match client.cluster().await {
            Ok(status) => {
                let ready = |node: &&wire::NodeStatus| {
                    let healthy = |hsm: &wire::NodeHsm| hsm.state == wire::HsmState::Healthy;
                    node.phase == Some(wire::Phase::Serving)
                        && (node.arbiter || node.hsm.as_ref().is_some_and(healthy))
                };
                let voting = status.nodes.iter().filter(ready).count();
                let tolerated = usize::try_from(status.survives.nodes).unwrap_or(0);
                let voters = status.nodes.iter().filter(|node| !node.standby).count();
                let all_hold_kek = status.kek.absent.is_empty();
                if voting == count && all_hold_kek && tolerated == voters.saturating_sub(1) / 2 {
                    return Ok(());
                }
                last = format!("{voting} of {count} nodes serve, {tolerated} may be lost");
            }
            Err(error) => last = error.to_string(),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(format!("the cluster is not complete after {limit:?}: {last}"))
}
