//! Bootstraps a cluster on its first node, on request over the admin socket.
//!
//! The operators' private keys are never on the node, so this takes two steps. [`prepare`] returns
//! the statement for operators to sign. [`found`] then generates the contents of the first log
//! entry: the first KEK epoch, the first member, the bootstrap token and the cluster CA. [`start`]
//! commits that entry. No cluster state is persisted before then, so a failed bootstrap can be
//! repeated.

use raft_store::Replica;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hsm::{HsmError, Slot};
use model::{
    ACCESS_FORMAT, BeginAccess, Change, Command, EpochState, FORMAT_OLDEST, FOUNDING_FORMAT,
    KekEpoch, Member, NewEpoch, Principal, RecordFounding, Standing, SwitchFormat, Token,
};
use model_types::{
    ClusterId, Epoch, KekId, KeyId, Lineage, MemberRole, Minting, NodeId, TokenRole,
};
use pipeline::{Minted, NoEntropy, Seams, mint};
use raft_store::ProposeError;
use thiserror::Error;
use tokio::time::Instant;
use trust::{Operators, Pinned, Refused, Signature, Statement};

use crate::auto_bootstrap::{Installation, NoCharter};
use crate::ca::{NoAuthority, make};
use crate::membership::joining::Newcomer;

/// The ID of the node that bootstraps a cluster.
pub const FIRST_NODE: NodeId = NodeId(1);

