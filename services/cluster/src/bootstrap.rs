//! Bootstraps a cluster on its first node, on request over the admin socket.
//!
//! The operators' private keys are never on the node, so this takes two steps. [`prepare`] returns
//! the statement for operators to sign. [`plan_bootstrap`] then generates the contents of the first log
//! entry: the first KEK epoch, the first member, the bootstrap token and the cluster CA. [`start`]
//! commits that entry. No cluster state is persisted before then, so a failed bootstrap can be
//! repeated.

use raft_store::Replica;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hsm::{HsmError, Slot};
use model::{
    BeginAccess, BeginAudit, Change, Command, EpochState, KekEpoch, Member, MembershipState,
    NewEpoch, Principal, RecordFounding, SwitchFormat, Token,
};
use model_types::{ClusterId, Epoch, KekId, Lineage, MemberRole, Minting, NodeId, TokenRole};
use pipeline::{AuditLogOptions, EntropyError, Environment, MintedToken, mint};
use raft_store::ProposeError;
use thiserror::Error;
use tokio::time::Instant;
use trust::{MemberStatement, Operators, Signature, StatementError, TrustRoot};

use crate::auto_bootstrap::{AutoBootstrap, BootstrapConfigError};
use crate::cluster_ca::{CaError, generate_ca};
use crate::membership::joining::JoiningNode;

/// The ID of the node that bootstraps a cluster.
pub const FIRST_NODE: NodeId = NodeId(1);

