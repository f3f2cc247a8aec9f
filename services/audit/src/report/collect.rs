//! Assembles a report from this node's state and audit log.

use std::collections::{BTreeMap, BTreeSet};

use model::{Principal, Records, StateReadError, view};
use pipeline::Error;
use values::Time;
use values::report::{Report, ReportCluster, ReportCounts, ReportLog, ReportPeriod};

use super::{ReportOutput, access, keys, records};
use crate::reader::AuditReader;

const REPORT_VERSION: u32 = 1;

impl AuditReader {
    pub(super) fn collect(
        &self,
        period: ReportPeriod,
        cluster: ReportCluster,
        (size, checkpoint): (u64, String),
        output: &ReportOutput,
    ) -> Result<Report, Error> {
        let service = &self.service;
        let now = service.local.now().max(service.read(|view| view::now(view))?);
        let (minimum, created_at) = (service.log()?.0.minimum, Time(now.0));
        let period = ReportPeriod {
            to: Some(period.to.map_or(created_at, |to| to.min(created_at))),
            ..period
        };
        let keys::Inventory { keys, scheduled_for_destruction, destroyed, policy_scopes } =
            keys::collect(service, now, output)?;
        let records::LogContents { quoted: records, oldest_record_at, dual_control_changed_at } =
            records::collect(service, minimum..size, period, output)?;
        // Nothing is known about the time before the oldest record.
        let unchanged_since = dual_control_changed_at.or(oldest_record_at).unwrap_or(created_at);
        let access = access::collect(service, &policy_scopes, now, unchanged_since)?;

        let mut counts = ReportCounts { keys: keys.len() as u64, ..ReportCounts::default() };
        for key in &keys {
            *counts.states.entry(key.state).or_default() += 1;
            *counts.algorithms.entry(key.algorithm).or_default() += 1;
            *counts.rotation.entry(key.rotation).or_default() += 1;
            key.findings.iter().for_each(|it| *counts.findings.entry(*it).or_default() += 1);
        }
        let mut principals = BTreeSet::from([&*self.principal]);
        for (section, entries) in records.sections() {
            let by_action = counts.records.entry(section).or_default();
            for entry in entries {
                *by_action.entry(entry.action.clone()).or_default() += 1;
                principals.insert(&entry.principal);
                principals.extend(
                    entry.details.get("approvers").into_iter().flat_map(|it| it.split(',')),
                );
            }
        }
        principals.extend(keys.iter().filter_map(|it| it.owner.as_deref()));
        principals.extend(access.bindings.iter().map(|it| &*it.holder));
        principals
            .extend(access.grants.iter().flat_map(|grant| [&*grant.grantee, &*grant.grantor]));
        principals.extend(access.rules.iter().flat_map(|it| &it.exempt).map(|it| &*it.principal));
        principals
            .extend(access.policies.iter().flat_map(|it| &it.statements).map(|it| &*it.principals));
        let mut names = BTreeMap::new();
        for principal in principals {
            names.extend(
                service
                    .read(|view| name_of(view, principal))?
                    .map(|name| (principal.to_owned(), name)),
            );
        }

        let covers_period = minimum == 0
            || period.from.zip(oldest_record_at).is_some_and(|(from, oldest)| oldest < from);
        Ok(Report {
            version: REPORT_VERSION,
            created_at,
            created_by: self.principal.clone(),
            node: service.local.node_id().0,
            period,
            counts,
            min_destruction_after: values::Span(
                service.read(|view| view::settings(view))?.min_destruction_after.0,
            ),
            cluster,
            log: ReportLog { minimum, oldest_record_at, covers_period, size, checkpoint },
            access,
            records,
            names,
            scheduled_for_destruction,
            destroyed,
            keys,
        })
    }
}

fn name_of(records: &dyn Records, principal: &str) -> Result<Option<String>, StateReadError> {
    Ok(match Principal::parse(principal) {
        Some(Principal::Token(id)) => view::token(records, id)?.map(|it| it.name),
        Some(Principal::Machine(id)) => view::machine(records, id)?.map(|it| it.name.to_string()),
        _ => None,
    })
}