/// An error while bootstrapping a cluster.
#[derive(Debug, Error)]
pub enum InitError {
    #[error("HSM slot error: {0}")]
    Slot(#[from] HsmError),
    #[error("the operators: {0}")]
    Operators(#[from] trust::NoOperators),
    #[error("the operators: {0}")]
    Charter(#[from] NoCharter),
    #[error("`format_max` must be at least {FOUNDING_FORMAT} to bootstrap a cluster automatically")]
    OldFormat,
    #[error("the first member: {0}")]
    Member(#[from] Refused),
    #[error("the cluster's CA: {0}")]
    Authority(#[from] NoAuthority),
    #[error(transparent)]
    Random(#[from] NoEntropy),
    #[error("the replica: {0}")]
    Replica(String),
    #[error("the cluster rejected its initialization: {0}")]
    Rejected(#[from] model::Reject),
}

/// A bootstrap that is waiting for operators to sign `statement.to_bytes()`.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub cluster: ClusterId,
    pub statement: Statement,
}

/// Everything needed to write a new cluster's first log entries.
pub struct Founded {
    pub cluster: ClusterId,
    pub pinned: Pinned,
    pub member: Member,
    /// The bootstrap token, which has every role and is shown only once.
    pub token: String,
    pub authority_pem: String,
    initialise: Box<model::Initialise>,
    /// Further changes to commit after switching to the first node's state format.
    then: Vec<Change>,
}

impl std::fmt::Debug for Founded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Founded").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// Generates the node's keys in its HSM slot, and random lineage and cluster IDs.
pub async fn prepare(seams: &Seams, slot: &Slot, me: &Newcomer) -> Result<Prepared, InitError> {
    prepare_in(seams, slot, me, Lineage(seams.id()?)).await
}

async fn prepare_in(
    seams: &Seams,
    slot: &Slot,
    me: &Newcomer,
    lineage: Lineage,
) -> Result<Prepared, InitError> {
    let keys = slot.node_keys(&me.name).await?;
    let statement = Statement {
        lineage,
        node: FIRST_NODE,
        name: me.name.clone(),
        enrolment: keys.enrolment_spki,
        identity: keys.identity_spki,
    };
    Ok(Prepared { cluster: ClusterId(seams.id()?), statement })
}

/// Generates the contents of the cluster's first log entry. `signatures` is the concatenation of
/// the operators' 64-byte signatures over the prepared statement.
pub async fn found(
    seams: &Seams,
    slot: &Slot,
    me: &Newcomer,
    prepared: &Prepared,
    operators: Operators,
    signatures: &[u8],
) -> Result<Founded, InitError> {
    operators.check()?;
    let pinned = Pinned::first(prepared.statement.lineage, operators);
    let bytes = prepared.statement.to_bytes();
    let keys = &pinned.operators.keys;
    let signatures = trust::attribute(keys, trust::signature::MEMBER, &bytes, signatures);
    begin(seams, slot, me, prepared, pinned, signatures).await
}

/// Like [`found`], but needs no operator: the auto-bootstrap admission grant authorizes the first
/// member and lets the others join immediately.
pub async fn found_unattended(
    slot: &Slot,
    me: &Newcomer,
    installation: &Installation,
) -> Result<Founded, InitError> {
    if me.format_max < FOUNDING_FORMAT {
        return Err(InitError::OldFormat);
    }
    let seams = installation.seams();
    let charter = installation.charter()?;
    let prepared = prepare_in(seams, slot, me, charter.pinned.lineage).await?;
    let signatures = charter.vouch(installation, &prepared.statement);
    let mut founded = begin(seams, slot, me, &prepared, charter.pinned.clone(), signatures).await?;
    let first_token = founded.initialise.token.id;
    founded.then = vec![RecordFounding { first_token }.into()];
    founded.then.extend(charter.admits(installation));
    Ok(founded)
}

async fn begin(
    seams: &Seams,
    slot: &Slot,
    me: &Newcomer,
    prepared: &Prepared,
    pinned: Pinned,
    signatures: Vec<Signature>,
) -> Result<Founded, InitError> {
    let Prepared { cluster, statement } = prepared;
    let now = seams.now();
    let member = Member {
        node: FIRST_NODE,
        name: statement.name.clone(),
        signatures,
        statement: statement.to_bytes(),
        api_address: me.api_address.clone(),
        peer_address: me.peer_address.clone(),
        zone: me.zone.clone(),
        role: MemberRole::Voter,
        standing: Standing::Admitted,
        joined_at: now,
    };
    member.verified(&pinned)?;

    let epoch = first_epoch(seams, slot, statement).await?;
    let (token, text) = bootstrap_token(seams)?;
    let ca = make(now)?;
    let (authority, authority_key) = ca
        .wrapped(slot, statement.lineage, &epoch, KeyId(seams.id()?))
        .await
        .map_err(NoAuthority::from)?;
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
    Ok(Founded {
        cluster: *cluster,
        pinned,
        member,
        token: text,
        authority_pem,
        initialise: Box::new(initialise),
        then: Vec::new(),
    })
}

/// Commits the bootstrap entries to a newly created replica and switches it to the state format
/// `format`.
pub async fn start(
    seams: &Seams,
    replica: &Replica,
    founded: &Founded,
    format: u16,
    minting: Minting,
    limit: Duration,
) -> Result<(), InitError> {
    let deadline = Instant::now() + limit;
    replica.initialise().await.map_err(|error| InitError::Replica(error.to_string()))?;
    commit(seams, replica, founded.initialise.as_ref().clone().into(), deadline).await?;
    if format > FORMAT_OLDEST {
        commit(seams, replica, SwitchFormat { to: format }.into(), deadline).await?;
    }
    if format >= ACCESS_FORMAT {
        commit(seams, replica, BeginAccess { minting }.into(), deadline).await?;
    }
    for change in &founded.then {
        commit(seams, replica, change.clone(), deadline).await?;
    }
    Ok(())
}

async fn commit(
    seams: &Seams,
    replica: &Replica,
    change: Change,
    deadline: Instant,
) -> Result<(), InitError> {
    let command = Command {
        at: seams.now(),
        operation: seams.operation()?,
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
    seams: &Seams,
    slot: &Slot,
    statement: &Statement,
) -> Result<KekEpoch, InitError> {
    let kek = KekId(seams.id()?);
    let made = slot.make_epoch(hsm::KekId(kek.0), vec![statement.enrolment.clone()]).await?;
    let share =
        made.shares.into_iter().next().ok_or_else(|| {
            HsmError::Device("no wrapped KEK was returned for the recipient".into())
        })?;
    slot.accept_share(hsm::KekId(kek.0), share.clone(), made.canary.clone()).await?;
    slot.set_canary(hsm::KekId(kek.0), made.canary.clone());
    Ok(KekEpoch {
        epoch: Epoch(1),
        kek,
        state: EpochState::Active,
        shares: BTreeMap::from([(FIRST_NODE, share)]),
        canary: made.canary,
        acknowledged: BTreeSet::from([FIRST_NODE]),
        forgotten: BTreeSet::new(),
        made_by: FIRST_NODE,
        made_at: seams.now(),
    })
}

/// Creates a cluster's first API token. Returns the record, which holds only a digest, and the text
/// `sr.<id>.<secret>`, which is shown once.
pub fn bootstrap_token(seams: &Seams) -> Result<(Token, String), NoEntropy> {
    let Minted { id, text, digest } = mint(seams, "sr", "")?;
    let token = Token {
        id,
        name: "bootstrap".into(),
        digest,
        roles: TokenRole::FIRST_FOUR.iter().copied().collect(),
        created_at: seams.now(),
        expires_at: None,
    };
    Ok((token, text.to_string()))
}

/// Generates a random cluster ID.
pub fn new_cluster_id(seams: &Seams) -> Result<ClusterId, NoEntropy> {
    seams.id().map(ClusterId)
}
