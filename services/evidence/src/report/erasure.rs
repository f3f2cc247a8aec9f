//! Writes a destruction certificate: who had a key destroyed, and where copies of it may remain.
//!
//! The destruction, the purges and the backups come from the state, so they outlive the audit
//! records. The certificate is hashed and proved like a report.

mod backups;
mod derivation;
mod html;
mod records;

use std::collections::BTreeMap;

use model::{Key, Member, MembershipState, Principal, PurgeState, Reject, Transition, view};
use model_types::{KeyId, KeyName, MemberRole, Namespace, Revision, State};
use pipeline::Error;
use serde::Serialize;
use values::Time;
use values::report::ReportLink;

use self::backups::{KeyLifetime, KnownBackup};
use self::records::KeyRecords;
use super::{PAGE_SIZE, ReportHashes, ReportOutput, ReportWriter, UnprovenReport, links, read_all};

const CERTIFICATE_VERSION: u32 = 1;

/// The member `report` of `erasure.json`. The manual describes its fields.
#[derive(Serialize)]
struct Certificate {
    version: u32,
    created_at: Time,
    created_by: String,
    cluster: String,
    summary: Vec<String>,
    key: DestroyedKey,
    /// Whether the key was linked. The cluster has then erased no private key, and `nodes` and
    /// `backups` concern only the links.
    unlinked_only: bool,
    /// For a linked key, the token objects that still hold its private keys.
    links: Vec<ReportLink>,
    /// `None` if the request was made after the backup from which the cluster was restored, or
    /// before keys had a history.
    request: Option<DestructionRequest>,
    /// The times that the key, or some versions, were returned from a backup.
    recoveries: Vec<Recovery>,
    nodes_clean: bool,
    nodes: Vec<NodePurge>,
    earlier_clusters: Vec<EarlierCluster>,
    backups: Vec<KnownBackup>,
    exports: u64,
    derived_from: Vec<derivation::BaseKey>,
    log_covers_key: bool,
    limits: &'static [&'static str],
    names: BTreeMap<String, String>,
    records: KeyRecords,
}

#[derive(Serialize)]
struct DestroyedKey {
    id: String,
    namespace: String,
    name: String,
    former_name: Option<String>,
    /// The present names of the other keys that had this key's name.
    namesakes: Vec<String>,
    algorithm: String,
    origin: String,
    versions: u32,
    created_at: Time,
    destroyed_at: Time,
    destroyed_by_restore: bool,
}

#[derive(Serialize)]
struct DestructionRequest {
    by: String,
    at: Time,
    by_expiry: bool,
    /// `None` if the request's audit record is no longer kept.
    approvers: Option<Vec<String>>,
    reason: Option<String>,
}

#[derive(Serialize)]
struct Recovery {
    at: Time,
    by: String,
    versions: Vec<u32>,
    /// When the whole key had been destroyed, if it had.
    destroyed_at: Option<Time>,
}

#[derive(Serialize)]
struct NodePurge {
    id: u64,
    name: String,
    role: &'static str,
    removed: bool,
    state: NodeState,
    finished_at: Option<Time>,
}

#[derive(Clone, Copy, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum NodeState {
    Clean,
    OldData,
    NeverConfirmed,
}

#[derive(Serialize)]
struct EarlierCluster {
    id: String,
    replaced_at: Time,
}

impl ReportWriter {
    /// Finds a destroyed key by its name or its id, also in a deleted namespace.
    pub fn destroyed_key(&self, namespace: &Namespace, name: &KeyName) -> Result<Key, Error> {
        let key = self.service.read(|view| {
            match (view::key(view, namespace, name)?, KeyId::parse(name)) {
                (None, Some(id)) => view::key_by_id(view, id),
                (key, _) => Ok(key),
            }
        })?;
        let missing =
            || Error::NotFound(format!("the key {name} in the namespace {namespace}").into());
        let key = key.filter(|key| key.namespace == *namespace).ok_or_else(missing)?;
        if key.state.destroyed_at().is_some() {
            return Ok(key);
        }
        let mut sentences = vec![match key.state.destroy_at() {
            Some(at) => {
                format!("the key {name} is not destroyed yet: ask again after {}", Time(at.0))
            }
            None => format!(
                "the key {name} is {}, but must be destroyed to get a certificate",
                key.state.kind()
            ),
        }];
        let namesakes = self.namesakes(&key)?;
        if !namesakes.is_empty() {
            sentences
                .push(format!("Earlier keys of this name are now called {}", namesakes.join(", ")));
        }
        Err(Error::WrongState(sentences.join(". ").into()))
    }

