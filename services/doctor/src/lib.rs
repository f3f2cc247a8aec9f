//! Checks whether the cluster is fit for production. This file gathers the facts, and `findings`
//! judges them.
//!
//! The node that received the request does this work, on top of the leader's status.

mod authorities;
mod expiry;
mod facts;
mod findings;
mod fixes;
mod monitor;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{
    BackupRecord, CredentialId, LifetimeKind, PendingErasure, Principal, Records, Token, view,
};
use model_types::{Namespace, NodeId, Right, Scope, Span, Time, TokenRole};
use pipeline::{AuthorizationContext, Error, RequestContext};
use values::Findings;

use self::expiry::ExpiringGroup;
pub(crate) use self::expiry::ExpiryScanner;
use self::facts::{BootstrapToken, Facts, ForeignBackups, MemberFacts};
use crate::auto_bootstrap::auto_join_token_id;
use crate::backup::{BackupRecorder, ScheduledBackups};
use crate::cluster_ca::validity_period;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::peer::client::PeerClient;
use crate::protocol::{NodeFacts, PeerRpc};
use crate::status::overview::ClusterStatus;
use crate::status::poller::BROADCAST_TIMEOUT;

/// The most groups of expiring credentials that get a finding of their own.
const NAMED_GROUPS_MAX: usize = 20;
/// The maximum number of pending erasures that are reported individually. The rest are only counted.
const NAMED_ERASURES_MAX: usize = 100;
/// How many destructions and expiries of each kind are examined.
const ERASURE_CANDIDATES_MAX: usize = 2_000;
/// How many tokens with the name `bootstrap` are examined.
const BOOTSTRAP_CANDIDATES_MAX: usize = 1_000;

/// Serves the findings of `strongroom doctor`, and publishes the related metrics.
#[derive(Debug)]
pub struct Doctor {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) peer_client: PeerClient,
    pub(crate) slot: hsm::Slot,
    pub(crate) recorder: Arc<BackupRecorder>,
    pub(crate) scheduled: ScheduledBackups,
    pub(crate) expiries: ExpiryScanner,
}

impl Doctor {
    /// Returns the findings for a caller to whom the leader has just shown `status`. `crl_url` is
    /// the start of the URL that this node writes into certificates.
    pub async fn findings(
        &self,
        context: &mut RequestContext,
        status: &ClusterStatus,
        failing_sinks: Vec<String>,
        crl_url: Option<&str>,
    ) -> Result<Findings, Error> {
        let nodes = self.all_node_facts().await;
        let backup = self.newest_backup(status, &nodes)?;
        let expiring = self.expiries.list().await?;
        let operators = self.roster.pinned().operators.clone();
        let facts = self.handles.requests.read_authenticated_locally(context, |authz| {
            let may = |right| authz.is_allowed(right, &Scope::Cluster);
            let sees_file = may(Right::MakeBackup)? || may(Right::ReadAudit)?;
            let sees_sinks = may(Right::ListAuditSinks)?;
            let (expiring, unnamed_expiring) = split_by_visibility(authz, &expiring)?;
            let authority = match view::next_cluster_ca(authz)? {
                Some(next) => Some(next.authority),
                None => view::cluster_ca(authz)?,
            };
            let validity = authority.and_then(|ca| validity_period(&ca.certificate_pem));
            let intervals = nodes.values().filter_map(|node| node.backup_interval_ms);
            let mut expiring_cas = Vec::new();
            for ca in authorities::expiring_cas(authz, authz.now())? {
                let is_visible =
                    authz.is_allowed(Right::ListKeys, &Scope::Namespace(ca.namespace.clone()))?;
                expiring_cas.push(is_visible.then_some(ca));
            }
            let (pending_erasures, unnamed_erasures) = pending_erasures(authz)?;
            let backups = status.backups.as_ref();
            let foreign = backups.iter().flat_map(|backups| &backups.foreign_backups);
            let foreign = foreign.map(|(node, count, names)| ForeignBackups {
                node: *node,
                count: *count,
                names: if sees_file { names.clone() } else { Vec::new() },
            });
            Ok(Facts {
                now: authz.now(),
                members: MemberFacts::all(status),
                survives: status.survives,
                has_exposed_keys: !status.exposed_keys.is_empty(),
                kits: status.kits.clone(),
                first_kit_at: view::kits(authz)?.iter().map(|kit| kit.pinned_at).min(),
                backup: backup.map(|backup| BackupRecord {
                    file: backup.file.filter(|_| sees_file),
                    ..backup
                }),
                backup_interval: intervals.min().map(Span),
                backup_failure: backups.and_then(|backups| backups.failed.clone()),
                continuous: backups
                    .and_then(|backups| backups.continuous.clone())
                    .filter(|chain| chain.destination.is_some()),
                foreign_backups: foreign.collect(),
                backup_before_use: view::backup_before_use(authz)?,
                drill: view::last_drill(authz)?,
                operator_threshold: operators.threshold,
                operator_keys: may(Right::ShowOperators)?.then_some(operators.keys),
                has_generated_operator: status
                    .installation
                    .as_ref()
                    .is_some_and(|installation| installation.operator_made),
                bootstrap_join_token: status
                    .installation
                    .as_ref()
                    .and_then(|installation| installation.grant.as_ref())
                    .map(|_| auto_join_token_id(status.lineage)),
                bootstrap_token: bootstrap_token(authz)?,
                has_suspended_credentials: !view::suspended_credentials(authz, None, 1)?.is_empty(),
                minting: view::minting(authz)?,
                is_development: view::is_development(authz)?,
                has_sink: !view::sinks(authz)?.is_empty(),
                failing_sinks: failing_sinks
                    .into_iter()
                    .map(|id| sees_sinks.then_some(id))
                    .collect(),
                ca_expires_at: validity.map(|(_, end)| Time(end.saturating_mul(1000))),
                expiring,
                expiring_cas,
                expiring_crls: authorities::expiring_crls(authz, authz.now())?,
                linked_versions: view::linked_versions(authz)?.len(),
                crl_node: authorities::only_crl_node(authz, crl_url)?,
                unnamed_expiring,
                pending_erasures,
                unnamed_erasures,
            })
        })?;
        Ok(Findings { findings: findings::findings(&facts) })
    }