/// An error while bootstrapping a cluster.
#[derive(Debug, Error)]
pub enum InitError {
    #[error("HSM slot error: {0}")]
    Slot(#[from] HsmError),
    #[error("the operators: {0}")]
    Operators(#[from] trust::OperatorSetError),
    #[error("the operators: {0}")]
    Parameters(#[from] BootstrapConfigError),
    #[error("the first member: {0}")]
    Member(#[from] StatementError),
    #[error("the cluster's CA: {0}")]
    Authority(#[from] CaError),
    #[error(transparent)]
    Random(#[from] EntropyError),
    #[error("the replica: {0}")]
    Replica(String),
    #[error("the cluster rejected its initialization: {0}")]
    Rejected(#[from] model::Reject),
}

/// A bootstrap that is waiting for operators to sign `statement.to_bytes()`.
#[derive(Clone, Debug)]
pub struct PreparedBootstrap {
    pub cluster: ClusterId,
    pub statement: MemberStatement,
}

/// Everything needed to write a new cluster's first log entries.
pub struct BootstrapPlan {
    pub cluster: ClusterId,
    pub pinned: TrustRoot,
    pub member: Member,
    /// The bootstrap token, which has every role and is shown only once.
    pub token: String,
    pub authority_pem: String,
    initialise: Box<model::Initialise>,
    /// Changes that cannot be in the first Raft entry, which uses the oldest state format. They are
    /// committed after the new cluster has upgraded its format.
    extra_changes: Vec<Change>,
}

impl std::fmt::Debug for BootstrapPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BootstrapPlan").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// The first step of creating a cluster: generates this node's keys in its HSM, a random cluster
/// ID, and a random lineage ID, which clusters restored from this one will share.
pub async fn prepare(
    environment: &Environment,
    slot: &Slot,
    me: &JoiningNode,
) -> Result<PreparedBootstrap, InitError> {
    prepare_with_lineage(environment, slot, me, Lineage(environment.random_id()?)).await
}

async fn prepare_with_lineage(
    environment: &Environment,
    slot: &Slot,
    me: &JoiningNode,
    lineage: Lineage,
) -> Result<PreparedBootstrap, InitError> {
    let keys = slot.node_keys(&me.name).await?;
    let statement = MemberStatement {
        lineage,
        node: FIRST_NODE,
        name: me.name.clone(),
        enrolment: keys.enrolment_spki,
        identity: keys.identity_spki,
    };
    Ok(PreparedBootstrap { cluster: ClusterId(environment.random_id()?), statement })
}

/// Generates the contents of the cluster's first Raft entry. `signatures` is the concatenation of
/// the operators' 64-byte signatures over the description of the first member that `prepare`
/// returned.
pub async fn plan_bootstrap(
    environment: &Environment,
    slot: &Slot,
    me: &JoiningNode,
    prepared: &PreparedBootstrap,
    operators: Operators,
    signatures: &[u8],
) -> Result<BootstrapPlan, InitError> {
    operators.check()?;
    let pinned = TrustRoot::initial(prepared.statement.lineage, operators);
    let bytes = prepared.statement.to_bytes();
    let keys = &pinned.operators.keys;
    let signatures = trust::identify_signers(keys, trust::signature::MEMBER, &bytes, signatures);
    build_plan(environment, slot, me, prepared, pinned, signatures).await
}

/// Like [`plan_bootstrap`], but needs no operator to be present. An advance approval from the
/// auto-bootstrap configuration authorizes the first member and lets the other nodes join
/// immediately.
pub async fn plan_auto_bootstrap(
    slot: &Slot,
    me: &JoiningNode,
    auto_bootstrap: &AutoBootstrap,
) -> Result<BootstrapPlan, InitError> {
    let environment = auto_bootstrap.environment();
    let parameters = auto_bootstrap.bootstrap_parameters()?;
    let prepared = prepare_with_lineage(environment, slot, me, parameters.pinned.lineage).await?;
    let signatures = parameters.sign_first_member(auto_bootstrap, &prepared.statement);
    let mut plan =
        build_plan(environment, slot, me, &prepared, parameters.pinned.clone(), signatures).await?;
    let first_token = plan.initialise.token.id;
    plan.extra_changes = vec![RecordFounding { first_token }.into()];
    plan.extra_changes.extend(parameters.grant_changes(auto_bootstrap));
    Ok(plan)
}

async fn build_plan(
    environment: &Environment,
    slot: &Slot,
    me: &JoiningNode,
    prepared: &PreparedBootstrap,
    pinned: TrustRoot,
    signatures: Vec<Signature>,
) -> Result<BootstrapPlan, InitError> {
    let PreparedBootstrap { cluster, statement } = prepared;
    let now = environment.now();
    let member = Member {
        node: FIRST_NODE,
        name: statement.name.clone(),
        signatures,
        statement: statement.to_bytes(),
        api_address: me.api_address.clone(),
        peer_address: me.peer_address.clone(),
        zone: me.zone.clone(),
        role: MemberRole::Voter,
        standing: MembershipState::Admitted,
        joined_at: now,
    };
    member.verified(&pinned)?;

    let epoch = first_epoch(environment, slot, statement).await?;
    let (token, text) = bootstrap_token(environment)?;
    let ca = generate_ca(now)?;
    let (authority, authority_key) = ca
        .into_records(slot, statement.lineage, &epoch, environment.random_key_id()?)
        .await
        .map_err(CaError::from)?;
    let authority_pem = authority.certificate_pem.clone();
    let initialise = model::Initialise {
        cluster: *cluster,
        lineage: statement.lineage,
        operators: pinned.operators.clone(),
        member: member.clone(),
        epoch: NewEpoch {
            epoch: epoch.epoch,
            kek: epoch.kek,
            shares: epoch.shares,
            canary: epoch.canary,
            made_by: epoch.made_by,
        },
        token,
        authority,
        authority_key,
    };
    Ok(BootstrapPlan {
        cluster: *cluster,
        pinned,
        member,
        token: text,
        authority_pem,
        initialise: Box::new(initialise),
        extra_changes: Vec::new(),
    })
}

/// The choices that are fixed when a cluster is created.
#[derive(Clone, Debug)]
pub struct NewClusterOptions {
    pub format: u16,
    pub minting: Minting,
    pub audit: AuditLogOptions,
}

/// Commits the bootstrap entries to a newly created replica. The cluster then needs no migration.
pub async fn start(
    environment: &Environment,
    replica: &Replica,
    plan: &BootstrapPlan,
    NewClusterOptions { format, minting, audit }: NewClusterOptions,
    limit: Duration,
) -> Result<(), InitError> {
    let AuditLogOptions { name, segment_level } = audit;
    let mut changes = vec![SwitchFormat { to: format }.into(), BeginAccess { minting }.into()];
    changes.extend(plan.extra_changes.iter().cloned());
    changes.push(BeginAudit { name, segment_level }.into());
    initialise(environment, replica, plan, changes, Instant::now() + limit).await
}

/// Commits a cluster's first entry, which has the oldest state format, and then `changes`.
pub(crate) async fn initialise(
    environment: &Environment,
    replica: &Replica,
    plan: &BootstrapPlan,
    changes: Vec<Change>,
    deadline: Instant,
) -> Result<(), InitError> {
    replica.initialise().await.map_err(|error| InitError::Replica(error.to_string()))?;
    commit(environment, replica, plan.initialise.as_ref().clone().into(), deadline).await?;
    for change in changes {
        commit(environment, replica, change, deadline).await?;
    }
    Ok(())
}

async fn commit(
    environment: &Environment,
    replica: &Replica,
    change: Change,
    deadline: Instant,
) -> Result<(), InitError> {
    let command = Command {
        at: environment.now(),
        operation: environment.new_operation_id()?,
        by: Principal::Cluster,
        idempotency: None,
        attribution: None,
        change,
    };
    loop {
        match replica.propose(command.clone(), deadline).await {
            Ok(committed) => return committed.outcome.map(drop).map_err(InitError::Rejected),
            // The node is the only voter, but may not have registered its own election yet.
            Err(ProposeError::NotLeader { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Err(error) => return Err(InitError::Replica(error.to_string())),
        }
    }
}

/// Generates the first KEK, wrapped only to this node, and imports it into the HSM slot before
/// anything depends on it.
async fn first_epoch(
    environment: &Environment,
    slot: &Slot,
    statement: &MemberStatement,
) -> Result<KekEpoch, InitError> {
    let kek = KekId(environment.random_id()?);
    let generated = slot.generate_kek(hsm::KekId(kek.0), vec![statement.enrolment.clone()]).await?;
    let share =
        generated.shares.into_iter().next().ok_or_else(|| {
            HsmError::Device("no wrapped KEK was returned for the recipient".into())
        })?;
    slot.import_kek(hsm::KekId(kek.0), share.clone(), generated.canary.clone()).await?;
    slot.set_canary(hsm::KekId(kek.0), generated.canary.clone());
    Ok(KekEpoch {
        epoch: Epoch(1),
        kek,
        state: EpochState::Active,
        shares: BTreeMap::from([(FIRST_NODE, share)]),
        canary: generated.canary,
        acknowledged: BTreeSet::from([FIRST_NODE]),
        forgotten: BTreeSet::new(),
        made_by: FIRST_NODE,
        made_at: environment.now(),
    })
}

/// Creates a cluster's first API token. Returns the record, which holds only a digest, and the text
/// `sr.<id>.<secret>`, which is shown once.
pub fn bootstrap_token(environment: &Environment) -> Result<(Token, String), EntropyError> {
    let MintedToken { id, text, digest } = mint(environment, "sr", "")?;
    let token = Token {
        id,
        name: "bootstrap".into(),
        digest,
        roles: TokenRole::FIRST_FOUR.iter().copied().collect(),
        created_at: environment.now(),
        expires_at: None,
    };
    Ok((token, text.to_string()))
}

/// Generates a random cluster ID.
pub fn new_cluster_id(environment: &Environment) -> Result<ClusterId, EntropyError> {
    environment.random_id().map(ClusterId)
}
