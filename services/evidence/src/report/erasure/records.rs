//! Finds the audit records that a destruction certificate quotes.

use audit_search::AuditQuery;
use model::{Key, Member, Principal, PurgeState, Transition};
use model_types::{Action, Effect};
use pipeline::Error;
use serde::Serialize;
use values::AuditEntry;

use crate::report::{PAGE_SIZE, ReportOutput};
use crate::service::EvidenceService;

/// A KMIP client may fetch its key at every start, so further exports are only counted.
const QUOTED_EXPORTS_MAX: usize = 1_000;

/// The records about one key that the audit log still has.
#[derive(Default, Serialize)]
pub(super) struct KeyRecords {
    pub(super) creation: Vec<AuditEntry>,
    /// Exports, digests, and backups of this key alone.
    pub(super) exports: Vec<AuditEntry>,
    /// The derivations of other KMIP objects from this one.
    pub(super) derivations: Vec<AuditEntry>,
    /// The request for approval and its votes.
    pub(super) approval: Vec<AuditEntry>,
    /// The change that scheduled the destruction, or that made the key expire.
    pub(super) request: Vec<AuditEntry>,
    pub(super) destruction: Vec<AuditEntry>,
    pub(super) purges: Vec<AuditEntry>,
}

impl KeyRecords {
    pub(super) fn all(&self) -> impl Iterator<Item = &AuditEntry> {
        let Self { creation, exports, derivations, approval, request, destruction, purges } = self;
        [creation, exports, derivations, approval, request, destruction, purges]
            .into_iter()
            .flatten()
    }
}

/// Returns the records, and the number of all exports.
pub(super) fn collect(
    service: &EvidenceService,
    key: &Key,
    scheduling: Option<&Transition>,
    purges: &[(Member, PurgeState)],
    output: &ReportOutput,
) -> Result<(KeyRecords, u64), Error> {
    let (log, head) = service.log()?;
    let query = |action: Option<&str>, outcome: &str| AuditQuery {
        action: action.map(str::to_owned),
        outcome: Some(outcome.into()),
        ..AuditQuery::all(log.minimum..head.tree.size(), PAGE_SIZE)
    };
    // The search also matches names, and another key may have had this key's name.
    let id = key.id.to_string();
    let search_key = |query: AuditQuery, visit: &mut dyn FnMut(AuditEntry)| {
        search(service, AuditQuery { keys: vec![id.clone()], ..query }, output, &mut |entry| {
            if entry.keys.iter().any(|key| key.id == id) {
                visit(entry);
            }
        })
    };
    let mut records = KeyRecords::default();
    search_key(query(None, "done"), &mut |entry| {
        // The record of a new intermediate CA also names its parent's key.
        let creates_ca = entry.action == Action::CreateCa.audit_name() && entry.keys[0].id == id;
        if (creates_ca || entry.details.contains_key("origin")) && records.creation.is_empty() {
            records.creation.push(entry.clone());
        }
        if scheduling.is_some_and(|scheduling| is_request(&entry, scheduling)) {
            records.request = vec![entry];
        } else if matches!(&*entry.action, "expire_key" | "destroy_key" | "recover_key") {
            records.destruction.push(entry);
        }
    })?;
    let mut exports = 0;
    for action in releasing_actions() {
        search_key(query(Some(action), "released"), &mut |entry| {
            // A wrapped export names the wrapping key second.
            if entry.keys[0].id != id {
                return;
            }
            exports += 1;
            if records.exports.len() < QUOTED_EXPORTS_MAX {
                records.exports.push(entry);
            }
        })?;
    }
    if key.traits.is_kmip_object {
        search_key(query(Some(Action::DeriveObject.audit_name()), "released"), &mut |entry| {
            if records.derivations.len() < QUOTED_EXPORTS_MAX {
                records.derivations.push(entry);
            }
        })?;
    }
    if let Some(approval) = records.request.first().and_then(|entry| entry.details.get("approval"))
    {
        for action in [Action::RequestApproval, Action::ApproveRequest] {
            search(service, query(Some(action.audit_name()), "done"), output, &mut |entry| {
                if entry.details.get("approval") == Some(approval) {
                    records.approval.push(entry);
                }
            })?;
        }
    }
    for (_, state) in purges {
        let (PurgeState::Clean(purge) | PurgeState::HasOldData(purge)) = state else { continue };
        // An audit record's time can be later than the replicated clock, but not earlier.
        let times = purge.at.0..=purge.at.plus(model_types::Span::from_hours(1)).0;
        search(
            service,
            AuditQuery { times, ..query(Some("record_purge"), "done") },
            output,
            &mut |entry| {
                if entry.index == purge.revision.0 {
                    records.purges.push(entry);
                }
            },
        )?;
    }
    Ok((records, exports))
}

/// The audit log's names of the actions that can reveal a key's material.
fn releasing_actions() -> std::collections::BTreeSet<&'static str> {
    let releases = |action: &&Action| {
        action.right().is_some_and(|right| right.has_effect(Effect::ReleaseMaterial))
    };
    Action::ALL.iter().filter(releases).map(|action| action.audit_name()).collect()
}

/// Returns the record of a key's creation, if the audit log still has it.
pub(super) fn creation(
    service: &EvidenceService,
    key: &Key,
    output: &ReportOutput,
) -> Result<Option<AuditEntry>, Error> {
    let (log, head) = service.log()?;
    let id = key.id.to_string();
    let query = AuditQuery {
        keys: vec![id.clone()],
        action: Some(Action::CreateObject.audit_name().into()),
        outcome: Some("done".into()),
        ..AuditQuery::all(log.minimum..head.tree.size(), PAGE_SIZE)
    };
    let mut found = None;
    search(service, query, output, &mut |entry| {
        if entry.keys.iter().any(|key| key.id == id) {
            found.get_or_insert(entry);
        }
    })?;
    Ok(found)
}

/// Whether a change to the key may have led to `scheduling`. The last such change is the request.
fn is_request(entry: &AuditEntry, scheduling: &Transition) -> bool {
    if scheduling.by != Principal::Cluster {
        return entry.index == scheduling.revision.0
            && entry.principal == scheduling.by.to_string();
    }
    // The cluster schedules the destruction of a key that has expired and is not protected.
    let removes_protection =
        entry.details.get("deletion_protection").is_some_and(|value| value == "false");
    entry.index <= scheduling.revision.0
        && entry.action != Action::RequestApproval.audit_name()
        && (removes_protection || entry.details.contains_key("expires_at"))
}

fn search(
    service: &EvidenceService,
    mut query: AuditQuery,
    output: &ReportOutput,
    visit: &mut dyn FnMut(AuditEntry),
) -> Result<(), Error> {
    while !query.leaves.is_empty() {
        output.progress("audit records", query.leaves.start, query.leaves.end)?;
        let page = service.log_view.search(&query)?;
        page.entries.into_iter().for_each(&mut *visit);
        query.leaves = page.remaining;
    }
    Ok(())
}