    /// Sends `erasure.html`, and `erasure.json` up to its proof.
    pub async fn write_certificate(
        &self,
        key: Key,
        output: &ReportOutput,
    ) -> Result<UnprovenReport, Error> {
        let writer = self.clone();
        let output = output.clone();
        let write = move || {
            let certificate = writer.collect_certificate(&key, &output)?;
            if !writer.auditor.is_still_authorized() {
                return Err(Error::Forbidden);
            }
            let hashes = ReportHashes {
                html: output.send_html(&html::render(&certificate))?,
                json: output.send_report(&certificate)?,
            };
            let quoted = certificate.records.all().map(|entry| entry.leaf).collect();
            Ok(UnprovenReport { hashes, quoted })
        };
        tokio::task::spawn_blocking(write)
            .await
            .map_err(|error| Error::Internal(error.to_string()))?
    }

    fn collect_certificate(&self, key: &Key, output: &ReportOutput) -> Result<Certificate, Error> {
        let service = &self.service;
        let cluster = service.read(|view| view::cluster(view))?.ok_or(Reject::Uninitialised)?;
        let Revision(destroyed) = service.read(|view| view::destruction_revision(view, key))?;
        let purges = service.read(|view| view::key_purges(view, key))?;
        let successions = service.read(|view| view::successions(view))?;
        let scheduling = last_scheduling(service.read(|view| view::transitions(view, key))?);
        let (records, exports) =
            records::collect(service, key, scheduling.as_ref(), &purges, output)?;
        let recoveries = service.read(|view| view::key_recoveries(view, key.id))?;
        let lifetime = KeyLifetime {
            created_at: key.created_at,
            created_index: records.creation.first().map(|entry| entry.index),
            destroyed_index: destroyed,
            cluster: cluster.id,
            predecessors: successions
                .iter()
                .map(|succession| (succession.from, succession.index))
                .collect(),
        };
        let backups = read_all(service, |view, after| view::backups(view, after, PAGE_SIZE))?;
        let mut chains =
            read_all(service, |view, after| view::backup_chains(view, after, PAGE_SIZE))?;
        chains.extend(lifetime.unrecorded_chains(&backups, &chains));
        let backups = backups.into_iter().filter_map(|backup| lifetime.describe(backup));
        // The cluster did not have the key between an earlier destruction and its recovery.
        let backups = backups.filter(|backup| {
            !backup.certain
                || !recoveries.iter().any(|recovery| {
                    let gap = recovery.destruction.map(|(_, from)| from.0..recovery.revision.0);
                    gap.is_some_and(|gap| gap.contains(&backup.index))
                })
        });
        let nodes: Vec<_> =
            purges.iter().map(|(member, state)| NodePurge::new(member, state)).collect();
        let earlier = successions.iter().filter(|succession| succession.at >= key.created_at);
        let mut certificate = Certificate {
            version: CERTIFICATE_VERSION,
            created_at: Time(service.local.now().max(service.read(|view| view::now(view))?).0),
            created_by: self.auditor.principal().to_owned(),
            cluster: cluster.id.to_string(),
            summary: Vec::new(),
            key: DestroyedKey {
                id: key.id.to_string(),
                namespace: key.namespace.to_string(),
                name: key.name.to_string(),
                former_name: key.former_name().map(ToString::to_string),
                namesakes: self.namesakes(key)?,
                algorithm: key.algorithm.to_string(),
                origin: key.traits.origin.to_string(),
                versions: key.latest().0,
                created_at: Time(key.created_at.0),
                destroyed_at: Time(key.state.destroyed_at().unwrap_or_default().0),
                destroyed_by_restore: successions
                    .iter()
                    .any(|succession| succession.index + 1 == destroyed),
            },
            unlinked_only: key.traits.is_linked(),
            links: service.read(|view| links::of_key(view, key))?,
            request: scheduling.map(|scheduling| DestructionRequest::new(&scheduling, &records)),
            recoveries: recoveries.iter().map(Recovery::new).collect(),
            nodes_clean: nodes.iter().all(|node| node.state == NodeState::Clean),
            nodes,
            earlier_clusters: earlier
                .map(|succession| EarlierCluster {
                    id: succession.from.to_string(),
                    replaced_at: Time(succession.at.0),
                })
                .collect(),
            backups: backups.chain(lifetime.describe_chains(chains)).collect(),
            exports,
            derived_from: derivation::base_keys(service, key, output)?,
            log_covers_key: lifetime.created_index.is_some_and(|created| {
                successions
                    .iter()
                    .all(|succession| !(created..destroyed).contains(&succession.index))
            }),
            limits: if key.traits.is_linked() { html::LINK_LIMITS } else { html::LIMITS },
            names: BTreeMap::new(),
            records,
        };
        certificate.names = self.certificate_names(&certificate)?;
        certificate.summary = html::summary(&certificate);
        Ok(certificate)
    }

