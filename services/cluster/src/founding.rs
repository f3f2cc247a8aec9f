//! The beginning of a cluster, on its first node, asked for over the admin socket.
//!
//! Two steps, because the operators' keys are never here: [`prepare`] answers the bytes that they
//! sign, [`found`] makes everything that the first command carries: the first epoch of the KEK, the
//! first member, the bootstrap token and the cluster's CA. [`start`] then begins the log with it.
//! Nothing is kept before that, so what fails half-way is begun again.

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

use crate::ca::{NoAuthority, make};
use crate::installation::{Installation, NoCharter};
use crate::joining::Newcomer;

/// Always the first.
pub const FIRST_NODE: NodeId = NodeId(1);

#[derive(Debug, Error)]
pub enum InitError {
    #[error("the slot: {0}")]
    Slot(#[from] HsmError),
    #[error("the operators: {0}")]
    Operators(#[from] trust::NoOperators),
    #[error("the operators: {0}")]
    Charter(#[from] NoCharter),
    #[error(
        "the operators: `format_max` must be {FOUNDING_FORMAT} at least to found a cluster unattended"
    )]
    OldFormat,
    #[error("the first member: {0}")]
    Member(#[from] Refused),
    #[error("the cluster's CA: {0}")]
    Authority(#[from] NoAuthority),
    #[error(transparent)]
    Random(#[from] NoEntropy),
    #[error("the replica: {0}")]
    Replica(String),
    #[error("the cluster refused its beginning: {0}")]
    Rejected(#[from] model::Reject),
}

/// A cluster that waits for its operators' signatures over `statement.to_bytes()`.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub cluster: ClusterId,
    pub statement: Statement,
}

/// A cluster that is ready to begin.
pub struct Founded {
    pub cluster: ClusterId,
    pub pinned: Pinned,
    pub member: Member,
    /// The bootstrap token, shown once: every role.
    pub token: String,
    pub authority_pem: String,
    initialise: Box<model::Initialise>,
    /// What the log goes on with, once it is at the format of the first node.
    then: Vec<Change>,
}

impl std::fmt::Debug for Founded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Founded").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// Makes the node's keys in its slot, and names the lineage and the cluster.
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

/// Makes all that the first command carries. `signatures` are those of the operators over the
/// statement, 64 bytes each, one after another.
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

/// The same without a person: the grant of the installation signs for the first member, and admits
/// the others from the first moment on.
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

/// Begins the log of a replica that was just created, and waits until the cluster stands in it, at
/// the format that the first node reads.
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
            // It was elected, and may not have heard of it yet.
            Err(ProposeError::NotLeader { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Err(error) => return Err(InitError::Replica(error.to_string())),
        }
    }
}

/// The KEK's first epoch, with one share: this slot's own, taken in before anyone relies on it.
async fn first_epoch(
    seams: &Seams,
    slot: &Slot,
    statement: &Statement,
) -> Result<KekEpoch, InitError> {
    let kek = KekId(seams.id()?);
    let made = slot.make_epoch(hsm::KekId(kek.0), vec![statement.enrolment.clone()]).await?;
    let share = made.shares.into_iter().next().ok_or_else(|| {
        HsmError::Device("it made no share for the one recipient it was given".into())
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

/// The one token of a cluster that has no other, and its text, `sr.<id>.<secret>`, shown once. The state
/// keeps the digest of the whole text.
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

/// A cluster's name, which nobody had before.
pub fn new_cluster_id(seams: &Seams) -> Result<ClusterId, NoEntropy> {
    seams.id().map(ClusterId)
}