    async fn all_node_facts(&self) -> BTreeMap<NodeId, NodeFacts> {
        let peers = self.peer_client.broadcast_rpc(|| PeerRpc::Facts, BROADCAST_TIMEOUT).await;
        peers.into_iter().chain([(self.handles.local.node_id(), self.node_facts())]).collect()
    }

    pub(crate) fn node_facts(&self) -> NodeFacts {
        NodeFacts {
            hsm_model: self.slot.info().model,
            backup_interval_ms: self.scheduled.status().interval_ms,
            unrecorded_backup: self.recorder.newest_pending(),
        }
    }

    fn newest_backup(
        &self,
        status: &ClusterStatus,
        nodes: &BTreeMap<NodeId, NodeFacts>,
    ) -> Result<Option<BackupRecord>, Error> {
        let recorded = self.handles.local.read(|view| view::newest_backup(view))?;
        let unrecorded = nodes.values().filter_map(|node| node.unrecorded_backup.clone());
        let all = unrecorded.chain(recorded);
        Ok(all.filter(|backup| backup.cluster == status.cluster).max_by_key(BackupRecord::recency))
    }
}

/// Returns the groups to name, and the number of credentials in the others.
fn split_by_visibility(
    authz: &AuthorizationContext<'_>,
    groups: &[ExpiringGroup],
) -> Result<(Vec<ExpiringGroup>, usize), Error> {
    let mut named = Vec::new();
    let mut unnamed = 0;
    for (position, group) in groups.iter().enumerate() {
        let right = match group.first.kind {
            LifetimeKind::MachineSecret => Right::ListMachines,
            LifetimeKind::Token | LifetimeKind::AccessKey | LifetimeKind::ClientCertificate => {
                Right::ListTokens
            }
        };
        if position < NAMED_GROUPS_MAX
            && authz.is_allowed(right, &Scope::Namespace(group.first.namespace.clone()))?
        {
            named.push(group.clone());
        } else {
            unnamed += group.count;
        }
    }
    Ok((named, unnamed))
}

/// Returns the inherited destructions and expiries to name, and the number of the others.
fn pending_erasures(
    authz: &AuthorizationContext<'_>,
) -> Result<(Vec<PendingErasure>, usize), Error> {
    let mut named = Vec::new();
    let mut unnamed = 0;
    for pending in view::pending_erasures(authz, ERASURE_CANDIDATES_MAX)? {
        let namespace = Scope::Namespace(pending.key.namespace.clone());
        if named.len() < NAMED_ERASURES_MAX && authz.is_allowed(Right::ListKeys, &namespace)? {
            named.push(pending);
        } else {
            unnamed += 1;
        }
    }
    Ok((named, unnamed))
}

fn bootstrap_token(authz: &AuthorizationContext<'_>) -> Result<Option<BootstrapToken>, Error> {
    let Some(Token { id, .. }) = find_bootstrap_token(authz)? else { return Ok(None) };
    let is_visible =
        authz.is_allowed(Right::ListTokens, &Scope::Namespace(Namespace::default()))?;
    let is_caller = authz.caller().principal == Principal::Token(id);
    Ok(Some(BootstrapToken { id: is_visible.then_some(id), is_caller }))
}

fn find_bootstrap_token(records: &dyn Records) -> Result<Option<Token>, Error> {
    const NAME: &str = "bootstrap";
    let is_bootstrap = |token: &Token| {
        token.name == NAME
            && token.expires_at.is_none()
            && token.roles.iter().eq(TokenRole::FIRST_FOUR)
    };
    let index = (&Namespace::default(), false);
    for id in view::token_ids(records, index, Some(NAME), BOOTSTRAP_CANDIDATES_MAX)? {
        let token = view::token(records, id)?.filter(|token| token.name == NAME);
        let Some(token) = token else { break };
        if is_bootstrap(&token) && !view::is_suspended(records, &CredentialId::Token(id))? {
            return Ok(Some(token));
        }
    }
    Ok(None)
}