    fn certificate_names(
        &self,
        certificate: &Certificate,
    ) -> Result<BTreeMap<String, String>, Error> {
        let mut ids = vec![&certificate.created_by];
        ids.extend(certificate.records.all().map(|entry| &entry.principal));
        ids.extend(certificate.recoveries.iter().map(|recovery| &recovery.by));
        if let Some(request) = &certificate.request {
            ids.extend(request.approvers.iter().flatten().chain([&request.by]));
        }
        self.service.principal_names(ids)
    }

    /// Returns the present names of the keys that once had this key's name.
    fn namesakes(&self, key: &Key) -> Result<Vec<String>, Error> {
        const PREFIX: &str = "deleted-";
        let renamed = read_all(&self.service, |view, last: Option<&Key>| {
            let after = last.map_or(PREFIX, |last| last.name.as_str());
            let mut page = view::keys(view, &key.namespace, Some(after), PAGE_SIZE)?;
            page.retain(|other| other.name.starts_with(PREFIX));
            Ok(page)
        })?;
        let namesakes = renamed.iter().filter(|other| other.former_name() == Some(&key.name));
        Ok(namesakes.map(|other| other.name.to_string()).collect())
    }
}

/// Returns the transition that scheduled a key's destruction, unless it was cancelled and a restore
/// destroyed the key instead.
fn last_scheduling(transitions: Vec<Transition>) -> Option<Transition> {
    let last = transitions
        .into_iter()
        .rfind(|transition| transition.version.is_none() && transition.state != State::Destroyed);
    last.filter(|transition| transition.state == State::DestructionScheduled)
}

impl DestructionRequest {
    fn new(scheduling: &Transition, records: &KeyRecords) -> Self {
        let request = records.request.first();
        let approvers = request.map(|entry| {
            let lists = entry.details.get("approvers").into_iter();
            lists.flat_map(|list| list.split(',')).map(str::to_owned).collect()
        });
        let asked = records.approval.iter().filter(|entry| entry.action == "request_approval");
        Self {
            by: request.map_or_else(|| scheduling.by.to_string(), |entry| entry.principal.clone()),
            at: request.map_or(Time(scheduling.at.0), |entry| entry.at),
            by_expiry: scheduling.by == Principal::Cluster,
            approvers,
            reason: asked.chain(request).find_map(|entry| entry.details.get("reason").cloned()),
        }
    }
}

impl Recovery {
    fn new(recovery: &model::KeyRecovery) -> Self {
        Self {
            at: Time(recovery.at.0),
            by: recovery.by.to_string(),
            versions: recovery.versions.iter().map(|version| version.0).collect(),
            destroyed_at: recovery.destruction.map(|(at, _)| Time(at.0)),
        }
    }
}

impl NodePurge {
    fn new(member: &Member, state: &PurgeState) -> Self {
        let (state, finished_at) = match state {
            PurgeState::Unconfirmed => (NodeState::NeverConfirmed, None),
            PurgeState::HasOldData(_) => (NodeState::OldData, None),
            PurgeState::Clean(purge) => (NodeState::Clean, Some(Time(purge.at.0))),
        };
        let role = match member.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "standby",
            MemberRole::Arbiter => "arbiter",
        };
        let removed = member.standing == MembershipState::Removed;
        Self { id: member.node.0, name: member.name.clone(), role, removed, state, finished_at }
    }
}
